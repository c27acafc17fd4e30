package deadletter

import "testing"

var allVerdicts = []Verdict{Inert, PayloadConflict, AlreadyDone, HorizonExpired, OutcomeUnknown, RejectionStored, HandlerChanged, Safe}

// A bulk replay runs only safe tasks, and explicitly selected ones whose handler has changed (deadletter/O6).
func TestFilter_ReplaysOnlyWhatCannotRepeatAnEffect(t *testing.T) {
	for _, v := range allVerdicts {
		for _, f := range []Filter{{}, {Type: "ship"}, {Cause: "timeout"}} {
			if got := f.Replays(v); got != (v == Safe) {
				t.Errorf("%+v replays %q: %t", f, v, got)
			}
		}
		for _, f := range []Filter{{Verdict: v}, {Reason: "HandlerChanged"}, {Sequences: []int64{7}}} {
			if got := f.Replays(v); got != (v == Safe || v == HandlerChanged) {
				t.Errorf("%+v replays %q: %t", f, v, got)
			}
		}
	}
}
