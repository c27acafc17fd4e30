package concurrency

import "golang.org/x/sync/errgroup"

// ForEach calls do for 0 to n-1, at most limit at a time, and returns the first error.
func ForEach(n, limit int, do func(i int) error) error {
	var group errgroup.Group
	group.SetLimit(limit)
	for i := range n {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}
