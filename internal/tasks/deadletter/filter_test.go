package deadletter

import "testing"

var allVerdicts = []Verdict{Inert, PayloadConflict, AlreadyDone, HorizonExpired, OutcomeUnknown, RejectionStored, HandlerChanged, Safe}

// A bulk replay runs only tasks with the verdict Safe. It also runs those with HandlerChanged, but only if they
// are explicitly selected (deadletter/O6).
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
