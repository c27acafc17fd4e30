package deadletter

import (
	"context"
	"errors"
	"strconv"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
)

// RecordQueuedRun notes in m's claim that the task's next run is queued. Call it after sending the message that Replay
// or Resolve returned, and pass that message as sent.
func (m Message) RecordQueuedRun(ctx context.Context, claims claim.Store, timeout time.Duration, sent delivery.Dead) error {
	run, _ := strconv.Atoi(sent.Text(delivery.PropertyRun))
	manager := &claim.Manager{Store: claims, Timeout: timeout}
	switch {
	case m.Returned() && run <= m.Claim.Run:
		// m was the queued message. Its replacement starts no run, and only recreates the last run's dead letter.
		return manager.ClearQueuedRun(ctx, m.ClaimID, m.Claim.Fence)
	case m.Claim == nil, run <= m.Claim.Run:
		return nil
	}
	return manager.RecordQueuedRun(ctx, m.ClaimID, claim.RunRequest{Run: run, Repair: repairBody(sent)})
}

// repairBody returns the body of a message that replaces its task's payload, and otherwise nil.
func repairBody(d delivery.Dead) []byte {
	if d.NewBody == nil && d.RepairedClaim() != "" {
		return d.Body
	}
	return d.NewBody
}

// RecordRepair notes in m's claim which body gets the next run (claim/C33). Call it before sending the message that
// Replay returned, and send that only if it succeeds. It does nothing for a plain replay.
func (m Message) RecordRepair(ctx context.Context, claims claim.Store, timeout time.Duration, toSend delivery.Dead) error {
	run, _ := strconv.Atoi(toSend.Text(delivery.PropertyRun))
	body := repairBody(toSend)
	if m.Claim == nil || run <= m.Claim.Run || body == nil {
		return nil
	}
	return (&claim.Manager{Store: claims, Timeout: timeout}).RecordRepair(ctx, m.ClaimID, run, body, m.Claim.SignalCount())
}

// requestsQueuedRun reports whether m is an operator's replay that was dead-lettered before its run could start, for
// example because no worker had the handler. The claim then still records the run as queued.
func (m Message) requestsQueuedRun() bool {
	return (m.Claim.QueuedRun() != nil || m.Claim.PendingRepair() != nil) && m.Run > m.Claim.Run
}

// Returned reports whether m is the message of the claim's queued run, which is therefore no longer queued. After
// several repairs, only the last one counts.
func (m Message) Returned() bool {
	switch {
	case !m.requestsQueuedRun():
		return false
	case m.Claim.PendingRepair() != nil:
		return !m.Claim.RepairExcludes(m.Body)
	}
	return m.Claim.QueuedRun().Reason == claim.WaitReplay || m.Claim.QueuedRepairHas(m.Body)
}

// RunQueued reports whether an operator has sent another message to start the task's next run. That message may have
// been lost since.
func (m Message) RunQueued() bool { return m.Claim.QueuedRun() != nil && !m.Returned() }

// returnedRepair reports whether m is a repair that was dead-lettered before a worker could check its new payload.
// Replaying m repeats the repair.
func (m Message) returnedRepair() bool {
	return m.Returned() && !m.NeverRan() && m.RepairedClaim() == m.Claim.ID
}

// ErrSuperseded rejects the plain replay of a dead letter for which Superseded returns true.
var ErrSuperseded = errors.New("an operator has since chosen a repair, which has not started: if that is neither queued nor dead-lettered, repair the task again with the payload that should run")

// Superseded reports whether an operator has chosen another payload than m's, in a repair that no worker has started.
// A worker would dead-letter a plain replay of m, even if the repair's message is lost.
func (m Message) Superseded() bool {
	if m.Claim.PendingRepair() != nil {
		return m.Claim.RepairExcludes(m.Body) && !m.NeverRan()
	}
	queued := m.Claim.QueuedRun() // release 0.4.0 records a repair only here
	return queued != nil && queued.Reason == claim.WaitRepair && !m.Returned() && !m.NeverRan() && m.Repairable() == nil
}
