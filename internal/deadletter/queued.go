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
	if m.Claim == nil || run <= m.Claim.Run {
		return nil
	}
	reason := claim.WaitReplay
	if sent.Text(delivery.PropertyRepair) != "" {
		reason = claim.WaitRepair
	}
	manager := &claim.Manager{Store: claims, Timeout: timeout}
	return manager.RecordQueuedRun(ctx, m.ClaimID, run, reason)
}

// Returned reports whether m is an operator's replay that was dead-lettered before its run could start, for example
// because no worker had the handler. The claim then still records the run as queued.
func (m Message) Returned() bool { return m.Claim.QueuedRun() != nil && m.Run > m.Claim.Run }

// RunQueued reports whether another message, which an operator has sent, is about to start the task's next run.
func (m Message) RunQueued() bool { return m.Claim.QueuedRun() != nil && !m.Returned() && !m.RunLost }

// Competes reports whether a replay of m may have another payload than the task's queued run. Only the message that
// reaches a worker first would run.
func (m Message) Competes(o ReplayOptions) bool {
	return m.RunQueued() && (m.Repairs(o) || m.Claim.QueuedRun().Reason == claim.WaitRepair)
}
