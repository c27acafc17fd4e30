package catalog

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

const (
	expirySample = 50 // how many of the oldest tasks have their claims read
	expiryTTL    = 30 * time.Second
)

var expiryEffects = map[string]string{
	"keyWindow":  "the idempotency key of execution %q expires at %s: resume before then, or it fails with an unknown outcome",
	"messageTTL": "the message of execution %q may expire from %s: resume before then, or it is dead-lettered",
	"notAfter":   "execution %q reaches its notAfter at %s: resume before then, or it never runs",
}

func (cat *Catalog) expiriesOf(ctx context.Context, p typestate.Pause) ([]wire.Expiry, error) {
	return cat.expiries.get(p.Type+p.At.String(), expiryTTL, func() ([]wire.Expiry, error) { return cat.readExpiries(ctx, p.Type) })
}

// readExpiries returns when the oldest running tasks of a type reach their time limits. If one page of a query
// does not hold all of the type's running tasks, it also uses the in-memory index and a second query. If the
// index is then out of date, it returns an error along with the result.
func (cat *Catalog) readExpiries(ctx context.Context, taskType string) ([]wire.Expiry, error) {
	filter := execution.Filter{Statuses: []execution.Status{execution.Running}, Types: []string{taskType}}
	page, err := cat.older(ctx, filter, continuation{Below: nextSecond(time.Now())}, MaxListPage)
	if err != nil || len(page.Executions) == 0 {
		return nil, err
	}
	rows := page.Executions
	var indexErr error
	if page.Next != "" {
		var recent []execution.Summary
		var floor time.Time
		if recent, floor, indexErr = cat.recent(ctx, filter); indexErr == nil {
			// The in-memory index has only the tasks created since floor, so query for the older ones. The page above
			// is unordered, and may have none of them.
			page, indexErr = cat.older(ctx, filter, continuation{Below: floor}, MaxListPage)
			rows = append(rows, page.Executions...)
		}
		rows = append(rows, rowsOf(recent)...)
	}
	slices.SortFunc(rows, func(a, b tasks.ExecutionRow) int { return dueAt(a.Summary).Compare(dueAt(b.Summary)) })
	rows = slices.CompactFunc(rows, func(a, b tasks.ExecutionRow) bool { return a.ExecutionID == b.ExecutionID })
	limits := make([][]wire.Expiry, min(len(rows), expirySample))
	err = concurrency.ForEach(len(limits), readConcurrency, func(i int) error {
		c, err := cat.Orchestrator.ReadClaim(ctx, rows[i].ExecutionID)
		limits[i] = cat.limitsOf(rows[i].Summary, c)
		return err
	})
	all := slices.Concat(limits...)
	slices.SortStableFunc(all, func(a, b wire.Expiry) int { return a.At.Compare(b.At) })
	var earliest []wire.Expiry
	for _, e := range all {
		if !slices.ContainsFunc(earliest, func(other wire.Expiry) bool { return other.Limit == e.Limit }) {
			earliest = append(earliest, e)
		}
	}
	return earliest, cmp.Or(err, indexErr)
}

// limitsOf returns when a task reaches each of its time limits: notAfter, the message's TTL and the key window. c
// is its claim, or nil. A workflow's limits count from the end of its last wait.
func (cat *Catalog) limitsOf(s execution.Summary, c *claim.Claim) []wire.Expiry {
	notAfter := c.LastsUntil(dueAt(s).Add(execution.TaskLifetime))
	limits := []wire.Expiry{{Limit: "notAfter", At: notAfter, ExecutionID: s.ExecutionID}}
	if cat.MessageTTL > 0 {
		limits = append(limits, wire.Expiry{Limit: "messageTTL", At: notAfter.Add(cat.MessageTTL - execution.TaskLifetime), ExecutionID: s.ExecutionID})
	}
	if c != nil && !c.AtMostOnce() && !c.AtLeastOnce() && c.Effect() == journal.EffectUnknown && c.Pending.Accepted == nil {
		limits = append(limits, wire.Expiry{Limit: "keyWindow", At: c.KeyExpiresAt(), ExecutionID: c.ID})
	}
	return limits
}

// WatchPauses logs a warning every ReconcilePeriod for each time limit, such as notAfter, that a task of a paused
// type is about to reach. It runs until ctx is cancelled.
func (cat *Catalog) WatchPauses(ctx context.Context) error {
	for message.Pause(ctx, cat.Orchestrator.ReconcilePeriod) == nil {
		states, err := cat.readTypeStates(ctx)
		if err != nil {
			continue // not logged, because the relay and the reconciler already log a Cosmos DB outage
		}
		for _, p := range states.Pauses {
			for _, warning := range cat.pauseView(ctx, p, states).Warnings {
				cat.Orchestrator.Log.LogAttrs(ctx, slog.LevelWarn, "paused tasks are about to expire", slog.String("type", p.Type), slog.String("detail", warning))
			}
		}
	}
	return nil
}
