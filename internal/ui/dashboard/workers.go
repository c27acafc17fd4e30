package dashboard

import (
	"net/http"

	"oneeffect/internal/fleet/registry"
)

const workersPath = "/workers"

type workersPage struct {
	layout
	Report registry.Report
}

func (s *Server) workers(w http.ResponseWriter, r *http.Request) {
	report, err := s.readWorkers(r)
	if err != nil {
		s.renderError(w, r, workersPath, err)
		return
	}
	s.board.SetWorkers(report)
	s.render(w, r, http.StatusOK, "workers.html", workersPage{s.layout(r, "Workers", workersPath), report})
}

func (s *Server) readWorkers(r *http.Request) (report registry.Report, err error) {
	if s.opts.API != nil {
		err = s.call(r, "/v1/workers", nil, &report)
	} else if s.opts.Workers != nil {
		report, err = s.opts.Workers(r.Context())
	}
	return report, err
}
