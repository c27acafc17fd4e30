package downstream

import (
	"context"
	"errors"
	"fmt"
	"io"

	"golang.org/x/sync/semaphore"
)

// Limits of the bodies that one worker's calls have in memory at the same time.
const (
	unreserved      = 128 << 10 // of each body, and the unit in which a response reserves more
	requestBuffers  = 16 << 20
	responseBuffers = 16 << 20
)

var errNoMemory = errors.New("other calls were using the memory for large bodies")

// bufferLimits makes calls with large bodies wait for each other, whatever the number
// of slots.
type bufferLimits struct {
	requests *semaphore.Weighted
	units    chan struct{} // reserved as a response arrives, so a slow one holds little
	overflow chan struct{} // lets one response finish when partial ones hold all units
}

func newBufferLimits() *bufferLimits {
	return &bufferLimits{semaphore.NewWeighted(requestBuffers), make(chan struct{}, responseBuffers/unreserved), make(chan struct{}, 1)}
}

// reservation is what one exchange holds of the limits.
type reservation struct {
	limits   *bufferLimits
	done     <-chan struct{}
	request  int64
	units    int
	overflow bool
	read     int
}

func (l *bufferLimits) open(ctx context.Context) *reservation {
	return &reservation{limits: l, done: ctx.Done()}
}

func (r *reservation) release() {
	if r.request > 0 {
		r.limits.requests.Release(r.request)
	}
	for range r.units {
		<-r.limits.units
	}
	if r.overflow {
		<-r.limits.overflow
	}
}

func (r *reservation) tryRequest(size int) bool {
	n := int64(min(size, requestBuffers))
	if !r.limits.requests.TryAcquire(n) {
		return false
	}
	r.request = n
	return true
}

func (r *reservation) awaitRequest(ctx context.Context, size int) error {
	n := int64(min(size, requestBuffers))
	if r.limits.requests.Acquire(ctx, n) != nil {
		return errNoMemory
	}
	r.request = n
	return nil
}

// ifNeeded returns nil for a response that no expression reads.
func (r *reservation) ifNeeded(needed bool) *reservation {
	if !needed {
		return nil
	}
	return r
}

// readAll reads up to limit bytes. A nil reservation is for a limit below unreserved.
func (r *reservation) readAll(body io.Reader, limit int) ([]byte, error) {
	if body = io.LimitReader(body, int64(limit)); r != nil {
		body = reservingReader{r, body}
	}
	return io.ReadAll(body)
}

type reservingReader struct {
	*reservation
	body io.Reader
}

func (r reservingReader) Read(p []byte) (int, error) {
	if r.read >= (r.units+1)*unreserved && !r.overflow && !r.grow() {
		return 0, fmt.Errorf("the body was not read in time: %w", errNoMemory)
	}
	n, err := r.body.Read(p[:min(len(p), unreserved)])
	r.read += n
	return n, err
}

func (r *reservation) grow() bool {
	select {
	case r.limits.units <- struct{}{}:
		r.units++
		return true
	default:
	}
	select {
	case r.limits.units <- struct{}{}:
		r.units++
	case r.limits.overflow <- struct{}{}:
		r.overflow = true
	case <-r.done:
		return false
	}
	return true
}
