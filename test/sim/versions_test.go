package sim

import (
	"strings"
	"time"
)

// redeployed is the next version of the handlers: a step is renamed, and one call has
// become a step. Both changes alter the idempotency key.
var redeployed = strings.NewReplacer(
	"name: invoice", "name: billing",
	"type: customer.create", "type: customer.retired",
).Replace(simHandlers) + `
- type: customer.create
  retry: { attempts: 5, backoff: 1s..15s }
  steps:
    - name: only
      request: { url: "http://crm.example/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
`

// originalKey maps a key of the next version to the key of the same effect in the
// first, so that the witness counts them together.
var originalKey = strings.NewReplacer("/billing", "/invoice", "/only", "").Replace

// mixed reports whether the first worker runs the next version beside the others.
func (p *plan) mixed() bool { return p.Seed%3 == 1 }

func (p *plan) handlersOf(slot string) string {
	if p.mixed() && slot == "worker-1" {
		return redeployed
	}
	return simHandlers
}

// rollOut puts all workers on each version in turn while executions are running. The
// broker may otherwise deliver a waiting task to the wrong version until its deadline.
func (pl *player) rollOut() {
	time.Sleep(2 * leaseTime)
	for round := 0; round < 6 && pl.h.running() > 0; round++ {
		for _, slot := range pl.h.plan.processes()[:pl.h.plan.Workers] {
			pl.mu.Lock()
			r := pl.slots[slot]
			stop := r.stop
			pl.h.gone[r.id] = true
			r.handlers = []string{redeployed, simHandlers}[round%2]
			pl.startNext(r)
			pl.mu.Unlock()
			stop()
		}
		time.Sleep(6 * time.Minute) // longer than any retry delay
	}
}

// hasResult reports whether a claim has the result of a step, under either name.
func (d *document) hasResult(step string) bool {
	return d.Steps[step] != nil || step == "invoice" && d.Steps["billing"] != nil
}
