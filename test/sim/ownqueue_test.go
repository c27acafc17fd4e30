package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// This file has the downstream, the operator and the common check of the features "cron-schedule", "renamed-schedule" and "started-tasks".

// keyedLedger is a downstream that honours idempotency keys. It maps a task's key to the idempotency key of each of its effects.
type keyedLedger struct {
	mu      sync.Mutex
	effects map[string][]string
}

// applyEffect is a call of a process for a task. The idempotency key may be empty.
func (s *simulation) applyEffect(process, task, idempotencyKey string) error {
	if s.hub.Isolated(process) {
		return errors.New("no response")
	}
	s.note("a downstream is called", task, process, 0)
	l := stateOf[keyedLedger](s)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.effects == nil {
		l.effects = map[string][]string{}
	}
	if idempotencyKey == "" || !slices.Contains(l.effects[task], idempotencyKey) {
		l.effects[task] = append(l.effects[task], idempotencyKey)
	}
	return nil
}

func (s *simulation) effectCount(task string) int {
	l := stateOf[keyedLedger](s)
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.effects[task])
}

// claimsByKey returns the versions of some consumers' claims, by the task's key.
func (s *simulation) claimsByKey(consumers ...string) map[string][]claimVersion {
	s.h.mu.Lock()
	defer s.h.mu.Unlock()
	claims := map[string][]claimVersion{}
	for _, c := range s.h.commits {
		for _, v := range c.versions {
			if d := v.doc; d != nil && d.Origin != nil && slices.Contains(consumers, d.Origin.Consumer) {
				claims[d.Origin.Key] = append(claims[d.Origin.Key], claimVersion{c, d})
			}
		}
	}
	return claims
}

func (v claimVersion) ended() bool { return v.Status != "IN_PROGRESS" }

// checkOneEffect checks that a key has one claim and at most one effect, which a completed task has had.
func (s *simulation) checkOneEffect(key string, versions []claimVersion) {
	last, effects := versions[len(versions)-1], s.effectCount(key)
	s.expect(checkOnce, !slices.ContainsFunc(versions, func(v claimVersion) bool { return v.ID != last.ID }), "%s has two claims", key)
	s.expect(checkOnce, effects == 1 || effects == 0 && last.Status != "COMPLETED", "%s is %s with %d effects", key, last.Status, effects)
}

// attendGivenUp continues the unfinished tasks whose messages Service Bus has dead-lettered. It cancels those that are
// not safe to replay, and leaves failed tasks alone. After an error, its next call tries again.
func (s *simulation) attendGivenUp(queues ...string) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	for _, queue := range queues {
		op := s.queueOperator(decoder.Source{Queue: queue})
		letters, _ := firstLetters(ctx, op, deadletter.Filter{}, 100)
		for _, l := range letters {
			unfinished := l.Claim != nil && l.Claim.Status == claim.StatusInProgress
			switch {
			case l.Claim == nil, unfinished && l.Verdict == deadletter.Safe:
				done, err := op.Replay(ctx, tasks.Action{Selection: tasks.Selection{IDs: []string{l.ID}}}, deadletter.ReplayOptions{Reason: "advised", ReplayDelay: s.pace.replaySettle})
				s.note("a given-up message is replayed", l.ClaimID, fmt.Sprint(undone(done, err)), 0)
			case unfinished && l.Claim.InDoubt():
				_, err := op.Cancel(ctx, tasks.Ref{ID: l.Claim.ID}, tasks.CancelRequest{Reason: "given up"})
				s.note("a given-up task is cancelled", l.ClaimID, fmt.Sprint(err), 0)
			}
		}
	}
}
