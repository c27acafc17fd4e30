package oneeffecttest

import (
	"cmp"
	"fmt"
	"net/http"
	urlpath "path"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// The functions in this file explain why a crash test failed. Each looks for requests and outcomes that prove a
// particular mistake, and returns "" if it finds none. It never guesses from the injected fault or the symptom alone.

const (
	whyOwnRetry     = "an at-most-once handler retries by itself. Remove its retry loop, and turn off retries in its SDK."
	whySeveralCalls = "the handler makes several calls in one step, so a failure of the second hides the first. Give each its own step, with AddStep or RunStep. " +
		"If one of them only reads, serve it from a handler that counts no effect."
	whyImpure = "the projection depends on more than its state and event. It runs again after a fault: compute the keys and the state from the arguments alone."
	whyOrder  = "the result depends on the order of messages. If sessions guarantee it, give the messages one SessionID. In a projection with a Version, each event must carry the whole state."
)

func whySuccess(status int) string {
	return fmt.Sprintf("the handler takes a %d for a success. Check the response with CheckResponse, and return its error. If the API means that, add it to Scenario.SkipStatuses.", status)
}

// whyRepeated returns the likely cause of a duplicate effect, judging by the HTTP requests that had effects.
func (o *observation) whyRepeated() string {
	if o.fault.rollback {
		return whyBypass
	}
	for _, r := range o.requests {
		switch {
		case r.effects <= 0 || !r.writes():
		case r.by == nil:
			return o.whyStray(r)
		case r.by.role == roleQuery || r.by.role == roleLookup:
			return whyQuery
		}
	}
	if slices.ContainsFunc(o.endings, o.makesSeveralCalls) {
		return whySeveralCalls
	}
	first, second, found := lastPair(o.requests, func(a, b request) bool {
		return a.effects > 0 && b.effects > 0 && a.by.sameStep(b.by) && a.endpoint() == b.endpoint() && a.URL.Host == b.URL.Host
	})
	if found {
		return o.whyAppliedTwice(first, second)
	}
	if first, second, found := lastPair(o.requests, func(a, b request) bool {
		return a.effects > 0 && b.effects > 0 && a.by.sameStep(b.by) && a.Method == b.Method && a.Body == b.Body && urlpath.Dir(a.URL.Path) == urlpath.Dir(b.URL.Path)
	}); found {
		return fmt.Sprintf("the URL changes between attempts (%s, then %s). Build it from the payload, earlier results and Task.ID.", first.URL.Host+first.URL.Path, second.URL.Host+second.URL.Path)
	}
	return ""
}

// whyAppliedTwice explains two effects of one step at one endpoint.
func (o *observation) whyAppliedTwice(first, second request) string {
	step, key, laterKey := second.by.step, o.sentKey(first), o.sentKey(second)
	api, isFake := o.scenario.Downstream.(*FakeAPI)
	switch gap := second.At.Sub(first.At); {
	case step.ReadOnly:
		return second.endpoint() + " had an effect in a ReadOnly step, which is repeated without a key. Declare the step Idempotent or AtMostOnce. " +
			"If the request only reads, serve it from a handler that counts no effect."
	case isRead(second.Method) && key+laterKey == "":
		return "a repeated GET or HEAD was counted as an effect. If it only reads, serve it from a handler that counts no effect. Otherwise send Task.IdempotencyKey."
	case !second.writes():
		return "a repeated " + second.endpoint() + " was counted as an effect. If it only reads, serve it from a handler that counts no effect."
	case !step.Idempotent && first.by == second.by:
		return whyOwnRetry
	case !step.Idempotent:
		return ""
	case key != laterKey:
		return fmt.Sprintf("the key changes between attempts (%q, then %q). Send Task.IdempotencyKey.", key, laterKey)
	case key == "" && second.Method == http.MethodPut && first.Body != second.Body:
		return "a repeated PUT has another body. Compute the value in an earlier step, whose result is stored, and write with If-Match."
	case key == "" && !strings.Contains(first.request(), first.by.input.Key):
		return "the key is not sent: the request does not contain Task.IdempotencyKey. Put it where the downstream expects it."
	case first.request() != second.request():
		return whyChanged
	case o.deduplicates, isFake && api.forgetsKeyOf(first.Call, gap):
		return fmt.Sprintf("the downstream no longer knew the key after %v. Declare no longer a window than the time for which it retains a key.", gap.Round(time.Second))
	}
	return "the downstream ignores the key: it counted an effect for each of two equal requests. Check in which header or field it expects the key, or declare the handler AtMostOnce."
}

// sentKey returns the idempotency key of a request. If it has none under a known name, sentKey returns the values
// of the headers that contain the step's key.
func (o *observation) sentKey(r request) string {
	var values []string
	for name := range r.Header {
		if value := r.Header.Get(name); r.by.input.Key != "" && strings.Contains(value, r.by.input.Key) {
			values = append(values, value)
		}
	}
	slices.Sort(values)
	return cmp.Or(o.scenario.keyOf(r.Call), strings.Join(values, ", "))
}

const whyChanged = "the request changes between attempts. Build it only from the payload, earlier results and Task.FirstCallAt."

// whyKeyReused returns the likely reason why the different requests a and b carried the same idempotency key,
// judging by the steps that sent them.
func (o *observation) whyKeyReused(a, b Call) string {
	keyed := slices.DeleteFunc(slices.Clone(o.requests), func(r request) bool {
		return r.by == nil || !r.sharesKey(a) || r.request() != a.request() && r.request() != b.request()
	})
	some := func(match func(a, b request) bool) bool {
		_, _, found := lastPair(keyed, match)
		return found
	}
	twoCalls := func(a, b request) bool { return a.by == b.by && (a.succeeded() || a.endpoint() != b.endpoint()) }
	switch {
	case some(func(a, b request) bool { return a.by.input.Task != b.by.input.Task }):
		return whySharedKey
	case some(func(a, b request) bool { return a.by.input.Round != b.by.input.Round }):
		return "two rounds send one key, so the downstream may drop the second. Send Task.IdempotencyKey, which changes with Continue."
	case some(func(a, b request) bool { return !a.by.sameStep(b.by) }):
		return "two steps send one key, so the downstream may drop the second. Send Task.IdempotencyKey, which differs between steps."
	case some(twoCalls) && keyed[0].by.workflow:
		return "a step makes two calls under one key, so the downstream may drop the second. Use one RunStep per call: in a loop, one per item, each with its own name."
	case some(twoCalls):
		return "the handler makes two calls under one key, so the downstream may drop the second. Use HandleSteps, which gives each call its own key."
	case some(func(a, b request) bool { return a.by.role == b.by.role && a.request() != b.request() }):
		return whyChanged
	}
	return ""
}

// whyStray explains a request that was sent outside any running step.
func (o *observation) whyStray(r request) string {
	switch {
	case r.by != nil: // the request has the context of a step that has returned
		return whyGoroutine
	case r.byMiddleware:
		return whyMiddleware
	case len(o.claims) == 0 && o.scenario.Config.KeyFunc == nil:
		return whyProjection
	}
	return ""
}

// whyLost explains a missing effect.
func (o *observation) whyLost(clean *observation) string {
	lost := func(e ending) bool {
		return e.outcome.Kind == handler.Applied && o.effectsOf(e.invocation) < clean.effectsOf(e.invocation)
	}
	if slices.ContainsFunc(o.lookups, lost) {
		return whyFalseMatch
	}
	for _, e := range o.endings {
		if lost(e) && len(o.sentBy(e)) == 0 {
			return fmt.Sprintf("%s reported a success in attempt %d without sending its request. "+
				"Neither Task.Attempt nor the worker's memory shows that an effect exists: always send the request.", e.name(), e.input.Attempt)
		}
	}
	return o.whyOtherPath()
}

// whyOtherPath explains why a task ended differently after a fault. It looks for a handler that misjudged the
// result of the request into which the fault was injected.
func (o *observation) whyOtherPath() string {
	for _, e := range o.endings {
		switch last, sent := o.lastRequest(e); {
		case !sent || !o.hitByFault(last):
		case e.outcome.Kind == handler.Applied && last.unanswered():
			return "the handler ignores an error: it reported a success although " + last.endpoint() + " got no complete response. Return the error."
		case e.outcome.Kind == handler.Applied:
			return whySuccess(last.Status)
		case e.outcome.Retry == handler.Final && e.outcome.Cause != handler.Conflict && e.deniesEffect():
			return o.whyMisjudged(e)
		}
	}
	return ""
}

// whyMisjudged returns the likely reason why a handler has wrongly reported that its call was not applied.
func (o *observation) whyMisjudged(e ending) string {
	switch last, sent := o.lastRequest(e); {
	case !sent:
	case slices.ContainsFunc(o.applied(e), request.succeeded):
		return "the handler returns Permanent or RetryAfter after it has had an effect. Validate before the first request, and return a plain error after it."
	case o.makesSeveralCalls(e):
		return whySeveralCalls
	case last.unanswered():
		return "the handler returns Permanent or RetryAfter after a timeout or a lost response. Return a plain error when the outcome is unknown."
	case o.hitByFault(last):
		return fmt.Sprintf("the handler takes a %d for a rejection. Classify the status with CheckResponse or FromStatus. If the API means that, add it to Scenario.SkipStatuses.", last.Status)
	}
	return ""
}

// whyFailed explains a task that fails only after a fault.
func (o *observation) whyFailed(c claim.Claim) string {
	if strings.Contains(c.Failure.Description, message.NotPassedOn) {
		return "a middleware does not call next. The worker deduplicates tasks: call next, or return RetryAfter."
	}
	if c.FailedAsMoved() {
		return "the key changes between attempts, or the host or path does, so the worker stopped the repeat. Send Task.IdempotencyKey, and build the URL from the payload, earlier results and Task.ID."
	}
	calls := slices.DeleteFunc(slices.Clone(o.endings), func(e ending) bool { return e.input.Task != c.ID })
	if cause := o.whyOtherPath(); cause != "" || len(calls) == 0 {
		return cause
	}
	final, earlier := calls[len(calls)-1], calls[:len(calls)-1]
	last, sent := o.lastRequest(final)
	switch {
	case final.outcome.Kind == handler.Applied:
	case !sent:
		if final.outcome.Err != nil && slices.ContainsFunc(earlier, func(e ending) bool { return len(o.sentBy(e)) > 0 && e.outcome.Text() == final.outcome.Text() }) {
			return "the handler remembers its failure: it returned the same error without sending its request again."
		}
	case o.hitByFault(last):
		if c.Failure.Reason == message.AttemptsExhausted && final.step.Idempotent {
			return "the handler has too few tries to outlast one fault. Raise WithAttempts, or retry.attempts in YAML."
		}
	case !last.succeeded() && slices.ContainsFunc(o.requests, func(r request) bool {
		return r.by != last.by && r.effects > 0 && r.sharesKey(last.Call) && r.request() == last.request()
	}):
		return fmt.Sprintf("the handler does not accept the downstream's %d to a repeated key. If that response means that the effect exists, return a success.", last.Status)
	}
	return ""
}

// makesSeveralCalls reports whether one invocation of a handler has written to two endpoints that have effects.
func (o *observation) makesSeveralCalls(e ending) bool {
	endpoints := map[string]bool{}
	for _, sent := range o.sentBy(e) {
		if sent.writes() && slices.ContainsFunc(o.requests, func(r request) bool { return r.effects > 0 && r.endpoint() == sent.endpoint() }) {
			endpoints[sent.endpoint()] = true
		}
	}
	return len(endpoints) > 1
}

func (o *observation) lastRequest(e ending) (last request, sent bool) {
	requests := o.sentBy(e)
	if len(requests) == 0 {
		return request{}, false
	}
	return requests[len(requests)-1], true
}

func (o *observation) hitByFault(r request) bool {
	return r.unanswered() || r.Status == o.fault.status()
}

func (r request) unanswered() bool { return r.Status == 0 || r.cutOff }

func (r request) succeeded() bool { return r.Status/100 == 2 && !r.cutOff }

// deniesEffect reports whether the handler has returned "not applied", even if the worker's HTTP client then changed
// that outcome to unknown.
func (e ending) deniesEffect() bool {
	return e.outcome.Kind == handler.NotApplied || e.transport.Overruled.Load()
}
