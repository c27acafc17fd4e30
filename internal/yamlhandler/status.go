package yamlhandler

import (
	"net/http"

	"oneeffect/internal/message"
)

// meaning is what a response implies for the effect, and whether to retry.
type meaning struct {
	effect message.Effect
	retry  bool
	free   bool // the retry costs no attempt
}

var (
	applied   = meaning{effect: message.EffectApplied}
	permanent = meaning{effect: message.EffectNotApplied}
	final     = meaning{effect: message.EffectUnknown}
	again     = meaning{effect: message.EffectUnknown, retry: true}
	wait      = meaning{effect: message.EffectUnknown, retry: true, free: true}
	notYet    = meaning{effect: message.EffectNotApplied, retry: true, free: true}
)

// meaningOf is the table of status rules. A replayed response is one that the
// downstream stored under the key.
func (d Request) meaningOf(status int, replayed bool) meaning {
	switch {
	case status >= 200 && status <= 299:
		return applied // 201 the first time, 200 the same resource
	case d.InProgress != 0 && status == d.InProgress:
		return wait // the first call with this key is still running
	case status >= 500 && replayed:
		return final // a retry would get the same stored response
	case status == http.StatusTooEarly, status == http.StatusTooManyRequests:
		return notYet // rejected before processing
	case status == http.StatusUnauthorized && !replayed:
		return notYet // wait for a valid credential
	case status == http.StatusServiceUnavailable:
		return wait // usually not processed, but a proxy can also send it afterwards
	case status == http.StatusRequestTimeout, status >= 500 && status <= 599:
		return again
	case status == http.StatusTemporaryRedirect, status == http.StatusPermanentRedirect:
		return permanent // not processed, and redirects are not followed
	case status >= 400 && status <= 499:
		return permanent // includes a key that was reused for another request
	}
	return final // other redirects (303 often follows a success) and undefined statuses
}

func (m meaning) outcome(description string) message.Outcome {
	return message.Outcome{Effect: m.effect, Retry: m.retry, Free: m.free, Description: description}
}

// restrict makes the first failure of a non-idempotent call final.
func (d Request) restrict(o message.Outcome) message.Outcome {
	if !d.Keyed && !o.NoCall {
		o.Retry, o.Free, o.Conflict = false, false, false
	}
	return o
}
