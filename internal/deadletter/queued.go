package deadletter

import (
	"context"
	"strconv"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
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
	reason := claim.WaitReplay
	if sent.Text(delivery.PropertyRepair) != "" {
		reason = claim.WaitRepair
	}
	return manager.RecordQueuedRun(ctx, m.ClaimID, run, reason)
}

// Returned reports whether m is an operator's replay that was dead-lettered before its run could start, for example
// because no worker had the handler. The claim then still records the run as queued.
func (m Message) Returned() bool { return m.Claim.QueuedRun() != nil && m.Run > m.Claim.Run }

// RunQueued reports whether another message, which an operator has sent, is about to start the task's next run.
func (m Message) RunQueued() bool { return m.Claim.QueuedRun() != nil && !m.Returned() && !m.RunLost }

// returnedRepair reports whether m is a repair that was dead-lettered before a worker could check its new payload.
// Replaying m repeats the repair.
func (m Message) returnedRepair() bool {
	return m.Returned() && !m.NeverRan() && m.RepairedClaim() == m.Claim.ID
}

// Competes reports whether a replay of m may run another payload than the one that an operator has already sent.
func (m Message) Competes(o ReplayOptions) bool {
	if m.Repairs(o) {
		return m.RunQueued()
	}
	// Even if a repair's message is lost, the operator has decided against the payload that failed.
	queued := m.Claim.QueuedRun()
	return queued != nil && queued.Reason == claim.WaitRepair && !m.Returned()
}
