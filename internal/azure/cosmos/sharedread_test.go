package cosmos

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// One caller begins the first read, and three more call while it runs. A read returns its number.
func TestSharedRead_SharesOnlyALaterReadThatHasSucceeded(t *testing.T) {
	const latency = 5 * time.Millisecond
	for name, c := range map[string]struct {
		first   time.Duration // how long the first read takes
		failing int64         // the read that fails, and returns 0
		want    []int64
		longest time.Duration // of the three later calls
	}{
		"usual":               {first: latency, want: []int64{1, 2, 2, 2}, longest: 2 * latency},
		"second read fails":   {first: latency, failing: 2, want: []int64{0, 1, 3, 3}, longest: 3 * latency},
		"first read is stuck": {first: DefaultTimeout, want: []int64{1, 2, 3, 4}, longest: sharedReadWait + latency},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var reads atomic.Int64
				read := func(context.Context) (int64, error) {
					n, takes := reads.Add(1), latency
					if n == 1 {
						takes = c.first
					}
					if time.Sleep(takes); n == c.failing {
						return 0, errors.New("failed")
					}
					return n, nil
				}
				shared, got, began := newSharedRead[int64](), make([]int64, 4), time.Now()
				var first, later sync.WaitGroup
				first.Go(func() { got[0], _ = shared.do(t.Context(), read) })
				synctest.Wait()
				for i := 1; i < len(got); i++ {
					later.Go(func() { got[i], _ = shared.do(t.Context(), read) })
				}
				later.Wait()
				longest := time.Since(began)
				first.Wait()
				if slices.Sort(got); !slices.Equal(got, c.want) || longest != c.longest {
					t.Errorf("got the reads %v after %v, want %v after %v", got, longest, c.want, c.longest)
				}
			})
		})
	}
}
