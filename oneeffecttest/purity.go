package oneeffecttest

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"time"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/wiring/workersvc"
)

// resendDelay is long enough that the hour, day, week and month all differ, which exposes a key that uses the clock.
const resendDelay = 32*24*time.Hour + time.Hour

// purity checks the functions whose result must depend only on their arguments, by calling them again. These are
// a projection's function, and the functions that derive a message's keys.
type purity struct {
	keys  list[derivedKey]
	found firstFinding
}

type derivedKey struct {
	function, key string
	derive        func() (string, error)
}

// watch wraps a worker's KeyFunc and projection functions, so that p can check that they are deterministic.
// p may be nil.
func (p *purity) watch(c *workersvc.Config) {
	if p == nil {
		return
	}
	if keyOf := c.KeyFunc; keyOf != nil {
		c.KeyFunc = func(m decoder.Message) (string, error) {
			key, err := keyOf(m)
			if err == nil {
				p.keys.add(derivedKey{"KeyFunc", key, func() (string, error) { return keyOf(m) }})
			}
			return key, err
		}
	}
	for i, projection := range c.Projections {
		if projection.Event == nil {
			continue
		}
		c.Projections[i].Event = func(payload jsontext.Value) (receipt.Event, error) {
			e, err := projection.Event(payload)
			if err != nil {
				return e, err
			}
			p.keys.add(derivedKey{"PartitionKey and EventKey", e.Entity + "/" + e.Key, func() (string, error) {
				again, err := projection.Event(payload)
				return again.Entity + "/" + again.Key, err
			}})
			e.Effect = p.twice(e.Effect)
			return e, nil
		}
	}
}

// twice wraps a projection's function so that it runs twice on the same state. In production, that happens when a
// failed commit is retried. twice records a finding if the two results differ.
func (p *purity) twice(apply receipt.Effect) receipt.Effect {
	return func(state jsontext.Value) (jsontext.Value, error) {
		first, err := apply(state)
		if err != nil {
			return nil, err
		}
		second, err := apply(state)
		if err != nil {
			second = []byte(err.Error())
		}
		if !bytes.Equal(first, second) {
			p.found.report(&finding{fmt.Sprintf("a projection returned two states for the same state and event:\n  %.300s\n  %.300s", first, second), whyImpure})
		}
		return first, nil
	}
}

// checkPurity checks that each message's key depends only on the message, by deriving every key again. In virtual time,
// it first sleeps for resendDelay to imitate a late resend, so the caller must have suspended the services.
func (s *System) checkPurity() *finding {
	keys, found := s.purity.keys.all(), s.purity.found.Load()
	if len(keys) > 0 && !s.realTime {
		time.Sleep(resendDelay)
	}
	for _, k := range keys {
		if again, err := k.derive(); err == nil && again != k.key {
			return &finding{
				fmt.Sprintf("%s returned %q for a message, and later %q", k.function, k.key, again),
				"the key depends on more than the message, so a message that is sent again has a second effect. Derive the key from the message alone.",
			}
		}
	}
	return found
}
