package concurrency

import (
	"cmp"
	"runtime"

	"golang.org/x/sync/errgroup"
)

// ForEach calls the function for each i from 0 to n-1, with the given limit of concurrent calls. It returns the
// first error.
func ForEach(n, limit int, do func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(limit)
	for i := range n {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

// All makes the requests at the same time, waits for them, and returns an error of theirs. The first needs no goroutine.
func All(requests ...func() error) error {
	if len(requests) == 0 {
		return nil
	}
	var group errgroup.Group
	for _, request := range requests[1:] {
		group.Go(func() error {
			GrowStack()
			return request()
		})
	}
	err := requests[0]()
	return cmp.Or(err, group.Wait())
}

// GrowStack grows a new goroutine's stack to the 16 KB that an HTTP request needs. Growing a stack takes longer
// the more frames it has, so growing it once at the start is cheaper than twice inside net/http.
//
//go:noinline
func GrowStack() {
	var frame [8 << 10]byte
	runtime.KeepAlive(&frame)
}
