package httpcall

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"

	"oneeffect/internal/core/handler"
)

var errMoved = errors.New("request not sent: an earlier call may have been applied at another host or path, or with another idempotency key")

// quoted prefixes the place of a request that has no header for an idempotency key, but contains the call's key
// elsewhere. That may be how the API takes it, or only a reference to the task, so a request with the header outranks it.
const quoted = "~"

func isQuoted(place string) bool { return strings.HasPrefix(place, quoted) }

func inHeader(place string) bool { return !isQuoted(place) }

// places tracks where a call sends its idempotency keys (worker/W30).
type places struct {
	sent     []string
	compared bool   // the first request with a key has been compared with Step.Places
	moved    bool   // it differed, so the call sends no request that may have an effect
	host     string // of that request
}

// admit records a request that may have an effect, and reports whether it may be sent.
func (p *places) admit(r *request, step Step) bool {
	place := r.place(step.Key)
	if p.moved || place == "" {
		return !p.moved
	}
	if !p.compared && len(step.Places) > 0 && (inHeader(place) || !slices.ContainsFunc(step.Places, inHeader)) {
		p.compared, p.moved, p.host = true, !slices.Contains(step.Places, place), r.URL.Host
	}
	if inHeader(place) {
		p.sent = slices.DeleteFunc(p.sent, isQuoted)
	} else if slices.ContainsFunc(p.sent, inHeader) {
		return !p.moved
	}
	if len(p.sent) <= handler.MaxPlaces && !slices.Contains(p.sent, place) {
		p.sent = append(p.sent, place)
	}
	return !p.moved
}

// place returns a hash of the request's method, host, path and idempotency key, or "" if it carries no key. own is
// the key that the worker has given the call.
func (r *request) place(own string) string {
	if own == "" {
		return ""
	}
	_, key := r.key()
	place := handler.PlaceOf(r.URL, r.Method, cmp.Or(key, own))
	if key != "" {
		return place
	}
	quotes := strings.Contains(r.URL.Path, own) || bytes.Contains(r.start, []byte(own))
	for _, values := range r.Header {
		quotes = quotes || slices.Contains(values, own)
	}
	if !quotes {
		return ""
	}
	return quoted + place
}

// Placed adds the places of the call's requests to its outcome. If the transport has stopped the call, because it
// would have repeated an earlier one elsewhere, that replaces whatever the handler has returned.
func (c *Call) Placed(o handler.Outcome) handler.Outcome {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.places.moved {
		return handler.Moved(c.places.host)
	}
	o.Places = slices.Clone(c.places.sent)
	return o
}
