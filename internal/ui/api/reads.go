package api

import (
	"net/http"
	"time"
)

const (
	maxPeriod = 7 * 24 * time.Hour
	maxWait   = time.Minute
	// readConcurrency limits the parallel Cosmos DB operations of one request.
	readConcurrency = 16
)

func (srv *Server) overview(w http.ResponseWriter, r *http.Request) error {
	period, err := duration(r, "period", time.Minute, maxPeriod, time.Hour)
	if err != nil {
		return err
	}
	figures, err := srv.Overview(r.Context(), period)
	return writeResult(w, figures, err)
}

func (srv *Server) timeline(w http.ResponseWriter, r *http.Request) error {
	id, err := executionID(r)
	if err != nil {
		return err
	}
	timeline, err := srv.Timeline(r.Context(), id)
	return writeResult(w, timeline, err)
}

func (srv *Server) listWorkers(w http.ResponseWriter, r *http.Request) error {
	report, err := srv.WorkerReport(r.Context())
	return writeResult(w, report, err)
}

// allowTime extends the server's write timeout for a request that is expected to take d.
func allowTime(w http.ResponseWriter, d time.Duration) {
	// This fails for an in-process caller, which has no deadline to extend.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(d + time.Minute))
}
