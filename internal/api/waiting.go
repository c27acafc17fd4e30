package api

import (
	"context"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/execution"
)

// Waiting explains why no worker is running a RUNNING task.
type Waiting struct {
	Reason      string    `json:"reason"` // a constant below, or one of claim.Wait…
	Description string    `json:"description,omitzero"`
	Until       time.Time `json:"until,omitzero"` // the next attempt, if known
}

// The reasons for waiting that a claim does not record.
const (
	WaitScheduled   = "scheduled"
	WaitQueued      = "queued"
	WaitPaused      = "paused"
	WaitBreakerOpen = "breaker-open"
)

func scheduledFor(runAt time.Time) *Waiting { return &Waiting{Reason: WaitScheduled, Until: runAt} }

// waitingFor returns why a running execution waits, or nil if a worker has its task.
func (srv *Server) waitingFor(ctx context.Context, e execution.Summary, stored *claim.Stored, now time.Time) *Waiting {
	waiting := &Waiting{Reason: WaitQueued, Description: "no worker has started the task yet"}
	if stored == nil {
		if e.RunAt.After(now) {
			return scheduledFor(e.RunAt)
		}
	} else if c := &stored.Claim; c.Run >= e.Run {
		switch recorded := c.WaitingFor(); {
		case recorded != nil:
			waiting = &Waiting{Reason: recorded.Reason, Description: recorded.Description, Until: c.NotBefore}
		case c.Status == claim.StatusInProgress && stored.Age > time.Duration(c.LeaseSeconds)*time.Second:
			waiting.Description = "the worker's lease has expired, and no other worker has taken over yet"
		default:
			return nil
		}
	}
	return srv.blockedByType(ctx, e.Type, waiting)
}
