package api

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"time"

	"oneeffect/internal/orchestrator"
)

// DefaultRequestBytes limits the total size of the bodies in progress. Each byte is
// copied several times on its way to Cosmos DB and Service Bus.
const DefaultRequestBytes = 6 << 20

const (
	maxBody    = 1 << 20
	smallBody  = 8 << 10 // not counted, so that operator actions work during an overload
	budgetWait = 500 * time.Millisecond
)

// limitBody limits the size of one body, and of all bodies in progress together.
func (srv *Server) limitBody(limit int64, next handlerFunc) handlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		r = r.WithContext(orchestrator.WithRequestStart(r.Context()))
		r.Body = http.MaxBytesReader(w, r.Body, limit)
		size, err := bodySize(r, limit)
		if err != nil {
			return readProblem(err)
		}
		if size > smallBody {
			size = min(size, int64(srv.MaxRequestBytes)) // a body larger than the budget runs alone
			ctx, cancel := context.WithTimeout(r.Context(), budgetWait)
			defer cancel()
			if err := srv.bodyBytes.Acquire(ctx, size); err != nil {
				drain(r)
				return problem{Unavailable, "too many large requests are in progress (-max-request-bytes): retry the request"}
			}
			defer srv.bodyBytes.Release(size)
		}
		return next(w, r)
	}
}

// bodySize returns the most bytes that the body can have.
func bodySize(r *http.Request, limit int64) (int64, error) {
	if r.ContentLength > limit {
		drain(r)
		return 0, &http.MaxBytesError{Limit: limit}
	}
	if r.ContentLength >= 0 {
		return r.ContentLength, nil
	}
	head, err := io.ReadAll(io.LimitReader(r.Body, smallBody+1))
	r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(head), r.Body))
	if len(head) > smallBody {
		return limit, err
	}
	return int64(len(head)), err
}

// drain discards a rejected body. Many clients read the response only after sending
// everything, and would otherwise see a reset connection.
func drain(r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }
