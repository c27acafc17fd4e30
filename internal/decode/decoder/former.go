package decoder

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"slices"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/former"
)

// This file derives what a message's claim id or receipt key was before -type-from was set, and in release 0.2.0.
// Package former then looks for a claim under those ids.

// identity holds the parts of a message from which its claim id or receipt key, and its fingerprint, are derived.
type identity struct {
	messageType, key string
	payload          jsontext.Value
	sameKey          bool // false if unrelated messages may share this key; see former.Claim.SameKey
}

// formerIdentities returns the earlier identities under which a message may already have a claim or receipt: the one
// from before -type-from was set, and the one that release 0.2.0 derived. d is the message as it was received. key is
// empty for a projection that computes its own keys.
func (c *Consumer) formerIdentities(ctx context.Context, d delivery.Delivery, m parsed, key string) (list []identity, err error) {
	if m.ownType() != m.messageType {
		list = append(list, identity{m.ownType(), key, m.payload, true})
	}
	r, differs := c.format.releasedReading(d)
	if !differs {
		r, differs = m.asSent, !bytes.Equal(m.asSent.payload, m.payload)
	}
	if d.TypedCorrelationID { // release 0.2.0 ignored a CorrelationId that was not a string
		r.d.CorrelationID, differs = "", true
	}
	misread := differs
	if properties := releasedProperties(r.d.Properties); properties != nil && c.options.KeyFunc == nil {
		r.d.Properties, differs = properties, true
		r, _ = c.format.readText(r.d, r.text) // cannot fail: the same body was read before, and only the properties differ
	}
	if !differs {
		return list, nil
	}
	released := identity{messageType: r.ownType(), payload: r.payload}
	if key != "" {
		released.key, err = c.key(ctx, r)
	}
	if err != nil { // as release 0.2.0 read it, the message has no key, so that release created no claim for it
		return list, FaultOnly(err)
	}
	if released.messageType != m.ownType() || released.key != key || !bytes.Equal(released.payload, m.payload) {
		released.sameKey = released.key == key || !misread
		list = append(list, released)
	}
	return list, nil
}

// releasedReading returns the message as release 0.2.0 read it. That release wrongly applied the content type's
// charset to an AMQP string, which is UTF-8 already. differs is false if 0.2.0 rejected the body, or read it as
// the current release does.
func (f format) releasedReading(d delivery.Delivery) (r reading, differs bool) {
	if !d.BodyIsText {
		return reading{}, false
	}
	once := bodyOf(d).Text()
	d.BodyIsText = false
	twice := bodyOf(d).Text()
	if bytes.Equal(once, twice) {
		return reading{}, false
	}
	r, err := f.readText(d, twice)
	return r, err == nil
}

// releasedProperties returns the message properties as oneeffect 0.2.0 read them, or nil if they would be unchanged.
// That release read an AMQP described value as go-amqp 1.7.0's debug text, "DescribedType{...}".
func releasedProperties(properties map[string]any) (released map[string]any) {
	for name, value := range properties {
		descriptor, inner, ok := amqpvalue.SplitDescribed(value)
		if !ok {
			continue
		}
		if released == nil {
			released = maps.Clone(properties)
		}
		released[name] = fmt.Sprintf("DescribedType{descriptor: %v, value: %v}", descriptor, inner)
	}
	return released
}

// ownType returns the first type that the message lists, or "".
func (e envelope) ownType() string {
	if len(e.types) == 0 {
		return ""
	}
	return e.types[0]
}

// formerClaims returns the worker's hook for the message's former claim ids, or nil if it has none.
func (c *Consumer) formerClaims(ctx context.Context, d delivery.Delivery, m parsed, key string) (worker.Formers, error) {
	identities, err := c.formerIdentities(ctx, d, m, key)
	if err != nil {
		return nil, err
	}
	var list former.Claims
	for _, f := range identities {
		list = append(list, former.Claim{ID: ClaimID(c.options.Consumer, f.messageType, f.key), Payload: f.payload, SameKey: f.sameKey})
	}
	if !c.unquotes(m) {
		return list.Hook(), nil
	}
	// The payload is an object inside a JSON string, so list both forms. Release 0.2.0 stored the fingerprint of the
	// string, and later releases store that of the object.
	for _, f := range list {
		if object, ok := content.Unquote(f.Payload); ok {
			list = append(list, former.Claim{ID: f.ID, Payload: object})
		}
	}
	return append(list, former.Claim{ID: ClaimID(c.options.Consumer, m.messageType, key), Payload: m.payload}), nil
}

// hasClaimID reports whether id is the task's present claim id, or a former one.
func hasClaimID(t *worker.Task, id string) bool {
	return id == t.ExecutionID || slices.Contains(former.Of(*t).IDs(), id)
}

// addFormers adds to e how earlier releases or configurations would have identified it, so that its older receipts are
// found. e is the event that projection p has built from the message and key.
func (c *Consumer) addFormers(ctx context.Context, d delivery.Delivery, m parsed, key string, p *Projection, e *receipt.Event) error {
	formers, err := c.formerIdentities(ctx, d, m, key)
	if err != nil {
		return err
	}
	for _, f := range formers {
		earlier, err := p.event(f.payload, f.messageType, f.key)
		if err != nil {
			continue // This earlier way of decoding the message gives an invalid event, so no receipt was stored for it.
		}
		sameKey := earlier.Entity == e.Entity && f.sameKey && (!p.OwnKey || unscopedKey(earlier.Key) == unscopedKey(e.Key))
		if earlier.Key == e.Key && earlier.Entity == e.Entity {
			// SameKey makes the recorder check the former receipt for a conflict. Here that is e's own receipt, which
			// the recorder checks anyway.
			sameKey = false
		}
		e.Formers = append(e.Formers, receipt.Former{Event: earlier, SameKey: sameKey})
	}
	e.PresentKey, e.TypeFrom = m.presentKeys(), c.options.TypeFrom != ""
	return nil
}

// presentKeys returns a function for receipt.Event.PresentKey, which converts a former receipt key to the present one.
// A former key starts with the type that the message has without -type-from. The function replaces that prefix with the
// type that -type-from gives. presentKeys returns nil if the two types are equal.
func (m parsed) presentKeys() func(key string) string {
	earlier, present := m.ownType(), m.messageType
	if earlier == present {
		return nil
	}
	return func(key string) string {
		if id, found := strings.CutPrefix(key, ScopePrefix(earlier)); found {
			return ScopedKey(present, id)
		}
		return key
	}
}
