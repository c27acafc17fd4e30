package harness

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
)

// standaloneRows repeats the worker's crash points on an existing queue, where no events are published. It omits
// lease renewal, which works the same there. It tests SIGSTOP only at the downstream call, because each such case
// waits in real time for a lock to expire.
func standaloneRows() (rows []crossing) {
	for _, c := range slices.Concat(takingRows, callingRows, endingRows, specialRows) {
		p := c.point
		if p.at.Entity == message.TaskEvents || p.twice || p.call != "" {
			continue
		}
		c.point.standalone, c.how = true, strings.TrimPrefix(c.how+", standalone", ", ")
		c.keyed, c.keyless = maps.Clone(c.keyed), maps.Clone(c.keyless)
		if p.at.Service != calls.Service {
			delete(c.keyed, sigstop)
			delete(c.keyless, sigstop)
		}
		rows = append(rows, c)
	}
	return rows
}

// sendPlain sends the test case's payload without an envelope.
func (s *stage) sendPlain(ctx context.Context) error {
	queue, err := s.bus.Sender(message.Tasks)
	if err != nil {
		return err
	}
	return queue.Send(ctx, message.Message{ID: s.id, Subject: s.taskType(), Body: []byte(`{"name":"Ada Lovelace"}`)})
}

// standaloneOutcome returns the outcome of a task on an existing queue. There is no execution, so it counts the
// writes that complete or fail the claim.
func (s *stage) standaloneOutcome(ctx context.Context) (outcome, error) {
	stored, err := s.store.Claims().Record(decoder.ClaimID(message.Tasks, s.taskType(), s.id)).Read(ctx)
	if err != nil {
		return outcome{}, err
	}
	s.claim = stored.Claim
	written := func(status claim.Status) int {
		return s.events.count(func(e event) bool {
			return e.Entity == "claims" && e.Operation == "replace" && e.Status == http.StatusOK && e.BodyStatus == string(status)
		})
	}
	effects, err := s.effects(ctx)
	return outcome{
		Effects: effects, Status: string(s.claim.Status), Runs: s.claim.Run,
		Completions: written(claim.StatusCompleted), Failures: written(claim.StatusFailed), DeadLetters: buried(s.events.seen, message.Tasks),
	}, err
}
