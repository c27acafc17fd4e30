package worker

import (
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
)

// A child's check finds a cancel that a lagging replica does not show yet (worker/W12).
func TestAncestorReads_AreSharedBrieflyAndUseThePrimary(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.script(throttled)
		b.deliver(t.Context(), 1)
		b.fixture.Must(b.hub.SetLag("claims", control.Lag{Duration: control.Duration(time.Minute)}))
		read := func(id string) *ancestorRead { return b.ancestors.read(t.Context(), b.Claims, id) }
		if first := read("82f3"); first.err != nil || first.claim.Stopped() || read("82f3") != first {
			t.Errorf("got %+v, want one shared read of a running task", first)
		}
		if r := read("missing"); r.err != nil || r.claim != nil {
			t.Errorf("got %+v for a missing claim", r)
		}
		b.fixture.Must(b.another("operator").Claims.RequestStop(t.Context(), "82f3", claim.Cancellation{}))
		time.Sleep(ancestorSharing)
		if r := read("82f3"); !r.claim.Stopped() || len(b.ancestors.byID) != 1 {
			t.Errorf("got %+v among %d reads, want only that of a stopped task", r, len(b.ancestors.byID))
		}
	})
}
