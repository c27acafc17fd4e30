package claim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/message"
)

// Queue returns the claim that records that a task's message has been sent (C42). It writes nothing if the task has a
// claim already, unless that only holds signals, or has not started and lacks the task's exclusive key (exclusive/O4).
func Queue(current *Claim, task Identity) (next Claim, write bool) {
	if current != nil && (!current.AwaitsMessage() || current.MovingTo != "") {
		next = *current
		if write = task.ExclusiveKey != "" && next.Exclusion.Key == "" && next.Unstarted() && next.Fingerprint == task.Fingerprint; write {
			next.Exclusion.Key = task.ExclusiveKey
		}
		return next, write
	}
	next = Claim{
		ID: task.ID, TaskType: task.TaskType, Fingerprint: task.Fingerprint, Digits: task.Digits, Origin: task.Origin,
		// The fence stays 0, because no worker has held the claim. The claim lasts as long as its message may run.
		Status: StatusInProgress, Run: 1, Released: true, TTL: seconds(message.TaskLifetime), Version: 1,
		Waiting: &Waiting{Reason: WaitQueued, Description: "its message was sent, and no worker has started it"}, Exclusion: Exclusion{Key: task.ExclusiveKey},
	}
	task.Labelling.AddTo(&next)
	if current != nil {
		next.Signals = current.Signals
	}
	return next, true
}

// Queue applies the function Queue to the stored claim, and returns that. A new task costs one write.
func (m *Manager) Queue(ctx context.Context, task Identity) (Claim, error) {
	record := m.Store.Record(task.ID)
	stored, _ := Queue(nil, task)
	_, err := m.write(ctx, record, nil, &stored)
	if errors.Is(err, message.ErrExists) {
		stored, err = m.updateRecord(ctx, record, func(current *Claim, _ time.Duration, _ string) (Claim, bool, error) {
			next, write := Queue(current, task)
			return next, write, nil
		})
	}
	if err != nil {
		return Claim{}, fmt.Errorf("create claim %s: %w", task.ID, err)
	}
	return stored, nil
}
