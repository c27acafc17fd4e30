package api

import (
	"net/http"
	"strings"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/orchestrator"
)

// erase also accepts the reason as a query parameter, because some clients and proxies drop the body of a DELETE.
func (srv *Server) erase(w http.ResponseWriter, r *http.Request) error {
	body := wire.Action{Reason: r.URL.Query().Get("reason")}
	op, err := readOperation(r, &body, reasonForm, &body.Reason, false)
	if err == nil {
		op.by, err = operator(r, strings.ToValidUTF8(strings.TrimSpace(body.Reason), "\uFFFD"), true)
	}
	if err != nil {
		return err
	}
	allowTime(w, orchestrator.EraseTimeout)
	stored, warnings, err := srv.Orchestrator.Erase(r.Context(), op.id, op.by, op.match)
	if err != nil {
		return err
	}
	v := srv.AfterChange(r.Context(), stored)
	v.Warnings, v.RequestWarnings, v.ETag = append(v.Warnings, warnings...), warnings, string(stored.ETag)
	return srv.respond(w, r, http.StatusOK, v)
}
