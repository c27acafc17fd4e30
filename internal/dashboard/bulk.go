package dashboard

import (
	"net/http"
	"time"

	"oneeffect/internal/deadletter"

	"github.com/go-json-experiment/json"
)

const (
	bulkLimit   = 1000            // dead letters per request
	bulkTimeout = 5 * time.Minute // replaces the server's write timeout
)

type bulkPage struct {
	layout
	Action   string
	Request  deadletter.BulkRequest
	Response deadletter.BulkResponse
	Confirm  deadletter.BulkRequest // exactly the messages that the preview would change
	Unknown  int                    // how many of those may have had an effect
	Next     string                 // the request that continues this one, as JSON
}

// bulk previews a replay or discard, and performs it once confirmed.
func (s *Server) bulk(w http.ResponseWriter, r *http.Request, action string) {
	if !readForm(w, r) {
		return
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(bulkTimeout)) // not every writer has a deadline
	data := bulkPage{layout: s.layout(r, "Bulk "+action, deadLettersPath), Action: action, Next: r.PostForm.Get("next")}
	if err := json.Unmarshal([]byte(r.PostForm.Get("request")), &data.Request); err != nil {
		s.renderError(w, r, deadLettersPath, invalid("the selection cannot be read; reload the page"))
		return
	}
	data.Request.Reason, data.Request.Limit = r.PostForm.Get("reason"), bulkLimit
	data.Request.DryRun = r.PostForm.Get("confirm") != "yes"
	_, err := s.call(r, http.MethodPost, "/v1/dead-letters/"+action, nil, data.Request, &data.Response)
	if err == nil && data.Response.Next != nil && data.Next == "" {
		data.Next, err = encodeRequest(*data.Response.Next)
	}
	if err != nil {
		s.renderError(w, r, deadLettersPath, err)
		return
	}
	sequences := []int64{}
	for _, result := range data.Response.Results {
		if result.Result == "done" {
			sequences = append(sequences, result.Sequence)
			if result.Verdict.NeedsCheck() {
				data.Unknown++
			}
		}
	}
	data.Confirm = deadletter.BulkRequest{From: data.Request.From, Filter: &deadletter.Filter{Sequences: sequences}}
	s.render(w, r, http.StatusOK, "bulk.html", data)
}

func encodeRequest(request deadletter.BulkRequest) (string, error) {
	text, err := json.Marshal(request)
	return string(text), err
}

// selection is the form value that selects the dead letters matching f.
func selection(f deadletter.Filter) (string, error) {
	return encodeRequest(deadletter.BulkRequest{Filter: &f})
}
