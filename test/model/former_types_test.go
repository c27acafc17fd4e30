package model

import (
	"fmt"
	"testing"

	"oneeffect/internal/decode/decoder"
)

// Two messages with one key have the types "order" and "cancel", and both have the Subject "order". So the order's
// present id is the cancellation's former id. In every order of the workers' requests, each message gets a claim of its
// own, and the signals that were sent to the order stay there (worker/W8).
func TestFormerID_IsNeverAClaimOfAnotherType(t *testing.T) {
	for early := range 2 {
		_, violation := searchOrders(t, func(t *testing.T, choose formerChooser) string {
			w := formerCase{}.newWorld(t)
			(&formerProcess{formerWorld: w}).sendSignals(formerSignals[:early])
			deliver := func(kind string) *formerProcess {
				return w.start(func(p *formerProcess) {
					p.deliverBody("order", formerSetup.TypeFrom, fmt.Appendf(nil, `{"id":"7","kind":%q}`, kind))
				})
			}
			w.interleave(deliver("order"), deliver("cancel"), choose)
			for kind, signals := range map[string]int{"order": early, "cancel": 0} {
				c := w.claims[decoder.ClaimID(formerSetup.Consumer, kind, "7")].Claim
				if c.Workflow == nil || c.SignalCount() != signals {
					return fmt.Sprintf("the %s has started: %v, with %d signals", kind, c.Workflow != nil, c.SignalCount())
				}
			}
			return ""
		})
		if violation != "" {
			t.Errorf("%d early signals: %s", early, violation)
		}
	}
}
