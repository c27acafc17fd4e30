package dashboard

import (
	"encoding/json/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

const cancellationsPath = "/cancellations"

// bulkCancel cancels all running executions of a task type. Until the operator confirms, it only shows a preview.
func (s *Server) bulkCancel(w http.ResponseWriter, r *http.Request) {
	request, err := readCancel(r.PostForm)
	if err != nil {
		s.renderError(w, r, "/", err)
		return
	}
	s.runBulk(w, r, bulkPage{layout: s.layout(r, "Bulk cancel", "/"), bulkRequest: request}, s.cancelPages)
}

// readCancel reads the form of a bulk cancel's preview or confirmation. A preview limits Filter.Until to the
// current time, so that the confirmation does not cancel executions that were submitted after the preview.
func readCancel(form url.Values) (request bulkRequest, err error) {
	request = bulkRequest{Action: "cancel", Preview: form.Get("confirm") != "yes", Reason: form.Get("reason")}
	if request.Preview {
		request.Filter, err = parseFilter(form)
		if now, until := time.Now().UTC(), request.Filter.Until; until.IsZero() || until.After(now) {
			request.Filter.Until = now
		}
		return request, err
	}
	request.Previewed, err = strconv.Atoi(form.Get("previewed"))
	if err != nil || json.Unmarshal([]byte(form.Get("filter")), &request.Filter) != nil || request.Filter.Until.IsZero() {
		return request, errSelection
	}
	return request, tasks.CheckReason(request.Reason, true)
}

// cancelPages sends a bulk cancel to the API page by page, and reports each result.
func (s *Server) cancelPages(r *http.Request, request bulkRequest, report func(result, int)) error {
	f := request.Filter
	for next := (&wire.Cancellation{Type: f.Type, Since: f.Since, Until: f.Until, Reason: request.Reason, DryRun: request.Preview}); next != nil; {
		var page wire.CancellationPage
		if err := s.call(r, "/v1/cancellations", next, &page); err != nil {
			return err
		}
		for _, c := range page.Results {
			row := rowOf("", tasks.Letter{DeadLetter: wire.DeadLetter{ExecutionID: c.Execution.ExecutionID, Key: c.Execution.Key, Type: c.Execution.Type, EnqueuedAt: c.Execution.CreatedAt}})
			report(result{letterRow: row, Outcome: deadletter.Outcome(c.Result), Detail: c.Detail}, request.Previewed)
		}
		next = page.Next
	}
	return nil
}
