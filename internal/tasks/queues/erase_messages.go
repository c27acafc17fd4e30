package queues

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// removeMessages removes the messages of erased tasks and their children from the source, its retry queue and their
// dead letters, in one sweep, and adds that to done. After an error, a repeat for the same tasks continues the sweep.
func (o *Source) removeMessages(ctx context.Context, r tasks.EraseRequest, all []erased, done *deadletter.Purged) error {
	if len(all) == 0 {
		return nil
	}
	claims, parents := []claim.Claim(nil), map[string]bool{}
	for _, task := range all {
		claims = append(claims, task.claims...)
		maps.Copy(parents, task.parents)
	}
	own := o.newOwnership(claims, o.KeyFunc)
	own.parents = parents
	p := deadletter.Purge{
		Bus: o.Bus, Entities: []string{o.From.Entity()}, Owns: func(d delivery.Dead) (bool, error) { return own.owns(ctx, d) }, Doubts: own.doubts,
		Scope:     slices.AppendSeq([]string{fmt.Sprintf("error queue %q, KeyFunc %t", o.ErrorQueue, o.KeyFunc != nil)}, maps.Keys(own.byID)),
		Bookmarks: o.Records, Sweeps: &cmp.Or(o.Removals, &o.removals).sweeps, OnProgress: r.OnProgress,
	}
	if o.From.RetryQueue != "" {
		p.Entities = append(p.Entities, o.From.RetryQueue)
	}
	queues, findErr := o.queues(ctx)
	for _, q := range queues {
		p.Queues = append(p.Queues, deadletter.PurgedQueue{Entity: q.entity, Queue: q})
	}
	purged, err := p.Run(ctx)
	purged.Warnings = append(done.Warnings, purged.Warnings...)
	if *done, err = purged, errors.Join(findErr, err); err != nil {
		return incomplete("the data in Cosmos DB is erased, but messages may remain in Service Bus", err)
	}
	return nil
}

// ownership recognises the messages of erased claims. It needs proof, because another task would be lost with its timer.
type ownership struct {
	manager  *claim.Manager
	consumer string
	workers  []registeredWorker

	parents   map[string]bool // the erased claims, at every level, that have children
	byID      map[string]*claim.Claim
	byPayload map[string][]*claim.Claim // by fingerprint, including those from before a repair
	doubtful  []string                  // the sequence numbers of messages that have such a payload and no known key
	unhandled []string                  // those of dead letters that have an erased key, and a type without a handler
}

func (o *Source) newOwnership(erased []claim.Claim, keyFunc func(decoder.Message) (string, error)) *ownership {
	own := &ownership{manager: o.manager(), consumer: o.ConsumerName(), byID: map[string]*claim.Claim{}, byPayload: map[string][]*claim.Claim{}}
	for _, c := range erased {
		own.byID[c.ID], own.byPayload[c.Fingerprint] = &c, append(own.byPayload[c.Fingerprint], &c)
		for _, r := range c.Repairs {
			own.byPayload[r.Fingerprint] = append(own.byPayload[r.Fingerprint], &c)
		}
	}
	for _, w := range NewRegistered(o.Fleet, o.From.Entity()).workers {
		if w.KeyFunc && keyFunc != nil {
			if exact, err := decoder.NewConsumer(decoder.Options{Format: w.Format, KeyFunc: keyFunc, Type: w.Type, TypeFrom: w.TypeFrom, Consumer: w.Consumer}, w.Types); err == nil {
				w.consumer, w.KeyFunc = exact, false
			}
		}
		if w.current && w.Consumer == own.consumer {
			own.workers = append(own.workers, w)
		}
	}
	return own
}

// doubts returns warnings about the messages that owns has spared.
func (own *ownership) doubts() (warnings []string) {
	if len(own.doubtful) > 0 {
		warnings = append(warnings, fmt.Sprintf("the messages with the sequence numbers %s have the task's payload, but were not removed, because the workers' registered settings do not show that they have its key", tasks.SomeOf(own.doubtful)))
	}
	if len(own.unhandled) > 0 {
		warnings = append(warnings, fmt.Sprintf("the dead letters with the sequence numbers %s have the task's key, but another message type, which has no handler: discard them to remove their data too", tasks.SomeOf(own.unhandled)))
	}
	return warnings
}

// owns reports whether a message names an erased claim, would reach one, or is a copy of the message that created one.
func (own *ownership) owns(ctx context.Context, d delivery.Dead) (bool, error) {
	if key := d.Text(delivery.PropertyChild); IsChildKey(key) {
		return own.byID[claim.ChildIDOf(key)] != nil || own.parents[leadingClaimID.FindString(key)], nil
	}
	replayed, _ := d.ReplayIDs()
	named := cmp.Or(d.Text(delivery.PropertyClaim), replayed, d.StartedClaim())
	if key := d.Text(delivery.PropertyKey); key != "" && d.Reason == message.UnknownTaskType {
		named = cmp.Or(named, decoder.ClaimID(own.consumer, d.Text(delivery.PropertyType), key))
		// That id is from the time of the failure. A later -type-from may have given the message another.
		if t, keyKnown := own.decode(ctx, d); own.byID[named] == nil && keyKnown && own.byID[t.ExecutionID] != nil {
			return own.isUnneeded(ctx, named, t)
		}
		for id, c := range own.byID {
			if own.byID[named] == nil && id == decoder.ClaimID(own.consumer, c.Origin.Type, key) {
				own.unhandled = append(own.unhandled, fmt.Sprint(d.Sequence))
			}
		}
	}
	if own.byID[named] != nil || named != "" && d.Reason != "" {
		return own.byID[named] != nil, nil
	}
	t, keyKnown := own.decode(ctx, d)
	if keyKnown && own.reaches(ctx, t) {
		return own.isUnneeded(ctx, t.ExecutionID, t)
	}
	samePayload, sameID := own.compare(d, t.Origin)
	if sameID && !keyKnown {
		return true, nil
	}
	// If the message has the same id and another key, the workers' -key may have changed.
	if number := fmt.Sprint(d.Sequence); (sameID || samePayload && !keyKnown) && !slices.Contains(own.doubtful, number) {
		own.doubtful = append(own.doubtful, number)
	}
	return false, nil
}

// compare reports whether a message has the type and payload of an erased claim, and whether it also has the MessageId
// that created the claim. origin is nil if the message's type is unknown.
func (own *ownership) compare(d delivery.Dead, origin *claim.Origin) (samePayload, sameID bool) {
	sameID = decoder.HasPayload(d, func(payload jsontext.Value) bool {
		fingerprint, err := claim.Fingerprint("", payload)
		return err == nil && slices.ContainsFunc(own.byPayload[fingerprint], func(c *claim.Claim) bool {
			if origin != nil && differInType(origin, c.Origin) {
				return false
			}
			samePayload = true
			return d.OriginalID != "" && claim.ErasedMessageID(decoder.Storable(d.OriginalID)) == c.Origin.MessageID
		})
	})
	return samePayload, sameID
}

// decode reads a message as the current workers do. Under an unknown KeyFunc, only its type is known, unless it is a start.
func (own *ownership) decode(ctx context.Context, d delivery.Dead) (_ worker.Task, keyKnown bool) {
	for _, w := range own.workers {
		t, err := w.consumer.Decode(ctx, asReceived(d))
		if err == nil && slices.Contains(w.Types, t.Type) {
			return t, !w.KeyFunc || d.StartedClaim() != ""
		}
	}
	return worker.Task{}, false
}
