package queues

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/schedule"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// Identities stores what each consumer's ids and claims depend on.
type Identities interface {
	// Account returns the host of the Cosmos DB account that the caller uses.
	Account() string
	// Connections returns the endpoint of that account, and the caller's Service Bus namespace.
	Connections() (endpoint, namespace string)
	// Identity reads a consumer's identity. Only its Consumer is set if none is stored.
	Identity(ctx context.Context, consumer string) (registry.Identity, error)
	// Identities returns those of all consumers.
	Identities(ctx context.Context) ([]registry.Identity, error)
	// UpdateIdentity stores the result of change, unless that returns an error. It may call change several times.
	UpdateIdentity(ctx context.Context, source, consumer string, change func(*registry.Identity, registry.Fleet) error) error
	// LacksClaims reports whether a consumer certainly has no claim.
	LacksClaims(ctx context.Context, consumer string) (bool, error)
}

// ErrIdentity is wrapped by the error of a process that could repeat or lose an effect of the consumer's earlier workers.
var ErrIdentity = errors.New("it differs from the consumer's earlier workers")

const drainOld = "  After a move, keep a worker on the old source until that has no active or scheduled message, or the tasks that wait there never finish"

// Deployment is a process that is about to receive or start the consumer's tasks.
type Deployment struct {
	registry.Setup
	Endpoint string // of Cosmos DB
	// InProcess reports whether a worker of the same process has another consumer. It may wait for that worker to start.
	InProcess func(ctx context.Context, consumer string) bool
}

// Join records a worker in its consumer's identity, or returns ErrIdentity with the ways to end that (registry/I1).
// since is when the consumer's workers began to receive from the source, or zero.
func (o *Source) Join(ctx context.Context, d Deployment) (since time.Time, err error) {
	err = o.Records.UpdateIdentity(ctx, o.From.Entity(), o.ConsumerName(), func(id *registry.Identity, fleet registry.Fleet) error {
		if id.Adopt(fleet); o.Consumer == "" {
			if err := o.checkDefault(ctx, d, id, fleet); err != nil {
				return err
			}
		}
		if err := o.changeFreely(ctx, id, fleet, d.Types, d.Reading()); err != nil {
			return err
		}
		differences := o.differences(id, fleet, d)
		if id.Marked != nil && !d.Reading().Finds(*id.Marked) {
			differences = append(differences, fmt.Sprintf("taskctl mark-done ran with %s, not %s, so marked messages could run again. Give the worker the flags of mark-done. "+
				"If those were wrong, the marks are too: run taskctl peek with the worker's flags, and mark every key again under the type and spelling that it shows, passing '' for a flag or type that is absent",
				id.Marked.Against(d.Reading()), d.Reading().Against(*id.Marked)))
		}
		id.Join(d.Setup, o.Records.Account())
		since = id.Receive(d.Setup, fleet)
		return differs(differences)
	})
	if errors.Is(err, ErrIdentity) {
		cause := strings.TrimPrefix(err.Error(), ErrIdentity.Error()+":\n")
		// The worker's log has the cause too, so an error changes nothing.
		_ = o.Records.UpdateIdentity(ctx, o.From.Entity(), o.ConsumerName(), func(id *registry.Identity, fleet registry.Fleet) error {
			id.Refused = registry.Refusal{At: fleet.Now, Source: o.Name(), Namespace: d.Namespace, Cause: message.Clip(cause, maxRefusal)}
			return nil
		})
	}
	return since, err
}

// maxRefusal limits the stored cause of a refusal, in bytes.
const maxRefusal = 4 << 10

// CheckCaller returns ErrIdentity if a setting of a process that only starts tasks differs. Empty settings are not compared.
// recorded reports whether the consumer has an identity.
func (o *Source) CheckCaller(ctx context.Context, d Deployment) (recorded bool, _ error) {
	id, err := o.Records.Identity(ctx, o.ConsumerName())
	if err != nil {
		return false, err
	}
	set := d.Reading()
	d.Types = slices.DeleteFunc(slices.Clone(d.Types), func(name string) bool {
		return slices.ContainsFunc(id.Handlers[name].Allowed, func(r registry.Reading) bool { return overlay(r, set) == r })
	})
	if len(d.Types) > 0 {
		r := overlay(id.Handlers[d.Types[0]].Newest(), set)
		d.Format, d.Key, d.TypeFrom = r.Format, r.Key, r.TypeFrom
	}
	return id.Account != "", differs(o.differences(&id, o.Fleet, d))
}

// overlay returns r with the fields that are not empty in set.
func overlay(r, set registry.Reading) registry.Reading {
	return registry.Reading{Format: cmp.Or(set.Format, r.Format), Key: cmp.Or(set.Key, r.Key), TypeFrom: cmp.Or(set.TypeFrom, r.TypeFrom)}
}

func differs(differences []string) error {
	if len(differences) == 0 {
		return nil
	}
	return fmt.Errorf("%w:\n%s", ErrIdentity, strings.Join(differences, "\n"))
}

// sourceFlags returns the flags that name the source in a command without --retry-queue.
func (o *Source) sourceFlags() string {
	from := o.From
	from.RetryQueue = ""
	return from.Flags()
}

// acceptCommand returns the taskctl accept for the source's consumer.
func (o *Source) acceptCommand(fleet registry.Fleet, flags ...string) string {
	words := []string{"taskctl accept", o.sourceFlags()}
	if o.ConsumerName() != o.From.Consumer() || slices.ContainsFunc(fleet.Everywhere().Of(o.From.Entity()), func(r registry.Registration) bool { return r.Consumer != o.ConsumerName() }) {
		words = append(words, "--consumer", registry.Quote(o.ConsumerName()))
	}
	return strings.Join(slices.Concat(words, flags, []string{"--reason TEXT"}), " ")
}

// differences describes how d differs from the identity, and what ends each difference.
func (o *Source) differences(id *registry.Identity, fleet registry.Fleet, d Deployment) (all []string) {
	if account := o.Records.Account(); id.OtherAccount(account) {
		endpoint := "--cosmos-endpoint " + d.Endpoint
		all = append(all, fmt.Sprintf("the claims of consumer %q were written in the Cosmos DB account %s, not %s, so they may lack effects that have happened since.\n"+
			"  After a restore, run: %s\n  For a complete copy that was made while no worker ran, run: %s",
			id.Consumer, id.Account, account, o.acceptCommand(fleet, endpoint, "--restored"), o.acceptCommand(fleet, endpoint, "--moved")))
	}
	if id.OtherNamespace(d.Namespace) {
		all = append(all, o.otherNamespace(id, fleet, d.Namespace))
	}
	if handlers := id.Differing(d.Types, d.Reading()); len(handlers) > 0 {
		all = append(all, o.otherReading(id, fleet, handlers, d.Reading()))
	}
	return all
}

// otherNamespace describes the difference of a namespace that the identity lacks. If workers of release 0.8.0 have run there,
// the consumer has their keys, which a new one must get first. Their claims can outlast their registrations.
func (o *Source) otherNamespace(id *registry.Identity, fleet registry.Fleet, own string) string {
	separate := "if the one in " + own + " has never run under this consumer, give it a -consumer (Config.Consumer) of its own. If it has, however long ago, "
	if slices.Contains(fleet.Namespaces(id.Consumer), own) {
		separate = "both have run under this consumer, and "
	}
	separate += registry.SeparationSteps(o.sourceFlags()) + "."
	return fmt.Sprintf("consumer %q receives from the Service Bus namespace %s, not %s, so each would drop the other's keys as duplicates.\n"+
		"  If they are separate deployments, such as staging and production: %s\n"+
		"  Only if both get the same producer's messages, connect taskctl to %[3]s and run: %[5]s\n"+drainOld,
		id.Consumer, strings.Join(id.Namespaces, " and "), own, separate, o.acceptCommand(fleet, "--same-namespace"))
}

// otherReading describes the difference of handlers that may not run with the flags "own".
func (o *Source) otherReading(id *registry.Identity, fleet registry.Fleet, handlers []string, own registry.Reading) string {
	recorded := id.Handlers[handlers[0]]
	running := recorded.Newest()
	for _, r := range slices.Backward(fleet.OfConsumer(id.Consumer).Registrations) { // a rollback may have returned to an older value
		if slices.Contains(r.Types, handlers[0]) && slices.Contains(recorded.Allowed, r.Reading()) {
			running = r.Reading()
		}
	}
	want := running.Against(own)
	text := fmt.Sprintf("handler %q runs with %s, not %s, so a resend of an earlier message could get another id, and repeat its effect.\n", handlers[0], want, own.Against(running))
	if removesTypeFrom(recorded, own) {
		return text + "  Roll forward: deploy with " + want + ", because -type-from cannot be removed"
	}
	flags := own.Flags()
	if len(handlers) < len(id.Handlers) {
		flags += " --type " + registry.Quote(strings.Join(handlers, ","))
	}
	if slices.Contains(recorded.Replaced, own) {
		text += "  These values were replaced, and tasks may have run under the new ones. Roll forward: deploy with " + want + "\n"
	} else if text += "  To undo the change, deploy with " + want + "\n"; !changesPayloads(running, own) {
		kept := "its id"
		if own.Format != running.Format {
			kept += " and its payload, which a format that unwraps an envelope changes"
		}
		text += fmt.Sprintf("  If every earlier message keeps %s, run: %s\n", kept, o.acceptCommand(fleet, flags, "--same-keys"))
	}
	return text + "  Otherwise stop the producer, let the open tasks end, stop the workers, and run: " + o.acceptCommand(fleet, flags) +
		"\n  Before you then deploy, give taskctl mark-done the same flags and the new key of each earlier message that may be resent, or that runs again"
}

// changesPayloads reports whether no message has the same payload under both values. The raw format encodes the body.
func changesPayloads(old, next registry.Reading) bool {
	return (old.Format == decoder.FormatRaw) != (next.Format == decoder.FormatRaw)
}

// removesTypeFrom reports whether a worker with r would lack a -type-from that all of the handler's values have. It would
// not find the claims that were created with the flag.
func removesTypeFrom(recorded registry.Readings, r registry.Reading) bool {
	return r.TypeFrom == "" && len(recorded.Allowed) > 0 && !slices.ContainsFunc(recorded.Allowed, func(old registry.Reading) bool { return old.TypeFrom == "" })
}

// changeFreely gives the handlers other flags if nothing depends on the recorded ones: the consumer has no claim, mark,
// schedule or live worker.
func (o *Source) changeFreely(ctx context.Context, id *registry.Identity, fleet registry.Fleet, handlers []string, r registry.Reading) error {
	handlers = id.Differing(handlers, r)
	if len(handlers) == 0 || slices.ContainsFunc(fleet.OfConsumer(id.Consumer).Registrations, func(r registry.Registration) bool { return r.Live(fleet.Now) }) {
		return nil
	}
	unused, err := o.Records.LacksClaims(ctx, id.Consumer)
	if err != nil || !unused {
		return err
	}
	schedules, err := o.storedSchedules(ctx, id)
	if err == nil && len(schedules) == 0 {
		maps.DeleteFunc(id.Handlers, func(name string, _ registry.Readings) bool { return slices.Contains(handlers, name) })
		id.Allow(handlers, r)
	}
	return err
}

// storedSchedules returns the items of the consumer's schedules by type, including those that no worker has any more.
func (o *Source) storedSchedules(ctx context.Context, id *registry.Identity) (map[string]schedule.Stored, error) {
	all := map[string]schedule.Stored{}
	for name := range id.Handlers {
		item, err := o.Records.Schedules().Read(ctx, name)
		if err != nil {
			return nil, err
		} else if item.ETag != "" && item.Consumer == id.Consumer {
			all[name] = item
		}
	}
	return all, nil
}

// checkDefault rejects a worker that states no consumer, if its handlers have run under another. The flag may have been lost,
// as in a rollback.
func (o *Source) checkDefault(ctx context.Context, d Deployment, id *registry.Identity, fleet registry.Fleet) error {
	if len(id.Handlers) == 0 && id.Marked == nil {
		return o.checkNew(ctx, d, fleet)
	}
	last := fleet.OtherConsumer(d.Setup)
	if last == "" {
		return nil
	}
	if unused, err := o.Records.LacksClaims(ctx, last); unused || err != nil {
		return err
	}
	text := fmt.Sprintf("the last workers of this source had -consumer %s, and this one has none, so a resend of their messages would repeat its effect.\n"+
		"  If that value was intended, set -consumer %[1]s (Config.Consumer in Go)", registry.Quote(last))
	shared := slices.ContainsFunc(fleet.OfConsumer(id.Consumer).Registrations, func(r registry.Registration) bool { return r.Namespace != d.Namespace })
	if !shared && !id.OtherNamespace(d.Namespace) { // otherwise the two deployments would drop each other's keys
		text += fmt.Sprintf("\n  If it was a mistake, let its tasks end, stop its workers, and mark the keys that it has applied. Then set -consumer %s\n  To mark them, run: %s",
			registry.Quote(d.Consumer), registry.MarkCommand(o.sourceFlags(), registry.Quote(d.Consumer)))
	}
	return differs([]string{text})
}

// checkNew rejects the first worker of a default consumer if it may continue another's work, as on a queue that
// replaces another.
func (o *Source) checkNew(ctx context.Context, d Deployment, fleet registry.Fleet) error {
	identities, err := o.Records.Identities(ctx)
	if err != nil {
		return err
	}
	handlers := map[string][]string{} // by consumer
	for _, id := range identities {
		handlers[id.Consumer] = id.HandlerNames()
	}
	for _, r := range fleet.Registrations {
		handlers[r.Consumer] = append(handlers[r.Consumer], r.Types...)
	}
	var lines []string
	for _, other := range slices.Sorted(maps.Keys(handlers)) {
		shared := slices.IndexFunc(d.Types, func(name string) bool { return slices.Contains(handlers[other], name) })
		if other != "" && other != d.Consumer && shared >= 0 && !d.InProcess(ctx, other) { // the orchestrator's workers have no consumer
			lines = append(lines, fmt.Sprintf("  If this source replaces that of consumer %q, which has handler %q, set -consumer %s", other, d.Types[shared], registry.Quote(other)))
		}
	}
	if len(lines) == 0 {
		return nil
	}
	if known, err := o.Records.HasClaims(ctx, d.Consumer); known || err != nil { // its registrations have expired
		return err
	}
	return differs([]string{fmt.Sprintf("consumer %q is new, and has a handler of another consumer, so a resend of that one's messages would repeat their effects.\n%s\n"+
		"  If its messages are separate work, set -consumer %s (Config.Consumer in Go)\n"+drainOld, d.Consumer, strings.Join(lines, "\n"), registry.Quote(d.Consumer))})
}

// IdentityState is a consumer's identity, and what differs from it. Each difference has what ends it.
type IdentityState struct {
	registry.Identity
	OfCaller  []string // what a worker with the caller's connections would find
	OfWorkers []string // of the source's live workers, which are then of release 0.8.0
}

// Identity compares the consumer's identity with the caller's account and namespace, and with the live workers of the source.
func (o *Source) Identity(ctx context.Context) (IdentityState, error) {
	id, err := o.Records.Identity(ctx, o.ConsumerName())
	id.Adopt(o.Fleet)
	var caller Deployment
	caller.Endpoint, caller.Namespace = o.Records.Connections()
	if slices.ContainsFunc(o.Fleet.Elsewhere, func(r registry.Registration) bool { return r.Namespace == id.Refused.Namespace }) {
		id.Refused = registry.Refusal{} // that deployment has a consumer of its own, and its advice would harm this one
	}
	state := IdentityState{Identity: id, OfCaller: o.differences(&id, o.Fleet, caller)}
	for _, r := range o.Fleet.OfConsumer(id.Consumer).Of(o.From.Entity()) {
		if handlers := id.Differing(r.Types, r.Reading()); len(handlers) > 0 && r.Live(o.Fleet.Now) {
			state.OfWorkers = append(state.OfWorkers, "worker "+r.Workers[0].ID+": "+o.otherReading(&id, o.Fleet, handlers, r.Reading()))
		}
	}
	return state, err
}
