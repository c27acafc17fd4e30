package api

import (
	"bytes"
	"cmp"
	"errors"
	"net/http"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/orchestrator/catalog"
)

// signalChecks maps each value of the request header wire.CheckValueHeader to a check of the signal's value.
var signalChecks = map[string]func(*wire.Expected, string, []byte) error{
	"": nil, wire.CheckFields: wire.CheckSignalFields, wire.CheckStrict: wire.CheckSignal,
}

func (srv *Server) signal(w http.ResponseWriter, r *http.Request) error {
	id, err := executionID(r)
	key, err2 := idempotencyKey(r)
	value, err3 := readText(r)
	if err := cmp.Or(err, err2, err3); err != nil {
		return err
	}
	check, known := signalChecks[r.Header.Get(wire.CheckValueHeader)]
	if !known {
		return problem{InvalidRequest, "the header Check-Value has an unknown value: use fields or strict, or omit it"}
	}
	receipt, err := srv.Orchestrator.Signal(r.Context(), id, orchestrator.SignalRequest{
		Name: r.PathValue("name"), Value: bytes.TrimSpace(value), Key: catalog.UnquoteKey(key), By: PrincipalOf(r.Context()).Name, Check: check,
	})
	if errors.Is(err, message.ErrNotFound) {
		return problem{NoSuchResource, "no execution has this id: check it, or submit the execution before you signal it"}
	}
	if err != nil {
		return err
	}
	if receipt.Warning != "" && !srv.mayReadID(r.Context(), id) {
		receipt.Warning = withheldWarning
	}
	status := http.StatusOK
	if !receipt.Repeated {
		status = http.StatusAccepted
	}
	return writeJSON(w, status, receipt)
}
