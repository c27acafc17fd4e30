package worker

import (
	"context"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
)

// An erased child counts as exclusive, unless this worker has its handler and that lacks the option (worker/W21).
func TestHadKey_DoubtsAnErasedChild(t *testing.T) {
	f := &flow{attempt: &attempt{Worker: &Worker{}}}
	f.Handlers = map[string]*handler.Handler{
		"plain":     {},
		"exclusive": {Exclusive: func(context.Context, handler.Call) (string, error) { return "a", nil }},
	}
	for taskType, want := range map[string]bool{"plain": false, "exclusive": true, "of another worker": true} {
		if f.hadKey(&claim.Claim{TaskType: taskType}) {
			t.Errorf("%s: a child without a key counts as exclusive", taskType)
		}
		if got := f.hadKey(&claim.Claim{TaskType: taskType, Erasure: &claim.Erasure{}}); got != want {
			t.Errorf("%s: got %t for an erased child, want %t", taskType, got, want)
		}
	}
}
