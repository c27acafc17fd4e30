package sim

import (
	"context"
	"fmt"
	"time"

	"oneeffect/internal/tasks/deadletter"
)

// Careless operator actions, which ignore a dead letter's age and whether its replay is safe. Both leave the message
// in the dead-letter queue.
const (
	replaysBlindly = "a dead letter is replayed or repaired at random"
	resubmitsCopy  = "another tool resubmits a dead letter"
)

const meddling = "meddling"

type meddler struct {
	*choice
	edited []string // the tasks for which a message with an edited payload may have been sent
}

func init() {
	register(feature{
		name: meddling, chance: 0.22, requires: []string{existingQueue}, causes: tasksFail, stage: stageScripts, counts: []string{replaysBlindly, resubmitsCopy},
		generate: func(c *choice) { c.misbehave([]behaviour{forbids}, 0, 1, 2) },
		start:    func(s *simulation) { stateOf[meddler](s).choice = &choice{Rand: stream(s.plan.Seed, "meddler")} },
		round: func(s *simulation) bool {
			if s.ctx.Err() == nil && !s.operator.resolving() {
				s.meddle(stateOf[meddler](s).choice)
			}
			return false
		},
	})
}

// meddle replays, repairs or resubmits up to four random dead letters.
func (s *simulation) meddle(c *choice) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	console := queueConsole{s}
	letters, _ := console.list(ctx, "") // after an error, the next call tries again
	for range min(len(letters), 4) {
		l := oneOf(c, letters...).Message
		task := s.plan.Specs[l.CorrelationID]
		if task == nil || task.Fixed {
			continue
		}
		body := oneOf(c, nil, edited(l))
		// Do not edit a workflow's payload, because its checks assume the original. Do not edit if the queue may lose its
		// messages either, because the producer can resend only the original. Leave the payload of a task that the
		// operator repairs to the operator.
		repaired := s.plan.repairsOnQueue(task.ID)
		if task.Program != nil || repaired || s.plan.has(failover) || s.plan.has(recreatedQueue) {
			body = nil
		}
		if m := stateOf[meddler](s); body != nil {
			m.edited = append(m.edited, task.ID)
		}
		// Tell the simulated operator of this replay, so that it applies no step by hand while the replay may still
		// run.
		s.operator.replayed[task.ID] = time.Now()
		s.actedOn(meddling, task.ID)
		o := deadletter.ReplayOptions{NewKey: body == nil && c.oneIn(2) && !repaired, Body: body}
		if m, err := l.Replay(o); err == nil && s.takesReplays() && !c.oneIn(3) {
			s.note(replaysBlindly, task.ID, fmt.Sprintf("dead letter %d, new key %t, edited %t", l.Sequence, o.NewKey, body != nil), 0)
			if (!l.Repairs(o) || l.For(o).FailAbandoned(ctx, s.db.Claims(), storeTimeout, "operator") == nil) && console.sendRun(ctx, l, m) == nil {
				s.count(replaysBlindly)
			}
			continue
		}
		s.note(resubmitsCopy, task.ID, fmt.Sprintf("dead letter %d, edited %t", l.Sequence, body != nil), 0)
		m := portalCopy(l, l.Body)
		if m.CorrelationID = &task.ID; body != nil {
			m.Body = body
		}
		if s.produce(ctx, s.plan.sourceName(), m) == nil {
			s.count(resubmitsCopy)
		}
	}
}
