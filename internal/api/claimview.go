package api

import (
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
	"oneeffect/internal/wire"
)

// ViewOfClaim describes a task of an existing queue, which has a claim and no execution.
// It has no payload and no advice for a replay: those come from its dead letter.
func ViewOfClaim(c *claim.Claim, now time.Time) View {
	v := View{Execution: execution.Execution{Type: c.TaskType, Run: c.Run, Status: execution.Status(c.Status)}, Effect: c.Effect(), Discarded: c.Discarded()}
	if c.Status == claim.StatusInProgress {
		v.Status = execution.Running
	}
	if c.Origin != nil {
		v.Key = c.Origin.Key
	}
	if r := c.Result; r != nil {
		v.Result = &ResultView{Result: execution.Result{Ref: r.Ref, Digest: r.Digest, Fence: c.Fence}}
	}
	if f := c.Failure; f != nil {
		v.Failure = &execution.Failure{Reason: f.Reason, Description: f.Description, Outcome: f.Outcome, Fence: c.Fence}
	}
	if w := c.WaitingFor(); w != nil && isSuspension(w.Reason) {
		v.Waiting = suspension(c, now)
	} else if w != nil {
		v.Waiting = &wire.Cause{Reason: w.Reason, Description: w.Description, Until: c.NotBefore}
	}
	v.addClaim(c)
	return v
}
