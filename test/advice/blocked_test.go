package advice_test

import (
	"strings"
	"testing"

	"oneeffect"
)

// exclusiveChildren gives the children of the next deployment one exclusive key.
func exclusiveChildren(o *operator) {
	o.childOptions = []oneeffect.Option{oneeffect.WithExclusive(func(order) string { return "account" })}
}

// childHalfDone leaves the order waiting for an exclusive child that has applied one of its two steps.
var childHalfDone = then(exclusiveChildren, deploy("*items", "reserve charge"), step("charge", rejects), placed)

func TestBlocked_CancelOfAParentNamesItsHalfChangedChildren(t *testing.T) {
	const facts = `exclusive keys & half changed & "only"`
	playing(t, story{childHalfDone}, func(o *operator) {
		for _, text := range []string{o.shows("taskctl get 7"), o.shows("taskctl find 7"), o.request(o.pageOf(orderKey), nil)} {
			o.names(text, facts)
		}
		out := o.shows("taskctl cancel 7 --reason withdrawn")
		before, _, _ := strings.Cut(out, cancelled)
		if o.names(before, `exclusive key & "only" & `+childID+" & half changed"); strings.Count(out, "half changed") != 1 {
			o.t.Errorf("want one warning:\n%s", out)
		}
	})
}

func TestBlocked_ChildWithoutAKeyIsNotNamed(t *testing.T) {
	playing(t, story{deploy("*items", "reserve charge"), step("charge", rejects), placed}, func(o *operator) {
		if out := o.shows("taskctl get 7") + o.shows("taskctl cancel 7 --reason withdrawn"); strings.Contains(out, "exclusive") {
			o.t.Errorf("a key is mentioned:\n%s", out)
		}
	})
}

func TestBlocked_ListMarksOnlyAHolder(t *testing.T) {
	for program, holds := range map[string]bool{"reserve charge": true, "charge": false} {
		t.Run(program, func(t *testing.T) {
			playing(t, story{exclusive(), deploy(program), step("charge", rejects), placed}, func(o *operator) {
				for _, out := range []string{o.shows("taskctl dead-letters list"), o.request("/dead-letters?source=orders", nil)} {
					if strings.Contains(out, "exclusive key") != holds {
						o.t.Errorf("want a mark: %t, got:\n%s", holds, out)
					}
				}
				if out := o.shows("taskctl dead-letters list --output json"); strings.Contains(out, `"holdsKey": true`) != holds {
					o.t.Errorf("want holdsKey: %t, got:\n%s", holds, out)
				}
			})
		})
	}
}

func TestBlocked_PauseWarnsOnlyOfAnExclusiveType(t *testing.T) {
	playing(t, story{childHalfDone}, func(o *operator) {
		for i, warns := range []bool{false, true} {
			for _, out := range []string{o.mustRun("taskctl pause " + taskTypes[i] + " --reason incident"), o.request("/sources", nil)} {
				if strings.Contains(out, "exclusive") != warns {
					o.t.Errorf("%s: want a warning: %t, got:\n%s", taskTypes[i], warns, out)
				}
			}
		}
		if out := o.mustRun("taskctl resume " + taskTypes[1]); strings.Contains(out, "exclusive") {
			o.t.Errorf("a resume warns:\n%s", out)
		}
	})
}

func TestBlocked_StartOverIsNotAnnouncedToFail(t *testing.T) {
	playing(t, story{exclusive(), deploy("=read charge"), step("charge", rejects), placed, fixed}, func(o *operator) {
		if out := o.shows("taskctl dead-letters replay 7 --new-key --reason fixed", "replayed"); strings.Contains(out, "warning") {
			o.t.Errorf("got a warning:\n%s", out)
		}
	})
}
