package dashboard

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"

	"oneeffect/internal/message"
	"oneeffect/internal/standalone"
)

// submitClaimSignal sends the signal form of a task of an existing queue, and returns to its search.
func (s *Server) submitClaimSignal(w http.ResponseWriter, r *http.Request) {
	if !readForm(w, r) {
		return
	}
	if err := s.signalClaim(r); err != nil {
		s.find(w, r, rejectedForm{"signal", r.PostForm, s.problemOf(r, err)})
		return
	}
	http.Redirect(w, r, findPath+"?"+url.Values{"key": {r.URL.Query().Get("key")}, "done": {"signal"}}.Encode(), http.StatusSeeOther)
}

func (s *Server) signalClaim(r *http.Request) error {
	id := r.URL.Query().Get("claim")
	if message.CheckExecutionID(id) != nil {
		return invalid("the form is incomplete; reload the page")
	}
	source, sourceErr := s.source(r, r.URL.Query().Get("source"))
	signal, err := readSignal(r.PostForm)
	if err := cmp.Or(sourceErr, err); err != nil {
		return err
	}
	_, err = source.Signal(r.Context(), id, signal)
	switch e, rejected := errors.AsType[standalone.SignalError](err); {
	case err == nil:
		s.logAction(r, "signal", source, id, 1)
	case e.Unexpected:
		return unexpectedValue(err)
	case e.Incomplete: // the form retains its idempotency key
		return unavailable(err.Error() + "; send this form again, which signals once")
	case rejected, errors.Is(err, message.ErrUpgradeRequired):
		return &problem{Status: http.StatusConflict, Title: "Rejected", Detail: err.Error()}
	}
	return queueProblem(err)
}
