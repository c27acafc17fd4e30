package dashboard

import (
	"crypto/rand"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/message"
	"oneeffect/internal/wire"
)

// SignalKey is the idempotency key of the signal form, so that submitting it twice signals
// once. After an outage the key stays, because the signal may have been stored.
func (p executionPage) SignalKey() string {
	if key := p.FormValue("signal", "key"); key != "" && p.Problem.Status >= http.StatusInternalServerError {
		return key
	}
	return rand.Text()
}

// submitSignal forwards the signal form to the API (P2).
func (s *Server) submitSignal(w http.ResponseWriter, r *http.Request, id string) {
	err := s.sendSignal(r, id, r.PostForm)
	switch rejection, rejected := errors.AsType[*problem](err); {
	case err == nil:
		http.Redirect(w, r, "/executions/"+url.PathEscape(id)+"?done=signal", http.StatusSeeOther)
	case rejected && rejection.Status != http.StatusNotFound:
		s.showExecution(w, r, id, rejection.Status, rejectedForm{"signal", r.PostForm, rejection})
	default:
		s.renderError(w, r, "/", err)
	}
}

func (s *Server) sendSignal(r *http.Request, id string, form url.Values) error {
	name, value := strings.TrimSpace(form.Get("name")), jsontext.Value(strings.TrimSpace(form.Get("value")))
	if err := message.CheckSignal(name); err != nil {
		return invalid(err.Error())
	}
	if len(value) == 0 {
		value = jsontext.Value("null")
	} else if !value.IsValid() {
		return invalid(`the value is not JSON: enter it as in {"approved": true}, or leave it empty`)
	}
	header := http.Header{}
	if key := form.Get("key"); key != "" {
		header.Set("Idempotency-Key", key)
	}
	_, err := s.call(r, http.MethodPost, executionPath(id)+"/signals/"+name, header, value, &wire.SignalReceipt{})
	return err
}
