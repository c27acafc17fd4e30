package sweeper_test

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/sweeper"
	"oneeffect/test/fixture"
)

// endless is a store whose search for overdue claims lasts until its worker stops.
type endless struct {
	sweeper.Store
	searching *atomic.Int32
}

func (e endless) EachForUpkeep(ctx context.Context, _ claim.Search, _ string, _ time.Duration, _ func([]claim.Stored) error) error {
	e.searching.Add(1)
	defer e.searching.Add(-1)
	<-ctx.Done()
	return ctx.Err()
}

// One worker sweeps at a time, and another takes over within a minute (S1).
func TestSweeper_TakesOverFromAStoppedWorker(t *testing.T) {
	fixture.Run(t, fixture.Options{}, func(t *testing.T, f *fixture.Fixture) {
		var searching atomic.Int32
		start := func() (stop func()) {
			s := &sweeper.Sweeper{Store: endless{f.OpenCosmos("worker").Finder(), &searching}, Log: slog.New(slog.DiscardHandler)}
			return f.Go(func(ctx context.Context) error { s.Run(ctx); return nil })
		}
		expectOne := func(after time.Duration) {
			t.Helper()
			if time.Sleep(after); searching.Load() != 1 {
				t.Errorf("%d workers sweep", searching.Load())
			}
		}
		stop := start()
		expectOne(time.Minute)
		stop()
		stop = start()
		expectOne(time.Minute)
		start()
		expectOne(3 * time.Hour)
		stop()
		expectOne(time.Minute)
	})
}
