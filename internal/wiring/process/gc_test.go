package process

import (
	"runtime/debug"
	"testing"
)

func TestTuneGC_RespectsGOGC(t *testing.T) {
	before := debug.SetGCPercent(100)
	defer debug.SetGCPercent(before)
	for _, c := range []struct {
		env  Environment
		want int
	}{
		{Environment{"GOGC=50"}, 100}, // stays at the 100 set above, because TuneGC leaves GOGC to the runtime
		{Environment{"GOMEMLIMIT=100MiB"}, gcPercent},
		{nil, gcPercent},
	} {
		TuneGC(c.env)
		if got := debug.SetGCPercent(100); got != c.want {
			t.Errorf("%v: %d percent, want %d", c.env, got, c.want)
		}
	}
}

func TestSoftLimit_FollowsTheHeapUpToGOMEMLIMIT(t *testing.T) {
	for _, c := range []struct{ inUse, configured, want int64 }{{5, 460, 160}, {80, 460, 160}, {100, 460, 175}, {180, 460, 208}, {280, 460, 346}, {400, 460, 460}, {5, 57, 57}} {
		if got := softLimit(c.inUse<<20, c.configured<<20); got != c.want<<20 {
			t.Errorf("%+v MiB: the limit is %d MiB", c, got>>20)
		}
	}
}
