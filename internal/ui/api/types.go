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
		p, early, err := readPause(r, paused)
		if err != nil {
			return err
		}
		v, err := srv.SetPause(r.Context(), p, early)
		return writeResult(w, v, err)
	}
}

func readPause(r *http.Request, paused bool) (_ typestate.Pause, early bool, _ error) {
	p := typestate.Pause{Type: r.PathValue("type"), Paused: paused, At: time.Now().UTC()}
	if err := message.CheckHandlerName(p.Type); err != nil {
		return p, false, problem{InvalidRequest, err.Error()}
	}
	var body wire.Pause
	if err := readBody(r, &body, reasonForm, false); err != nil {
		return p, false, err
	}
	by, err := operator(r, body.Reason, paused)
	p.By, p.Reason = by.Name, by.Reason
	return p, body.Early, err
}
