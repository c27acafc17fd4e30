package library_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"oneeffect"
)

// A worker with a wrong clock finds only an old message, which does not show the lock duration. It must neither start
// the key window late, nor call in the margin of a window that another worker has started (servicebus/S17, worker/W2).
func TestKeyWindow_IgnoresTheWorkersClock(t *testing.T) {
	const window, usable = 4 * time.Minute, 3*time.Minute - 20*time.Second // less a quarter and the timeout
	for name, c := range map[string]struct {
		skew     time.Duration // by which Azure is ahead of the second worker
		hasFirst bool          // another worker makes the first call
	}{
		"ahead":          {-40 * time.Second, false},
		"behind":         {90 * time.Second, false},
		"far behind":     {time.Hour, false},
		"behind another": {90 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				worker := func(id string) *oneeffect.Worker {
					w := o.bare(id)
					oneeffect.HandleWorkflow(w, "pay", func(wf *oneeffect.Workflow[int]) (int, error) {
						return oneeffect.RunStep(wf, "charge", oneeffect.Idempotent(window), func(_ context.Context, t oneeffect.Task[int]) (int, error) {
							if age := o.Hub.Now().Sub(t.FirstCallAt); age > usable+2*time.Second || t.Attempt == 1 && age.Abs() > 2*time.Second {
								o.t.Errorf("attempt %d is made %v after the start of the key window", t.Attempt, age)
							}
							o.record(id)
							return 0, errors.New("no response")
						})
					})
					return w
				}
				first := worker("a")
				_, err := first.Start(o.Context(), oneeffect.Start{Type: "pay", Key: "7", Payload: 1})
				o.Must(err)
				if c.hasFirst {
					stop := o.Go(first.Run)
					o.pass(time.Second)
					stop()
				} else {
					o.pass(10 * time.Minute)
				}
				o.Hub.Jump(c.skew)
				o.Go(worker("b").Run)
				o.pass(2 * window)
				o.mu.Lock()
				defer o.mu.Unlock()
				if len(o.calls) < 2 {
					o.t.Errorf("calls by %q, want a retry", o.calls)
				}
			})
		})
	}
}
