package worker

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"time"

	"oneeffect/internal/core/journal"
)

// roundPause is the delay before a workflow's next round, if the last round did not sleep or wait. Without it,
// such a workflow would occupy a concurrency slot for ever, and write its claim as fast as it can.
const roundPause = time.Second

// payload returns the payload of the task's current round. The first round uses the message's payload. Later rounds use
// the one that Workflow.Continue has stored in the claim.
func (a *attempt) payload() jsontext.Value {
	if a.lease != nil {
		if continued := a.lease.Claim().Rounds.Payload; continued != "" {
			return jsontext.Value(continued)
		}
	}
	return a.task.Payload
}

// endRound handles a call of Workflow.Continue (claim/C28). If it decides to proceed, the next round runs in this same
// attempt. The end of the current round then needs no write of its own: the next round's first claim write stores it.
func (f *flow) endRound(ctx context.Context, payload []byte) journal.Decision {
	if _, _, d := f.match("", journal.KindStep); d.Action != journal.Continue {
		return d
	}
	if len(payload) > journal.MaxValue {
		return f.stop("the payload of Continue has %d bytes, and the limit is %d: store the data elsewhere and pass a reference, then replay the task", len(payload), journal.MaxValue)
	}
	if why := f.TooLate(); why != "" {
		return journal.Decision{Action: journal.Wait, Pause: journal.Pause{NothingApplied: true, Description: why}}
	}
	now := f.delivery.BrokerNow()
	f.lease.Continue(string(payload), now)
	f.lease.Extend(now.Add(roundPause + f.handler.DeadlineLength()))
	current := f.lease.Claim()
	f.times.follow(&current)
	if f.waited {
		return proceed
	}
	return journal.Decision{Action: journal.Wait, Pause: journal.Pause{
		Delay: roundPause, Until: now.Add(roundPause), Suspended: true, NothingApplied: true, Description: fmt.Sprintf("the pause before round %d", current.Round()),
	}}
}
