package advice_test

import (
	"strings"
	"testing"

	"oneeffect"
	"oneeffect/test/support/prose"
)

func ordered() event { return with(oneeffect.WithOrdered(func(order) string { return "account" })) }

// A rejected task has lost its place, so only a replay out of order runs it (deadletter/O16).
func TestOrdered_ReplayNeedsOutOfOrder(t *testing.T) {
	playing(t, story{ordered(), deploy("charge"), step("charge", rejects), placed, fixed, otherPlaced, otherCompletes}, func(o *operator) {
		before := o.effects()
		for _, selection := range []string{orderKey, "--all"} {
			_, out := o.run("taskctl dead-letters replay " + selection + " --reason fixed" + o.source.flags)
			if pass(moment)(o); !strings.Contains(out, "--out-of-order") || o.effects() != before {
				o.t.Fatalf("the replay of %s has led to the effects %q, and printed:\n%s", selection, o.effects(), out)
			}
		}
		o.shows("taskctl get "+orderKey, "--out-of-order")
		if page := o.request("/find?key="+orderKey, nil); !strings.Contains(page, `name="outOfOrder"`) {
			o.t.Errorf("the console has no checkbox:\n%s", page)
		}
		o.mustRun("taskctl dead-letters replay --all --out-of-order --reason checked" + o.source.flags)
		o.await("the replay", func() bool {
			return prose.Names(o.mustRun("taskctl get "+orderKey+o.source.flags), "status & "+completed)
		})
	})
}

// A half-done task has kept its key, so its replay overtakes nothing.
func TestOrdered_HolderIsReplayedAsUsual(t *testing.T) {
	playing(t, story{ordered(), deploy("reserve charge"), step("charge", rejects), placed, fixed, otherPlaced, pass(moment)}, func(o *operator) {
		o.shows("taskctl get "+otherKey, "behind task "+orderID)
		o.mustRun("taskctl dead-letters replay " + orderKey + " --reason fixed" + o.source.flags)
		otherCompletes(o)
	})
}
