package sim

import (
	"strings"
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

// handlersOf returns a worker's handlers. In a third of the histories, the first worker
// runs the next version beside the others.
func (p *plan) handlersOf(slot string) string {
	if p.Seed%3 == 1 && slot == "worker-1" {
		return redeployed
	}
	return simHandlers
}

// hasResult reports whether a claim has the result of a step, under either name.
func (d *document) hasResult(step string) bool {
	return d.Steps[step] != nil || step == "invoice" && d.Steps["billing"] != nil
}
