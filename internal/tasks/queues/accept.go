package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// AcceptRequest is an operator's statement that a change of the consumer's identity is intended.
type AcceptRequest struct {
	Format, Key, TypeFrom *string  // the worker's new flags; nil: as recorded
	Handlers              []string // those that get the flags; empty: all
	SameKeys              bool     // every earlier message keeps its id under the new flags

	Namespace string // if set, this namespace gets the same producer's messages as the recorded ones
	Moved     bool   // the caller's account is a complete copy of the recorded one
	Restored  bool   // the caller's account is a restore to an earlier time

	Reason string
	DryRun bool
}

// Accepted is the result of Accept.
type Accepted struct {
	DryRun   bool     `json:"dryRun"`
	Consumer string   `json:"consumer"`
	Changes  []string `json:"changes"` // empty after a repeat
	NewIDs   bool     `json:"newIds"`  // a resend of an earlier message may run again

	Restored *Restoration `json:"restored,omitzero"`
}

var errDryRun = errors.New("dry run")

// Accept changes the consumer's identity, so that workers with the new settings start (registry/I2). It can be repeated.
func (o *Source) Accept(ctx context.Context, r AcceptRequest) (done Accepted, _ error) {
	if err := tasks.CheckReason(r.Reason, !r.DryRun); err != nil {
		return done, err
	}
	err := o.Records.UpdateIdentity(ctx, o.From.Entity(), o.ConsumerName(), func(id *registry.Identity, fleet registry.Fleet) error {
		done = Accepted{DryRun: r.DryRun, Consumer: id.Consumer}
		if id.Adopt(fleet); len(id.Handlers) == 0 {
			return tasks.NotFound.Errorf("no worker of consumer %q has run, so there is no change to accept: check the source, --consumer and the database", id.Consumer)
		}
		if err := o.acceptReading(ctx, id, fleet, r, &done); err != nil {
			return err
		}
		if id.OtherNamespace(r.Namespace) {
			id.AddNamespace(r.Namespace)
			done.Changes = append(done.Changes, "the namespaces "+strings.Join(id.Namespaces, " and ")+" share their keys")
		}
		if r.Restored {
			if err := o.restore(ctx, id, fleet, r, &done); err != nil {
				return err
			}
		}
		if account := o.Records.Account(); r.Moved && id.Account != account {
			id.Account, done.Changes = account, append(done.Changes, "the account is "+account)
		}
		if r.DryRun {
			return errDryRun
		} else if len(done.Changes) > 0 {
			id.Accepted = registry.Acceptance{By: o.Actor, Reason: message.Line(r.Reason)}
		}
		return nil
	})
	if errors.Is(err, errDryRun) {
		return done, nil
	} else if err == nil {
		o.logAction(ctx, "accept", "", "", "", len(done.Changes), r.Reason)
	}
	return done, err
}

// acceptReading applies the request's -format, -key and -type-from.
func (o *Source) acceptReading(ctx context.Context, id *registry.Identity, fleet registry.Fleet, r AcceptRequest, done *Accepted) error {
	if cmp.Or(r.Format, r.Key, r.TypeFrom) == nil {
		return nil
	}
	handlers, next, err := r.reading(id)
	if err != nil {
		return err
	}
	changed := id.Differing(handlers, next)
	for _, name := range changed {
		if removesTypeFrom(id.Handlers[name], next) {
			return tasks.Refused.Errorf("-type-from cannot be removed from handler %q, because its tasks would run again under other ids: keep -type-from %s", name, registry.Quote(id.Handlers[name].Newest().TypeFrom))
		}
		if r.SameKeys && changesPayloads(id.Handlers[name].Newest(), next) {
			return tasks.Refused.Errorf("a change to or from -format raw changes every payload, so the open tasks of handler %q could not continue: omit --same-keys", name)
		}
		done.Changes = append(done.Changes, fmt.Sprintf("handler %q runs with %s", name, next.Against(id.Handlers[name].Newest())))
	}
	if len(changed) == 0 {
		return nil
	}
	if id.Marked = nil; r.SameKeys {
		id.Allow(changed, next)
		return nil
	}
	for _, w := range fleet.OfConsumer(id.Consumer).Registrations {
		if w.Live(fleet.Now) && w.Reading() != next && slices.ContainsFunc(w.Types, func(name string) bool { return slices.Contains(changed, name) }) {
			return tasks.Later.Errorf("worker %s runs with %s, so one message could run under both ids: stop the workers, wait for taskctl workers wait, and repeat the command", w.Workers[0].ID, w.Reading().Against(next))
		}
	}
	id.Replace(changed, next)
	done.NewIDs = true
	return o.eachOpen(ctx, changed, func(s claim.Stored) error {
		if c := &s.Claim; c.Discarded() && c.Effect() == journal.EffectNone {
			return nil
		}
		return tasks.Later.Errorf("task %q is %s, and its message would start it again under another id: stop the producer, and finish or cancel it and the others that taskctl list %s --status RUNNING,FAILED shows",
			s.Claim.Origin.Key, s.Claim.Status.Name(), o.From.Flags())
	})
}

// reading returns the handlers that the request is about, and their new flags.
func (r AcceptRequest) reading(id *registry.Identity) (handlers []string, next registry.Reading, _ error) {
	if handlers = r.Handlers; len(handlers) == 0 {
		handlers = id.HandlerNames()
	}
	for _, name := range handlers {
		switch recorded, known := id.Handlers[name]; {
		case !known:
			return nil, next, tasks.NotFound.Errorf("consumer %q has no handler %q: pass some of %q as --type", id.Consumer, name, id.HandlerNames())
		case len(r.Handlers) == 0 && recorded.Newest() != id.Handlers[handlers[0]].Newest():
			return nil, next, tasks.Ambiguous.Errorf("handlers %q and %q run with different flags: name those that change with --type, as the worker's error does", handlers[0], name)
		}
	}
	old := id.Handlers[handlers[0]].Newest()
	next = registry.Setup{Format: *cmp.Or(r.Format, &old.Format), Key: *cmp.Or(r.Key, &old.Key), TypeFrom: *cmp.Or(r.TypeFrom, &old.TypeFrom)}.Reading()
	options := decoder.Options{Format: next.Format, Key: next.Key, TypeFrom: next.TypeFrom, Type: handlers[0]} // -type is no part of the identity
	if next.Key == registry.KeyFunc {
		options.Key = ".messageId" // a stand-in for the Go function
	}
	_, err := decoder.NewConsumer(options, handlers)
	return handlers, next, tasks.Invalid.Of(err)
}

// eachOpen visits the running and failed tasks of the handlers, or of all handlers if none is named.
func (o *Source) eachOpen(ctx context.Context, handlers []string, visit func(claim.Stored) error) error {
	open := tasks.Filter{Statuses: []claim.Status{claim.StatusInProgress, claim.StatusFailed}, Types: handlers}
	return EachClaim(ctx, o.Records, o.ConsumerName(), open, func(s claim.Stored) error {
		if s.Claim.AwaitsMessage() {
			return nil
		}
		return visit(s)
	})
}
