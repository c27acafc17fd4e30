package api

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"oneeffect/internal/orchestrator"

	"golang.org/x/sync/semaphore"
)

// DefaultRequestBytes limits the total size of the bodies in progress. Each byte is
// copied several times on its way to Cosmos DB and Service Bus.
const DefaultRequestBytes = 6 << 20

const (
	maxBody    = 1 << 20
	smallBody  = 8 << 10 // not counted, so that operator actions work during an overload
	budgetWait = 500 * time.Millisecond
)

type requestBudget struct {
	once  sync.Once
	bytes *semaphore.Weighted
}

// limitBody limits the size of one body, and of all bodies in progress together.
func (o *Server) limitBody(limit int64, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		r = r.WithContext(orchestrator.WithRequestStart(r.Context()))
		r.Body = http.MaxBytesReader(w, r.Body, limit)
		size, err := bodySize(r, limit)
		if err != nil {
			o.fail(w, r, readProblem(err))
			return
		}
		if size > smallBody {
			release, err := o.reserve(r.Context(), size)
			if err != nil {
				drain(r)
				o.fail(w, r, problem{Unavailable, "too many large requests are in progress (-max-request-bytes): retry the request"})
				return
			}
			defer release()
		}
		next(w, r)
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

func (o *Server) reserve(ctx context.Context, size int64) (release func(), err error) {
	total := int64(cmp.Or(o.MaxRequestBytes, DefaultRequestBytes))
	o.requests.once.Do(func() { o.requests.bytes = semaphore.NewWeighted(total) })
	size = min(size, total) // a body larger than the budget runs alone
	ctx, cancel := context.WithTimeout(ctx, budgetWait)
	defer cancel()
	return func() { o.requests.bytes.Release(size) }, o.requests.bytes.Acquire(ctx, size)
}
