package cli

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/deadletter"
	"oneeffect/internal/message"
	"oneeffect/internal/process"
	"oneeffect/internal/standalone"
	"oneeffect/internal/telemetry"
)

// peekTimeout limits how long one command searches dead letters to refine its advice.
const peekTimeout = 10 * time.Second

// nextOfClaim returns the advice for a task of an existing queue. For a failed task, it also peeks at the dead
// letters, because the claim shows neither a corrected message from the producer nor a replay that is still queued.
func (a *app) nextOfClaim(ctx context.Context, s claimSource, stored claim.Stored, name string) []string {
	t, c, op := s.namedClaim(stored, name), &stored.Claim, s.operator
	_, localStore := process.OnLoopback(a.Endpoint)
	_, localBus := process.OnLoopback(a.BrokerHost())
	// Service Bus defaults to the local emulator, which does not have the dead letters of a remote deployment.
	wrongBus := localBus && !localStore
	if c.Status != claim.StatusFailed || op.Source.Entity() == "" || wrongBus || a.Output == command.JSON {
		return t.next()
	}
	unchecked := append(t.next(), "its dead letters could not be read; to check for a corrected message: "+listByKey(t.Key, s.flags))
	db, err := a.OpenStore()
	if err != nil {
		return unchecked
	}
	defer db.Close()
	bus, err := a.OpenBus(telemetry.Providers{})
	if err != nil {
		return unchecked
	}
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	defer func() { _ = bus.Close(ctx) }() // an error is harmless, because the client has only peeked
	op.Consumer, op.Bus, op.Claims, op.Timeout = cmp.Or(c.Origin, &claim.Origin{}).Consumer, bus, db.Claims(), a.StoreLimit

	// First search only for dead letters that reused the task's key with another payload. A search for all of the
	// task's dead letters costs more: it may scan every claim, to identify the messages that Service Bus itself
	// dead-lettered.
	held := adviceIfHeld(ctx, db, op.Source, c)
	found, err := deadLettersOf(ctx, op, c.ID, deadletter.Filter{Reason: message.IdempotencyKeyReused})
	if err == nil && (found.count > 0 || held != "") {
		found, err = deadLettersOf(ctx, op, c.ID, deadletter.Filter{})
	}
	switch {
	case err != nil:
		return unchecked
	case found.count == found.conflicts && held != "" && !c.Discarded():
		return []string{held}
	case found.conflicts == 0:
		return t.next()
	case found.lastFailure == "":
		return found.nextOfConflict(t)
	}
	t.sequence = found.lastFailure
	return append(append(found.nextOfConflict(t), "the rest applies to the payload that failed, in dead letter "+t.sequence), t.next()...)
}

// claimLetters summarises the dead letters of one claim.
type claimLetters struct {
	count       int
	lastFailure string             // the ID of the failed task's own dead letter, preferably of its last run; empty if there is none
	conflicts   int                // how many of the dead letters have the task's key, but another payload
	newest      deadletter.Message // the conflicting message that was sent last
}

func deadLettersOf(ctx context.Context, op *standalone.Operator, claimID string, filter deadletter.Filter) (found claimLetters, err error) {
	err = op.Each(ctx, standalone.Selection{IDs: []string{claimID}, Filter: filter}, func(m deadletter.Message) error {
		found.count++
		switch {
		case m.Reason == message.IdempotencyKeyReused:
			found.conflicts++
			if !m.OriginalEnqueuedAt.Before(found.newest.OriginalEnqueuedAt) {
				found.newest = m
			}
		case !m.NeverRan() && (found.lastFailure == "" || !m.OfAnotherRun()):
			found.lastFailure = m.ID
		}
		return nil
	})
	return found, err
}

// nextOfConflict returns the advice for a message that has the key of the failed task t, but another payload.
func (l claimLetters) nextOfConflict(t namedTask) (lines []string) {
	if l.conflicts > 1 {
		lines = append(lines, fmt.Sprintf("%d messages conflict with the task, and the newest follows; to see all: %s", l.conflicts, listByKey(t.Key, t.sourceFlags)))
	}
	t.sequence = l.newest.ID
	lines = append(lines, "a message with this key and another payload is dead-lettered; to read it: "+t.command("dead-letters show"))
	discard := t.command("dead-letters discard", reasonFlag)
	if err := l.newest.Repairable(); err != nil {
		return append(lines, fmt.Sprintf("it cannot replace the payload, because %v; when you no longer need it: %s", err, discard))
	}
	return append(lines,
		"if it corrects the task, run it instead: "+t.command("dead-letters replay", "--new-key", reasonFlag),
		"if it does not: "+discard)
}
