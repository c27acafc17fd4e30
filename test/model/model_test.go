package model

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"oneeffect/internal/core/handler"
)

var (
	nFaults     = flag.Int("faults", 1, "faults, acts of operators and long waits on one way, at most")
	nDeliveries = flag.Int("deliveries", 3, "deliveries to each worker, at most")
	nStates     = flag.Int("states", 20_000_000, "states of one exploration; more are a failure")
	deep        = flag.Bool("deep", false, "also the broken rules that only three faults bring to light: minutes")
)

// deploy is a pair of handler versions that run side by side, one on each worker.
type deploy struct {
	description   string
	first, second []handler.Step
}

var deploys = []deploy{
	{"idempotent", single(true), single(true)},
	{"non-idempotent", single(false), single(false)},
	{"idempotent and non-idempotent", single(true), single(false)},
	{"steps, the second non-idempotent", steps(true, false), steps(true, false)},
	{"steps, the first non-idempotent", steps(false, true), steps(false, true)},
	{"steps, both non-idempotent", steps(false, false), steps(false, false)},
	{"steps, the second loses its key too", steps(false, true), steps(false, false)},
	{"steps, another one non-idempotent", steps(true, false), steps(false, true)},
	{"steps, a non-idempotent one gains a key", steps(true, false), steps(true, true)},
	{"steps, the non-idempotent one removed", steps(true, false), steps(true)},
	{"a step is renamed", steps(true, true), with(steps(true, true), renamed)},
	{"one call becomes steps", single(true), steps(true, true)},
	{"the key moves", steps(true), with(steps(true), rekeyed)},
	{"poll, idempotent", with(steps(true), polled), with(steps(true), polled)},
	{"poll, non-idempotent", with(steps(false, true), polled), with(steps(false, true), polled)},
	{"lookup, idempotent", with(steps(true), lookedUp), with(steps(true), lookedUp)},
	{"lookup, non-idempotent, on one worker only", with(steps(false, true), lookedUp), steps(false, true)},
	{"at least once, then idempotent", with(steps(true, true), repeated), with(steps(true, true), repeated)},
	{"at least once and idempotent", with(steps(true), repeated), steps(true)},
	{"at least once and non-idempotent", with(steps(true), repeated), steps(false)},
	{"a transaction", with(steps(true), transactional), with(steps(true), transactional)},
	{"retry if not applied, on one worker only", with(steps(false, true), patient), steps(false, true)},
	{"long calls", with(steps(true), long), with(steps(false), long)},
}

// A task has at most one effect and one result, and can always finish, in every interleaving within the limits.
// That covers C1 to C4, C8 to C14, W4, W5, W19, W20, E1 to E8 and D1 of docs/internals/promises.md.
func TestProtocol_HoldsInEveryInterleaving(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: make test-long runs it")
	}
	for _, d := range deploys {
		t.Run(d.description, func(t *testing.T) {
			f := newModel(product, d.first, d.second).within(*nFaults, *nDeliveries).explore(*nStates)
			fmt.Printf("model: %s: %v\n", d.description, f)
			if f.violation != noViolation || f.truncated {
				t.Errorf("%v\n%s", f, f.trace)
			}
		})
	}
}

func TestProtocol_MutantsAreCaught(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: make variants runs it")
	}
	for _, mu := range slices.Concat(mutants, repairMutants) {
		t.Run(mu.description, func(t *testing.T) {
			if mu.minFaults > 2 && !*deep {
				t.Skip("needs three faults and hundreds of thousands of states: make variants and make model run it")
			}
			f := mu.explore(t, mu.minFaults)
			fmt.Printf("model: broken: %s: %v\n", mu.description, f)
			if f.violation != mu.want {
				t.Errorf("%v, want %s\n%s", f, violations[mu.want], f.trace)
			}
			t.Logf("%s\n%s", violations[f.violation], f.trace)
			if mu.minFaults > 0 && mu.explore(t, mu.minFaults-1).violation == mu.want {
				t.Errorf("%d faults are enough, but the table specifies %d", mu.minFaults-1, mu.minFaults)
			}
		})
	}
}
