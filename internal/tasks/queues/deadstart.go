package queues

import (
	"context"
	"fmt"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

const (
	deadStartAge     = 5 * time.Second // a younger start costs no peek, so that a client can poll for its result
	deadStartTimeout = 5 * time.Second
)

// NoteDeadStarts corrects, in memory, the waiting reason of each queued start whose message is a dead letter. Its claim
// cannot show that, because no worker has acquired it. If the dead letters cannot be read, NoteDeadStarts warns.
func (o *Source) NoteDeadStarts(ctx context.Context, claims ...*claim.Stored) {
	queued := map[string]*claim.Claim{}
	for _, s := range claims {
		if w := s.Claim.WaitingFor(); w != nil && w.Reason == claim.WaitQueued && tasks.WasStarted(&s.Claim) && s.Age >= deadStartAge {
			queued[s.Claim.ID] = &s.Claim
		}
	}
	if len(queued) == 0 || o.Bus == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, deadStartTimeout)
	defer cancel()
	r, err := o.read(ctx, tasks.Selection{})
	if r.glance = true; err == nil {
		err = r.eachExcept(ctx, func(d delivery.Dead) bool { return queued[namedClaim(d)] == nil }, func(m deadletter.Message) error {
			if c := queued[m.ClaimID]; c != nil && m.Claim != nil && !m.NeverRan() && m.CarriesTask() {
				cause := strings.TrimSuffix(deadletter.ReasonOf(m.Dead)+": "+m.Description, ": ")
				c.Waiting = &claim.Waiting{Reason: tasks.WaitDeadLettered, Description: fmt.Sprintf("its message is dead letter %s (%s)", m.ID, cause), Fence: c.Fence}
			}
			return nil
		})
	}
	if err != nil {
		o.warn("a task that is shown as queued may have a dead letter: %v", err)
	}
}

// Recent implements RecentStore, and applies NoteDeadStarts to the claims.
func (o *Source) Recent(ctx context.Context, f claim.Filter, limit int) (claim.Candidates, error) {
	found, err := o.Records.Recent(ctx, f, limit)
	claims := make([]*claim.Stored, len(found.Claims))
	for i := range claims {
		claims[i] = &found.Claims[i]
	}
	o.NoteDeadStarts(ctx, claims...)
	return found, err
}
