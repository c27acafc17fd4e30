package decoder

import (
	"strconv"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
)

// readReplay fills in the fields of t that come from the properties that a replay, a repair or dead-lettering
// has added to the message. body is the message's text.
func (c *Consumer) readReplay(t *worker.Task, d delivery.Delivery, body []byte) error {
	run, _ := strconv.Atoi(PropertyText(d.Properties, delivery.PropertyRun))
	t.Run = max(run, 1)
	t.Signals, t.WakeUp = d.WakeUp()
	claimID := d.RepairedClaim() // if the message is a repair, the original's claim; the edit must not change that id
	switch failed := d.FailedRun(); {
	case !d.Resubmitted():
		t.Asserted = PropertyText(d.Properties, delivery.PropertyAsserted) == "true"
		// The property names its run, because an older taskctl copies it into the next replay.
		t.IfNotFound = PropertyText(d.Properties, delivery.PropertyIfNotFound) == strconv.Itoa(t.Run)
		t.SameDownstream = PropertyText(d.Properties, delivery.PropertySameDownstream) == strconv.Itoa(t.Run)
		t.NewKey = PropertyText(d.Properties, delivery.PropertyNewKey) == "true"
		t.Replayed = replayedOf(d.Text(delivery.PropertyReplayed), t.Run)
		if d.Text(delivery.PropertyRepair) != "" {
			t.Repair = &claim.Repair{
				By: message.Line(d.Text(delivery.PropertyRepairedBy)), Reason: message.Line(d.Text(delivery.PropertyReplayReason)),
				Before: message.Excerpt([]byte(d.Text(delivery.PropertyReplacedBody)), claim.MaxRepairText),
			}
		}
	case failed.Run == 0: // the message was dead-lettered without a failed claim, so there is no run to reopen
	case failed.Consumer != c.options.Consumer:
		// Another subscription's dead letter was resubmitted to the topic, so this consumer got a copy too. Treat the
		// copy as a duplicate, not as a replay.
		t.Run, t.Signals, t.WakeUp, claimID = 1, 0, "", ""
	default:
		claimID, t.Resubmitted = failed.Claim, true
		t.Run = min(failed.Run, execution.MaxRuns-1) + 1 // capped, because a tool may resubmit the message in a loop
		t.Repair = &claim.Repair{Reason: "resubmitted with a changed body"}
	}
	if t.Repair != nil {
		t.Repair.After = message.Excerpt(body, claim.MaxRepairText)
	}
	t.NeedsClaim = claimID != ""
	if !t.NeedsClaim || hasClaimID(t, claimID) {
		return nil
	}
	s := delivery.Reject(message.RepairRejected, "the edited message has another key or type than its claim, and the original may have been applied: do not send it as a new message before you have read this dead letter's verdict")
	s.Claim = claimID
	return &worker.DecodeError{DeadLetter: s, Summary: s.Description}
}

// replayedOf reads the property delivery.PropertyReplayed of a message that requests the given run. It returns nil if
// the property is missing, unreadable or about another run.
func replayedOf(property string, run int) *claim.Replayed {
	if property == "" {
		return nil
	}
	var r claim.Replayed
	if message.Decode([]byte(property), &r) != nil || r.Run != run {
		return nil
	}
	return &claim.Replayed{Run: run, By: message.Line(r.By), Reason: message.Line(r.Reason)}
}

// leavesProjection reports whether an event that a projection rejected was edited so that it is now routed
// elsewhere, where its receipt would not be checked. p is the new route's projection, or nil for a handler.
func (c *Consumer) leavesProjection(d delivery.Delivery, p *Projection) bool {
	refs := d.Receipts()
	if len(refs) == 0 || p != nil && p.Container == refs[0].Container {
		return false
	}
	// The event no longer goes to the projection that rejected it. With the repair property, that proves an edit.
	// Without it, the message may be another subscription's dead letter, which a tool has resubmitted to the topic. To
	// tell, route the type that the message had when it was rejected. If this consumer routes that type to the
	// rejecting projection's container, then an edit has changed the route.
	rejectedType := d.Text(delivery.PropertyType)
	rejecting := c.routes[c.route([]string{rejectedType})]
	return d.Text(delivery.PropertyRepair) != "" || rejectedType != "" && rejecting != nil && rejecting.Container == refs[0].Container
}
