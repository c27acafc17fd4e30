package claim

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// On an existing queue, a claim is both a task's data and the only proof of its effect. The data must go after -keep,
// and the proof must stay. So Cosmos DB does not expire a claim that proves something. A worker replaces it instead,
// with a marker (C45).

const (
	// DefaultKeep is the default of -keep.
	DefaultKeep = 30 * 24 * time.Hour
	// MaxKeep limits -keep and -forget, so that MaxTTL also covers the longest wait.
	MaxKeep = 60 * 366 * 24 * time.Hour
	// MaxTTL is the largest time to live that Cosmos DB accepts, in seconds: 68 years. With -1, which never expires,
	// release 0.8.0 would give the claim's attachments no time at all.
	MaxTTL = math.MaxInt32
)

// ErrForgotten is returned by Record.Read, together with the claim, if its own -forget has passed.
var ErrForgotten = fmt.Errorf("%w: its key is forgotten", message.ErrNotFound)

// lasts reports whether only a worker may remove the claim: it proves an effect or a decision, or other items go with it.
func (c *Claim) lasts() bool {
	switch {
	case c.Origin == nil:
		return false
	case c.Finished():
		return !c.CancelledEarly() || c.DoneElsewhere()
	}
	return c.held() || c.Effect() != journal.EffectNone || c.hasDependants()
}

// hasDependants reports whether the claim is part of a family, or may have attachments that would outlive it.
func (c *Claim) hasDependants() bool {
	return c.Parent != nil || c.Children.Total > 0 || c.LongAttachments
}

func (c *Claim) keep() time.Duration { return time.Duration(c.Keep) * time.Second }

func (c *Claim) forget() time.Duration { return time.Duration(c.Forget) * time.Second }

// noteRetention stores a worker's -keep and -forget in a claim of an existing queue. A child goes with its parent.
func (c *Claim) noteRetention(p Policy) {
	if c.Origin == nil {
		return
	}
	if c.Keep = p.ttl(); c.Parent == nil {
		c.Forget = seconds(p.Forget)
	}
}

// Forgotten reports whether the claim counts as absent, by its own -forget or by the given one, which may be zero (C47).
// A child is forgotten only with its parent. s may be nil.
func (s *Stored) Forgotten(forget time.Duration) bool {
	if s == nil || s.Claim.Origin == nil || s.Claim.Parent != nil || !s.Claim.Finished() {
		return false
	}
	return forget > 0 && s.Age > forget || s.Claim.Forget > 0 && s.Age > s.Claim.forget()
}

// remembered returns s, or nil if it counts as absent.
func (m *Manager) remembered(s *Stored) *Stored {
	if s.Forgotten(m.Forget) {
		return nil
	}
	return s
}

// SetLifetime prepares the document for a write at the given time, by the clock of Cosmos DB. A claim that lasts gets
// MaxTTL. If it has finished, notBefore says when a worker must look at it, because that field is indexed.
func (d *Document) SetLifetime(now time.Time) {
	c := (*Claim)(&d.plainClaim)
	if !c.lasts() || c.Keep == 0 && !c.Expired() { // an operator's tool leaves a claim of 0.8.0 to its workers (C48)
		return
	}
	keep, since := c.keep(), now
	if w := c.HolderWrite; w.Nonce == c.Nonce && !w.At.IsZero() {
		since = w.At
	}
	if c.TTL != c.Keep {
		d.DataTTL = c.TTL
	}
	d.TTL = MaxTTL
	var due time.Time
	switch {
	case !c.Finished():
		return
	case c.Expired() && c.Forget > 0 && c.hasDependants():
		due = since.Add(c.forget() + clockResolution)
	case c.Expired():
	case c.Parent != nil: // its parent normally removes it
		due = now.Add(keep + journal.MaxDuration)
	default:
		due = since.Add(keep)
	}
	if c.Forget > 0 && !c.hasDependants() {
		d.TTL = max(seconds(since.Add(c.forget()).Sub(now)), 1)
	}
	d.NotBefore = due.UTC().Truncate(time.Second)
}

// Stored returns a document that was read from Cosmos DB as a claim with its age. It reverses SetLifetime. written is
// the document's _ts, and now is the response's Date.
func (d Document) Stored(etag ETag, written, now time.Time) Stored {
	s := NewStored(d.Claim(), etag, written, now)
	c := &s.Claim
	if c.Origin == nil {
		return s
	}
	s.Lasting = d.TTL == MaxTTL
	if c.Finished() {
		s.Lasting, c.NotBefore = c.Expired() || !d.NotBefore.IsZero(), time.Time{}
	}
	waiting := c.Keep + seconds(c.NotAfter.Sub(written)-message.TaskLifetime)
	switch ttl := cmp.Or(d.DataTTL, d.Keep); {
	case c.Expired() && c.Erasure != nil:
		c.TTL, c.Erasure.At = 0, written
	case !s.Lasting, ttl == 0:
	// 0.8.0 starts a wait without updating dataTtl. A small difference comes from the clocks, and is no such wait.
	case !c.Finished() && c.HasWaited() && waiting > ttl+seconds(time.Hour):
		c.TTL = waiting
	default:
		c.TTL = ttl
	}
	return s
}
