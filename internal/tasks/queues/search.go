package queues

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// Search returns the claims and receipts that a person may mean. It first tries ref.Key as a claim id.
func (o *Source) Search(ctx context.Context, ref tasks.Ref) ([]Found, error) {
	if found, err := o.withID(ctx, ref.Key); err != nil || found != nil && found[0].Consumer == o.ConsumerName() {
		return found, err
	}
	if IsChildKey(ref.Key) { // whatever the message type is
		child, err := FindRelative(ctx, o.Records.Claim, ref.Key)
		if err != nil || child != nil && child.Claim.Origin.Consumer == o.ConsumerName() {
			return foundOf(child), err
		}
	}
	if ref.MessageType == "" {
		return Find(ctx, o.Records, SetupsOf(o.Fleet, o.ConsumerName()), ref.Key)
	}
	stored, err := o.Records.Claim(ctx, decoder.ClaimID(o.ConsumerName(), ref.MessageType, ref.Key))
	if errors.Is(err, message.ErrNotFound) {
		// For a message without a type, a list shows the handler's name, which the person may have copied.
		stored, err = o.Records.Claim(ctx, decoder.ClaimID(o.ConsumerName(), "", ref.Key))
		if errors.Is(err, message.ErrNotFound) || err == nil && stored.Claim.TaskType != ref.MessageType {
			return nil, nil
		} else if err == nil {
			o.warn("%q is this claim's handler; its message had no type, so omit the message type (--message-type)", ref.MessageType)
		}
	}
	if err != nil {
		return nil, err
	}
	return foundOf(&stored), nil
}

// withID returns the claim that has the id, in either case, if the source owns one.
func (o *Source) withID(ctx context.Context, id string) ([]Found, error) {
	id = strings.ToLower(id)
	if message.CheckExecutionID(id) != nil {
		return nil, nil
	}
	stored, err := o.Records.Claim(ctx, id)
	if errors.Is(err, message.ErrNotFound) {
		return nil, nil
	} else if err != nil || !o.Owns(&stored.Claim) {
		return nil, err
	}
	return foundOf(&stored), nil
}

func foundOf(stored *claim.Stored) []Found {
	if stored == nil {
		return nil
	}
	origin := stored.Claim.Origin
	return []Found{{Consumer: origin.Consumer, Type: origin.Type, Key: origin.Key, Claim: stored}}
}

// searchOne returns the one claim that Search finds.
func (o *Source) searchOne(ctx context.Context, ref tasks.Ref) (none claim.Stored, _ error) {
	found, err := o.Search(ctx, ref)
	untyped := slices.IndexFunc(found, func(f Found) bool { return f.Claim != nil && f.Type == "" && f.Key == ref.Key })
	switch {
	case err != nil:
		return none, err
	case len(found) == 0 && ref.MessageType != "":
		return none, tasks.NotFound.Errorf("no claim exists for consumer %q, message type %q and key %q", o.ConsumerName(), ref.MessageType, ref.Key)
	case len(found) == 0:
		return none, tasks.NotFound.Errorf("no claim exists for consumer %q and key %q", o.ConsumerName(), ref.Key)
	case len(found) == 1 && found[0].Claim != nil:
		return *found[0].Claim, nil
	case untyped >= 0: // no message type could select that one
		o.warn("messages with a type have this key too: taskctl find lists them")
		return *found[untyped].Claim, nil
	}
	return none, tasks.Ambiguous.Errorf("the key %q has several claims, or only receipts", ref.Key)
}

// SetupsOf returns the configurations that the consumer's workers have registered. It adds a default configuration for
// the claims of workers that have no registration.
func SetupsOf(fleet registry.Fleet, consumer string) []registry.Setup {
	return append(slices.DeleteFunc(fleet.Everywhere().Setups(), func(s registry.Setup) bool { return s.Consumer != consumer }), registry.Setup{Consumer: consumer})
}

// FindKey returns the claims and receipts that the source's workers have stored under a key, under any of their
// consumer names. It always tries the source's own, because its workers may have no registration.
func (o *Source) FindKey(ctx context.Context, key string) ([]Found, error) {
	setups := []registry.Setup{{Consumer: o.ConsumerName()}}
	for _, r := range o.Fleet.Of(o.Name()) {
		setups = append(setups, r.Setup)
	}
	return Find(ctx, o.Records, setups, key)
}

// FoundView is the JSON form of the claim or receipt of a message of an existing queue.
type FoundView struct {
	Key        string           `json:"key"`
	Consumer   string           `json:"consumer"`
	Type       string           `json:"type,omitzero"`
	Claim      *claim.Claim     `json:"claim,omitzero"`
	AgeSeconds int64            `json:"ageSeconds,omitzero"`   // the time since the claim's last write
	Overdue    time.Time        `json:"overdueSince,omitzero"` // if the claim is overdue, when its message was due
	Expired    bool             `json:"expired,omitzero"`      // the claim is a marker
	Container  string           `json:"container,omitzero"`
	Entity     string           `json:"entity,omitzero"`
	Receipt    *receipt.Receipt `json:"receipt,omitzero"`

	Task tasks.Task `json:"-"` // set with Claim; its Conditions have the pauses and outages
}

// ViewsOf describes the results of a search. It reads no queue, so a claim that it shows as overdue may still have a
// queued or dead-lettered message.
func ViewsOf(ctx context.Context, records Records, now time.Time, found []Found) (views []FoundView) {
	c := claim.Circumstances{Now: now}
	if slices.ContainsFunc(found, func(f Found) bool { return f.Claim != nil && f.Claim.Claim.Status == claim.StatusInProgress }) {
		read, _ := records.Circumstances(ctx) // if the pauses cannot be read, a paused task may be shown as overdue
		c.Types = read.Types
	}
	for _, f := range found {
		v := FoundView{Key: strings.ToValidUTF8(f.Key, "\uFFFD"), Consumer: f.Consumer, Type: f.Type, Container: f.Container, Entity: f.Entity, Receipt: f.Receipt}
		if f.Claim != nil {
			v.Claim, v.AgeSeconds, v.Task = &f.Claim.Claim, int64(f.Claim.Age/time.Second), tasks.OfClaim(*f.Claim, now)
			v.Expired, v.Task.Conditions.Circumstances = v.Task.Expired, c
			if due, overdue := f.Claim.Overdue(c); overdue {
				v.Overdue = due.UTC().Truncate(time.Second)
			}
		}
		views = append(views, v)
	}
	return views
}
