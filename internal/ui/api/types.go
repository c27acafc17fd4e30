package api

import (
	"net/http"
	"time"

	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

func (srv *Server) listTypes(w http.ResponseWriter, r *http.Request) error {
	types, err := srv.ListTypes(r.Context())
	return writeResult(w, map[string][]wire.TaskType{"types": types}, err)
}

func (srv *Server) setPause(paused bool) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		p, err := readPause(r, paused)
		if err != nil {
			return err
		}
		v, err := srv.SetPause(r.Context(), p)
		return writeResult(w, v, err)
	}
}

func readPause(r *http.Request, paused bool) (typestate.Pause, error) {
	p := typestate.Pause{Type: r.PathValue("type"), Paused: paused, At: time.Now().UTC()}
	if err := message.CheckHandlerName(p.Type); err != nil {
		return p, problem{InvalidRequest, err.Error()}
	}
	var body wire.Action
	if err := readBody(r, &body, reasonForm, false); err != nil {
		return p, err
	}
	by, err := operator(r, body.Reason, paused)
	p.By, p.Reason = by.Name, by.Reason
	return p, err
}
