package dashboard

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"

	"oneeffect/internal/message"
	"oneeffect/internal/standalone"
	"oneeffect/internal/wire"
)

// submitClaimSignal sends the signal form of a task of an existing queue, and returns to its search.
func (s *Server) submitClaimSignal(w http.ResponseWriter, r *http.Request) {
	if !readForm(w, r) {
		return
	}
	receipt, err := s.signalClaim(r)
	if err != nil {
		s.find(w, r, rejectedForm{"signal", r.PostForm, s.problemOf(r, err)})
		return
	}
	http.Redirect(w, r, findPath+"?"+url.Values{"key": {r.URL.Query().Get("key")}, "done": {signalDone(receipt)}}.Encode(), http.StatusSeeOther)
}

func (s *Server) signalClaim(r *http.Request) (receipt wire.SignalReceipt, _ error) {
	id := r.URL.Query().Get("claim")
	if message.CheckExecutionID(id) != nil {
		return receipt, invalid("the form is incomplete; reload the page")
	}
	source, sourceErr := s.source(r, r.URL.Query().Get("source"))
	signal, err := readSignal(r.PostForm)
	if err := cmp.Or(sourceErr, err); err != nil {
		return receipt, err
	}
	if !signal.Force { // Signal only warns of an empty or mistyped value
		stored, err := source.Claims.Record(id).Read(r.Context())
		if err != nil && !errors.Is(err, message.ErrNotFound) {
			return receipt, queueProblem(err)
		}
		if err := wire.CheckSignal(stored.Claim.Expected(), signal.Name, signal.Value); err != nil {
			return receipt, unexpectedValue(err)
		}
	}
	receipt, err = source.Signal(r.Context(), id, signal)
	switch e, rejected := errors.AsType[standalone.SignalError](err); {
	case err == nil:
		s.logAction(r, "signal", source, id, 1)
	case e.Unexpected:
		return receipt, unexpectedValue(err)
	case e.Incomplete: // the form retains its idempotency key
		return receipt, unavailable(err.Error() + "; send this form again, which signals once")
	case rejected, errors.Is(err, message.ErrUpgradeRequired):
		return receipt, &problem{Status: http.StatusConflict, Title: "Rejected", Detail: err.Error()}
	}
	return receipt, queueProblem(err)
}
