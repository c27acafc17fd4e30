package main

import (
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"time"

	"oneeffect"
)

type importStatus struct {
	Status    oneeffect.Status `json:"status"`
	Progress  json.RawMessage  `json:"progress,omitempty"`
	NotBooked []skippedRow     `json:"notBooked,omitempty"`
}

// routes serves the clinic's staff. In production, authenticate them.
func (c *clinic) routes() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("PUT /bookings/{id}", route(c.putBooking))
	mux.Handle("GET /bookings/{id}", route(c.getBooking))
	mux.Handle("DELETE /bookings/{id}", route(c.deleteBooking))
	mux.Handle("PUT /imports/{id}", route(c.putImport))
	mux.Handle("GET /imports/{id}", route(c.getImport))
	mux.Handle("DELETE /patients/{id}", route(c.deletePatient))
	return http.TimeoutHandler(http.MaxBytesHandler(mux, 1<<20), 30*time.Second, "repeat the request")
}

func (c *clinic) putBooking(r *http.Request, id string) (booking, error) {
	var b booking
	if err := json.NewDecoder(r.Body).Decode(&b); err != nil {
		return b, fmt.Errorf(`%w: send a body such as {"patient":"ada","phone":"+15550100","at":"2030-01-31T09:00:00Z"}`, errInvalid)
	}
	b.ID = id
	if err := b.validate(); err != nil {
		return b, err
	}
	if err := c.inTransaction(r.Context(), func(tx *sql.Tx) error { return c.book(r.Context(), tx, b) }); err != nil {
		return b, err
	}
	stored, err := c.getBooking(r, id)
	if err == nil && !stored.sameVisit(b) {
		err = fmt.Errorf("%w: this id was used for another booking: choose a new one", errConflict)
	}
	return stored, err
}

func (c *clinic) getBooking(r *http.Request, id string) (booking, error) {
	return readBooking(r.Context(), c.pool, id)
}

func (c *clinic) deleteBooking(r *http.Request, id string) (booking, error) {
	if err := c.inTransaction(r.Context(), func(tx *sql.Tx) error { return c.cancel(r.Context(), tx, id) }); err != nil {
		return booking{}, err
	}
	b, err := c.getBooking(r, id)
	if b.State == over {
		err = fmt.Errorf("%w: the visit is over, so its deposit is not refunded", errConflict)
	}
	return b, err
}

func (c *clinic) putImport(r *http.Request, id string) (importStatus, error) {
	file, err := io.ReadAll(r.Body)
	if err != nil {
		return importStatus{}, fmt.Errorf("%w: send a file of at most 1 MiB", errInvalid)
	}
	if err := c.startImport(r.Context(), id, string(file)); err != nil {
		return importStatus{}, err
	}
	return c.getImport(r, id)
}

func (c *clinic) getImport(r *http.Request, id string) (importStatus, error) {
	var finished bool // the row exists before the task does, and after the task has expired
	if err := c.pool.QueryRowContext(r.Context(), `select file = '' from imports where id = $1`, id).Scan(&finished); err != nil {
		return importStatus{}, err
	}
	info, err := c.worker.Get(r.Context(), oneeffect.Ref{MessageType: "import", Key: id})
	switch notFound := errors.Is(err, oneeffect.ErrTaskNotFound); {
	case notFound && finished:
		info.Status = oneeffect.StatusCompleted
	case notFound:
		info.Status = oneeffect.StatusRunning
	case err != nil:
		return importStatus{}, err
	}
	skipped, err := c.skippedRows(r.Context(), id) // after the status, so that a completed import has all of them
	return importStatus{Status: info.Status, Progress: info.Progress, NotBooked: skipped}, err
}

func (c *clinic) deletePatient(r *http.Request, id string) (struct{}, error) {
	return struct{}{}, c.erase(r.Context(), id)
}

// route validates the path's id, and responds with the result of serve as JSON, or with its error.
func route[R any](serve func(r *http.Request, id string) (R, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !validID.MatchString(r.PathValue("id")) {
			http.Error(w, "use up to 64 letters, digits, - and _ in an id", http.StatusBadRequest)
			return
		}
		switch result, err := serve(r, r.PathValue("id")); {
		case err == nil:
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(result) // fails only if the client has left
		case errors.Is(err, errInvalid):
			http.Error(w, err.Error(), http.StatusBadRequest)
		case errors.Is(err, errConflict):
			http.Error(w, err.Error(), http.StatusConflict)
		case errors.Is(err, sql.ErrNoRows):
			http.NotFound(w, r)
		default:
			log.Print(err)
			http.Error(w, "repeat the request", http.StatusServiceUnavailable)
		}
	}
}
