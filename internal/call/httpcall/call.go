package httpcall

import (
	"cmp"
	"context"
	"net/url"
	"strings"
	"sync"

	"go.opentelemetry.io/otel/trace"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// Step describes the task and step for which a call is made.
type Step struct {
	Task       string // the execution's id, for spans
	Name       string // identifies the step; calls with the same Name share a circuit breaker
	AtMostOnce bool
	Trial      bool // the call tests a downstream that has failed, so it uses new connections

	Key    string   // the idempotency key of a Go handler's step, if it has one
	Places []string // see message.Call.Places
}

// Call is one invocation of a handler: a call, poll, lookup or health check.
type Call struct {
	step   Step
	parent trace.SpanContext
	onEnd  func()
	report *Interventions // nil outside tests

	mu       sync.Mutex
	evidence evidence
	last     result     // the result of the newest request that counts for the circuit breaker (see record.finish)
	urls     []*url.URL // the URLs of the newest requests, which Redact masks
	span     *span      // the newest request's span, left open so that End can add the call's outcome
	ended    bool
	warnings []string
	effect   handler.Sent // host and key of the newest request that may have an effect, preferring one with a key

	places    places
	bodies    firstUses[fingerprint]
	askedKeys firstUses[string] // the Idempotency-Key headers that were passed to PostJSON
}

// maxURLs limits how many request URLs a call remembers so that Redact can mask them.
const maxURLs = 16

type callKey struct{}

// Begin starts a call, and returns the context for its requests. The caller must call End.
func Begin(ctx context.Context, step Step) (context.Context, *Call) {
	call := &Call{step: step, parent: trace.SpanContextFromContext(ctx)}
	call.report, _ = ctx.Value(interventionsKey{}).(*Interventions)
	return context.WithValue(ctx, callKey{}, call), call
}

func callOf(ctx context.Context) *Call {
	call, _ := ctx.Value(callKey{}).(*Call)
	return call
}

// Correct checks a handler's outcome against the HTTP requests that the transport saw it send. If the outcome is "not
// applied" but a request may have had an effect, Correct changes it to unknown (H2). That leaves the handler's choice
// of whether to retry as it is, unless the cause is handler.Conflict, which then always requests a retry.
//
// Correct also adds the last HTTP status, for the circuit breaker and the backoff.
func (c *Call) Correct(o handler.Outcome) handler.Outcome {
	c.mu.Lock()
	defer c.mu.Unlock()
	if doubt := c.evidence.doubt(); doubt != "" && o.Kind == handler.NotApplied {
		o.Kind, o.Description = handler.Unknown, "the effect is unknown, because "+doubt+": "+o.Description
		c.report.noteOverruled()
		// The conflict may be with this call's own earlier request. Retry, to get that request's result.
		if o.Cause == handler.Conflict {
			o.Retry = cmp.Or(o.Retry, handler.Counted)
		}
	}
	// Add a failure class only if the outcome requests a retry. A class marks the failure as an outage of the
	// downstream. With a class, even a final failure would be retried if the circuit breaker is open.
	if o.Status = cmp.Or(o.Status, c.last.status); o.Retry != handler.Final && o.Status == c.last.status {
		o.Class, o.After = cmp.Or(o.Class, c.last.class), max(o.After, c.last.after)
	}
	return o
}

// Sent returns the host and the idempotency key header of the call's request, if the transport has seen
// them.
func (c *Call) Sent() handler.Sent {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.effect
}

// Unreachable returns the host and port to which the last request could not connect, or "".
func (c *Call) Unreachable() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last.unreachable
}

// Refusal returns the refusal of the client certificate with which the last request ended, or nil.
func (c *Call) Refusal() *Refusal {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last.refusal
}

// Explain names a refused client certificate as the cause of a failed call, for operators and for the circuit breaker.
func (c *Call) Explain(o handler.Outcome) handler.Outcome {
	refusal := c.Refusal()
	if refusal == nil || o.Kind == handler.Applied || o.Kind == handler.Accepted {
		return o
	}
	if o.Class != "" || o.Retry != handler.Final { // as in Correct, a final failure gets no class
		o.Class = message.FailureUnauthorized
	}
	if !strings.Contains(o.Description, refusal.Error()) {
		o.Description += ": " + refusal.Error()
	}
	return o
}

// End finishes the call, and records its outcome on the trace span of the call's last HTTP request.
func (c *Call) End(o handler.Outcome) {
	if c.onEnd != nil {
		c.onEnd()
	}
	c.mu.Lock()
	last := c.span
	c.span, c.ended = nil, true
	c.mu.Unlock()
	if last != nil {
		last.describe(o)
		last.end()
	}
}

// retainSpan keeps the span of the call's newest request open, so that End can add the call's outcome to it. It ends
// the previous request's span. If the call has already ended, it ends s instead.
func (c *Call) retainSpan(s *span) {
	c.mu.Lock()
	if !c.ended {
		c.span, s = s, c.span
	}
	c.mu.Unlock()
	if s != nil {
		s.end()
	}
}

// record links one HTTP request to a call that may have made it.
type record struct {
	call  *Call
	entry entry
}

// start records that the call is about to send r. It returns an error if r is a repeat that the call must not send.
// The argument "own" is false if r may belong to another call.
func (c *Call) start(r *request, own bool) (*record, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Block a repeat of a request whose outcome is unknown. A match with a request that is still in flight counts only
	// if r certainly belongs to this call (own) and its whole body was hashed (r.exact). Otherwise r may be another
	// task's request, or another upload that starts with the same bytes.
	if c.step.AtMostOnce && r.effectful && c.evidence.repeats(r.identity, own && r.exact) {
		c.evidence.blockRepeat()
		c.report.noteRefused()
		return nil, errRepeat
	}
	if own && r.effectful && !c.places.admit(r, c.step) {
		return nil, errMoved
	}
	c.urls = append(c.urls[max(len(c.urls)-maxURLs+1, 0):], r.URL)
	if own && r.custom {
		c.warnOfGateways(r)
		c.warnOfSharedKey(r)
	}
	if own && r.effectful {
		if name, key := r.key(); key != "" || c.effect.Key == "" {
			c.effect = handler.Sent{Key: key, KeyIn: name, Downstream: r.URL.Host} // only the host: the path may be secret
		}
	}
	return &record{call: c, entry: c.evidence.start(r.identity, r.effectful)}, nil
}

// finish records the request's result. The argument "health" states whether the result counts for this call's
// circuit breaker. It is false if the request may have gone to another step's downstream.
func (r *record) finish(got result, health bool) {
	r.call.mu.Lock()
	defer r.call.mu.Unlock()
	r.call.evidence.finish(r.entry, got)
	if cancelled := got.status == 0 && got.class == ""; health && !cancelled {
		r.call.last = got
	}
	r.entry.applied = got.mayBeApplied()
}

// bodyFailed is called if the handler could not read the response's body, and so might repeat the request. If the
// downstream may have applied the request, bodyFailed records its outcome as unknown.
func (r *record) bodyFailed() {
	r.call.mu.Lock()
	defer r.call.mu.Unlock()
	if r.entry.effectful && r.entry.applied {
		r.call.evidence.lose(r.entry, "the response to a request broke off")
	}
}
