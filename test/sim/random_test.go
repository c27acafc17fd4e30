package sim

import (
	"cmp"
	"strconv"
	"testing"
)

// Plays random histories with every kind of fault, and checks every invariant against each.
func TestRandomHistories(t *testing.T) { // C1 C2 C3 C4 C5 C6 C7 C8 C9 C10 C11 C12 C13 C14 D1 W1 W2 W3 W4 W5 E1 E2 E3 E4 E5 E6 E7 E8 R1 R2 R3 R4 R5 R6 R8 P1 P2 P3 S4
	playSeeds(t, randomPlanOf, cmp.Or(*seeds, few), append(kindsOfFaults(), append(verdicts, invariants...)...))
}

// playSeeds plays histories. Enough of them must have everything in coverage.
func playSeeds(t *testing.T, planOf func(seed uint64) plan, histories int, coverage []string) {
	if testing.Short() {
		t.Skip("slow: make test runs it")
	}
	total := newTally()
	for n := range uint64(histories) {
		p := planOf(*first + n**stride)
		t.Run(strconv.FormatUint(p.Seed, 10), func(t *testing.T) {
			i := p.run(t)
			if total.count(i); len(i.violations) > 0 {
				t.Error(i.report(t))
			}
		})
		if t.Failed() && *untilOne {
			return
		}
	}
	for _, name := range coverage {
		if total.Faults[name]+total.Invariants[name]+total.Verdicts[name] == 0 && total.Histories >= plenty {
			t.Errorf("never seen: %s", name)
		}
	}
}
