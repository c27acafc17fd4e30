package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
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
	unchecked := slices.Insert(t.next(), 0, "its dead letters could not be read; first check them for a corrected message: "+listByKey(t.Key, s.flags))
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
	if err == nil && (len(found.conflicts) > 0 || held != "") {
		found, err = deadLettersOf(ctx, op, c.ID, deadletter.Filter{})
	}
	switch {
	case err != nil:
		return unchecked
	case held != "" && len(found.own) == 0 && !c.Discarded():
		return []string{held}
	case held != "":
		return slices.Insert(found.next(t), 0, replayMayBeHeld)
	}
	return found.next(t)
}

// replayMayBeHeld is needed because a task can have several dead letters. After one is replayed, the others remain,
// and the claim stays FAILED until a worker starts the replay.
const replayMayBeHeld = "a pause or outage holds back this type, so an earlier replay or correction may still be queued: if so, do nothing more until the type runs again"

// claimLetters summarises the dead letters of one claim.
type claimLetters struct {
	own       []string           // the IDs of the failed task's dead letters
	lastRun   []string           // the IDs in own that belong to the task's last run
	conflicts []string           // the IDs of the messages that have the task's key, but another payload
	newest    deadletter.Message // the message in conflicts that was sent last
}

func deadLettersOf(ctx context.Context, op *standalone.Operator, claimID string, filter deadletter.Filter) (found claimLetters, err error) {
	err = op.Each(ctx, standalone.Selection{IDs: []string{claimID}, Filter: filter}, func(m deadletter.Message) error {
		if m.Reason == message.IdempotencyKeyReused {
			found.conflicts = append(found.conflicts, m.ID)
			if !m.OriginalEnqueuedAt.Before(found.newest.OriginalEnqueuedAt) {
				found.newest = m
			}
			return nil
		}
		found.own = append(found.own, m.ID)
		if !m.NeverRan() && !m.OfAnotherRun() {
			found.lastRun = append(found.lastRun, m.ID)
		}
		return nil
	})
	return found, err
}

// next returns the advice for the failed task t. If a message has t's key but another payload, the advice on that
// message comes first.
func (l claimLetters) next(t namedTask) (lines []string) {
	if len(l.conflicts) == 0 {
		return t.next()
	}
	if len(l.conflicts) > 1 {
		lines = append(lines, fmt.Sprintf("%d messages conflict with the task, and the newest follows; to see all: %s", len(l.conflicts), listByKey(t.Key, t.sourceFlags)))
	}
	newest := []string{l.newest.ID}
	lines = append(lines, fmt.Sprintf("a message with this key and another payload was sent at %s; read whether it is a correction or outdated: %s",
		formatTime(l.newest.OriginalEnqueuedAt), t.commandByID(newest, "dead-letters show")))
	discard := t.commandByID(newest, "dead-letters discard", reasonFlag)
	if err := cmp.Or(l.newest.Repairable(), t.Offers.CannotSend); err != nil {
		lines = append(lines, fmt.Sprintf("it cannot replace the payload, because %v; when you no longer need it: %s", err, discard))
	} else {
		lines = append(lines, "if it corrects the task, run it instead: "+t.commandByID(newest, "dead-letters replay", "--new-key", reasonFlag))
		if others := slices.DeleteFunc(slices.Concat(l.own, l.conflicts), func(id string) bool { return id == l.newest.ID }); len(others) > 0 {
			lines = append(lines, "and then remove the payloads that it replaces: "+t.commandByID(others, "dead-letters discard", reasonFlag))
		}
		lines = append(lines, "if it does not correct the task: "+discard)
	}
	if len(l.lastRun) == 0 {
		return lines
	}
	t.letters = l.lastRun
	return slices.Concat(lines, []string{"the rest applies only if you keep the payload that failed"}, t.next())
}

// commandByID returns the taskctl command line that applies a subcommand to the dead letters with the given IDs.
func (t namedTask) commandByID(ids []string, subcommand string, flags ...string) string {
	return commandLine(subcommand, nil, append([]string{"--sequence " + strings.Join(ids, ","), t.sourceFlags}, flags...)...)
}
