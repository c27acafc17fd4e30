package dashboard

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/ui/api"
)

const (
	progressInterval = time.Second
	partTimeout      = time.Minute // the timeout for writing one part of a progress page
)

// bulkRequest describes a bulk action or its preview. A preview covers the dead letters that match Filter. A
// confirmed replay or discard changes the dead letters in IDs that still match Filter. A cancel ignores IDs, and
// applies to the executions that match Filter.
type bulkRequest struct {
	Action  string // replay, discard or cancel
	Preview bool
	Filter  deadletter.Filter
	IDs     []string
	Reason  string

	Asserted bool // the replay is of inherited dead letters, and the operator asserts that none was applied

	Previewed int // set on confirmation: how many items the preview said would change
}

var errSelection = invalid("the selection cannot be read; reload the page")

type bulkPage struct {
	layout
	bulkRequest
	tally
	Source  string
	Results []result // the failed items first, then the skipped ones, then the successful ones
	Confirm string   // for the confirmation form: the IDs that the action would change
	Gone    int      // how many items from the preview no longer match the filter
	Stopped *problem
}

// Inert returns a filter for the messages that a replay skipped because no worker could read or handle them, or
// nil. The operator can replay them with this filter once the worker is fixed.
func (p bulkPage) Inert() *deadletter.Filter {
	skipped := p.Listed[deadletter.Skipped]
	i := slices.IndexFunc(skipped, func(r result) bool { return r.awaitsWorker(p.Source) })
	if i < 0 || p.Action != "replay" || p.Filter.Verdict != "" {
		return nil
	}
	p.Filter.Verdict = deadletter.Inert
	// The filter should select only messages that can run once the worker is fixed. Others, such as a compensated
	// task, may have the verdict Inert too. Exclude those by also filtering on the dead-letter reason.
	if slices.ContainsFunc(skipped, func(r result) bool { return r.isSpent(p.Source) }) {
		p.Filter.Reason = skipped[i].Reason
	}
	return &p.Filter
}

// bulk previews a replay or discard, and performs it once confirmed. The confirmation form lists the previewed dead
// letters. So no other dead letter is changed, and any instance of the dashboard can process the form.
func (s *Server) bulk(w http.ResponseWriter, r *http.Request) {
	data := bulkPage{Source: r.PostForm.Get("source")}
	data.layout = s.layout(r, "Bulk "+actionOf(r), sectionOf(data.Source))
	source, err := s.source(r, data.Source)
	if err == nil {
		data.bulkRequest, err = readBulk(r, actionOf(r))
	}
	if err != nil {
		s.renderError(w, r, data.Section, err)
		return
	}
	s.runBulk(w, r, data, func(r *http.Request, request bulkRequest, report func(result, int)) error {
		return request.run(r.Context(), source, func(done tasks.Result, p deadletter.Progress) {
			shown := request.resultOf(strings.ToLower(data.Source), done)
			if done.Message != nil && !api.PrincipalOf(r.Context()).May(api.Read) { // the API reduces its own results
				shown = shown.onlyStatus()
			}
			report(shown, p.Total)
		})
	})
}

// run replays or discards the dead letters, or previews that.
func (request bulkRequest) run(ctx context.Context, source tasks.Source, report func(tasks.Result, deadletter.Progress)) (err error) {
	all := tasks.Action{Selection: tasks.Selection{Filter: request.Filter}, Reason: request.Reason, DryRun: request.Preview, Report: report}
	if !request.Preview {
		all.Only = map[string]bool{}
		for _, id := range request.IDs {
			all.Only[id] = true
		}
	}
	if request.Action == "discard" {
		_, err = source.Discard(ctx, all)
	} else {
		_, err = source.Replay(ctx, all, deadletter.ReplayOptions{Asserted: request.Asserted})
	}
	return err
}

func (request bulkRequest) resultOf(source string, r tasks.Result) result {
	shown := result{letterRow: rowOf(source, r.Letter), Outcome: r.Outcome, Detail: r.Detail, NeedsCheck: r.NeedsCheck}
	if r.Err != nil {
		shown.Detail = r.Err.Error()
	}
	switch replays := request.Action == "replay"; {
	// Show why the message is not safe to replay. The error advises a replay with a filter on the message's verdict,
	// which would not run most of these tasks either.
	case replays && !request.Asserted && r.Outcome == deadletter.Skipped && request.Filter.Verdict == "" && !request.Filter.Replays(r.Verdict):
		shown.Detail = cmp.Or(r.Why, shown.Detail)
	case replays && r.Outcome == deadletter.Done && r.Warning != "":
		shown.Detail = strings.TrimSuffix(r.Warning+"; "+shown.Detail, "; ")
	case r.CanStillRun:
		shown.Detail = cmp.Or(shown.Detail, canStillRun)
	}
	return shown
}

// onlyStatus returns what a user without the role Read may see of a result (P2).
func (r result) onlyStatus() result {
	letter := wire.DeadLetter{ID: r.ID, Sequence: r.Sequence, Reason: r.Reason, Verdict: r.Verdict, Effect: r.Effect, Compensation: r.Compensation}
	return result{letterRow: letterRow{Letter: tasks.Letter{DeadLetter: letter, Inherited: r.Inherited}, Name: "message " + r.ID}, Outcome: r.Outcome, NeedsCheck: r.NeedsCheck}
}

// runBulk starts the page's request, and shows its progress and results.
func (s *Server) runBulk(w http.ResponseWriter, r *http.Request, data bulkPage, run func(*http.Request, bulkRequest, func(result, int)) error) {
	request := data.bulkRequest
	a, err := s.actions.start(r, request.Preview, func(r *http.Request, a *action) error {
		a.discards = request.Action == "discard"
		return run(r, request, a.add)
	})
	if err != nil {
		s.renderError(w, r, data.Section, err)
		return
	}
	streaming := s.showProgress(w, r, a, data)
	if !a.hasFinished() {
		return // the browser has disconnected
	}
	data.tally, data.Confirm = a.tally, strings.Join(a.tally.planned, " ")
	data.Results = slices.Concat(data.Listed[deadletter.Failed], data.Listed[deadletter.Skipped], data.Listed[deadletter.Done])
	if data.err == nil {
		data.Total, data.Gone = data.Handled(), max(data.Previewed-data.Handled(), 0)
	} else {
		data.Stopped = s.problemOf(r, data.err)
	}
	switch {
	case streaming:
		_ = s.renderPart(w, "bulk-end", data) // the browser may have left
	case data.Stopped != nil && data.Handled() == 0:
		s.renderError(w, r, data.Section, data.Stopped)
	default:
		s.render(w, r, http.StatusOK, "bulk.html", data)
	}
}

func readBulk(r *http.Request, name string) (bulkRequest, error) {
	form := r.PostForm
	request := bulkRequest{Action: name, Preview: form.Get("confirm") != "yes", IDs: strings.Fields(form.Get("ids") + " " + form.Get("halfDone")), Reason: form.Get("reason")}
	request.Asserted = name == "replay" && form.Get("source") != "" && form.Get("assertNothingApplied") == "yes"
	if json.Unmarshal([]byte(form.Get("filter")), &request.Filter) != nil || !request.Preview && len(request.IDs) == 0 {
		return request, errSelection
	}
	if request.Preview {
		return request, nil
	}
	request.Previewed = len(request.IDs)
	return request, tasks.CheckReason(request.Reason, true)
}

// showProgress waits for a bulk action. If that takes a while, it starts to stream the page, and appends a
// progress bar every second. The style sheet hides all but the last bar. That needs no JavaScript, and keeps the
// connection from becoming idle.
func (s *Server) showProgress(w http.ResponseWriter, r *http.Request, a *action, data bulkPage) (streaming bool) {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for part := "bulk-begin"; ; part, streaming = "bulk-progress", true {
		select {
		case <-a.finished:
			return streaming
		case <-r.Context().Done():
			return streaming
		case <-tick.C:
		}
		if !streaming {
			setPageHeaders(w.Header())
			w.Header().Set("X-Accel-Buffering", "no")
		}
		data.Progress = a.progress()
		if data.Total = max(data.Total, data.Previewed); s.renderPart(w, part, data) != nil {
			return true
		}
	}
}

// renderPart renders one template and flushes it to the browser, without waiting for the rest of the page.
func (s *Server) renderPart(w http.ResponseWriter, name string, data bulkPage) error {
	response := http.NewResponseController(w)
	_ = response.SetWriteDeadline(time.Now().Add(partTimeout)) // not every writer has a deadline
	return errors.Join(s.templates.ExecuteTemplate(w, name, data), response.Flush())
}

// selection encodes the filter f as the value of a form field.
func selection(f deadletter.Filter) (string, error) {
	text, err := json.Marshal(f)
	return string(text), err
}
