package api

import (
	"bytes"
	"cmp"
	"errors"
	"net/http"
	"strings"
	"time"

	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

// SignalReceipt is the response to a signal. It shows nothing of the execution, because the
// caller may lack the role Read.
type SignalReceipt struct {
	ExecutionID string    `json:"executionId"`
	Name        string    `json:"name"`
	SignalID    string    `json:"signalId"`
	AcceptedAt  time.Time `json:"acceptedAt"`
	Repeated    bool      `json:"repeated"` // an earlier request with this key was accepted
}

func (srv *Server) signal(w http.ResponseWriter, r *http.Request) error {
	id, err := executionID(r)
	key, err2 := idempotencyKey(r)
	value, err3 := readText(r)
	if err := cmp.Or(err, err2, err3); err != nil {
		return err
	}
	s, created, err := srv.Orchestrator.Signal(r.Context(), id, orchestrator.SignalRequest{
		Name: r.PathValue("name"), Value: bytes.TrimSpace(value), Key: unquoteKey(key), By: PrincipalOf(r.Context()).Name,
	})
	if errors.Is(err, message.ErrNotFound) {
		return problem{NoSuchResource, "no execution has this id: check it, or submit the execution before you signal it"}
	}
	if err != nil {
		return err
	}
	status := http.StatusOK
	if created {
		status = http.StatusAccepted
	}
	return writeJSON(w, status, SignalReceipt{ExecutionID: id, Name: s.Name, SignalID: s.ID, AcceptedAt: s.At, Repeated: !created})
}

// isSignal reports whether a request is for the signal route. Like the mux, it does not
// treat an escaped slash as a separator.
func isSignal(r *http.Request) bool {
	rest, ok := strings.CutPrefix(r.URL.EscapedPath(), "/v1/executions/")
	segments := strings.Split(rest, "/")
	return ok && r.Method == http.MethodPost && len(segments) == 3 && segments[1] == "signals"
}
