package oneeffecttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// judge returns what is wrong with a run and its likely cause, or two empty strings. clean
// is nil when o is itself the run without faults.
func (o *observation) judge(clean *observation) (problem, cause string) {
	if o.broken != nil {
		return o.broken.problem, o.broken.cause
	}
	if clean == nil {
		return o.judgeClean()
	}
	if first, second, found := o.pair(func(a, b Call) bool { return a.sharesKey(b) && a.request() != b.request() }); found {
		return fmt.Sprintf("key %q was sent with two different requests:\n  %.300s\n  %.300s", first.key(), first.request(), second.request()),
			"the request changes between attempts, for example because it contains a timestamp or a random value. Build it from the payload and Task.FirstCallAt."
	}
	want := clean.effects
	more, fewer := compareEndpoints(o.byEndpoint, clean.byEndpoint)
	switch {
	case o.effects > want && !slices.ContainsFunc(o.claims, func(c claim.Claim) bool { return compensatedByFault(c, findClaim(clean.claims, c.ID)) }):
		return fmt.Sprintf("the downstream applied %d effects, want %d", o.effects, want), o.whyRepeated()
	case !o.finished:
		return "the work did not finish within Scenario.Timeout", "the handler keeps failing after the fault. See the warnings below."
	}
	stopped := false // a task has ended early, as it must when an outcome is unknown
	for _, c := range o.claims {
		was := findClaim(clean.claims, c.ID)
		if problem, cause := o.judgeTask(c, was); problem != "" {
			return problem, cause
		}
		stopped = stopped || c.Failure != nil && !sameEnd(c, was)
	}
	switch {
	case more != "":
		return more, o.whyRepeated()
	case !stopped && o.unexpectedLetter(clean) != nil:
		return "a message was dead-lettered: " + o.unexpectedLetter(clean).failure(), "the handler or projection depends on the order of messages. Set Scenario.Ordered if sessions guarantee it."
	case !stopped && o.effects < want:
		return fmt.Sprintf("the task finished with %d effects, want %d", o.effects, want), effectLost
	case !stopped && fewer != "":
		return fewer, effectLost
	case !slices.Equal(o.states, clean.states):
		return fmt.Sprintf("the final states are\n  %s\nwant\n  %s", strings.Join(o.states, "\n  "), strings.Join(clean.states, "\n  ")),
			"the projection depends on the order of events or on the clock, or its event key is not stable. " +
				"With a Version, each event must carry the whole state. Set Scenario.Ordered if sessions guarantee the order."
	}
	return "", ""
}

// judgeTask compares the end of a task with was, its end in the run without faults.
func (o *observation) judgeTask(c, was claim.Claim) (problem, cause string) {
	pending, _ := c.PendingStep()
	switch {
	case compensatedByFault(c, was):
		return fmt.Sprintf("a fault started the compensations: %s. The steps are %v", c.Workflow.Undoing, stepsOf(c)),
			"a step ignores an error, or reports it in its result, and the workflow takes that for a refusal. Return the error from the step."
	case c.Failure == nil && was.Failure != nil:
		return "the task completed, and without faults it fails: " + was.Failure.Description, "a step ignores an error, or the downstream rejects a request only once."
	case c.Failure == nil, sameEnd(c, was):
	case c.Failure.Reason == message.WorkflowFailed:
		return fmt.Sprintf("the workflow function returned an error only after a fault: %s. The steps are %v", c.Failure.Description, stepsOf(c)),
			"a step ignores an error or reports it in its result, or the workflow has a deadline that is shorter than a takeover."
	case c.Effect() != journal.EffectUnknown:
		// No injected fault is a rejection, so the handler cannot know that a call failed.
		return fmt.Sprintf("the task failed as not applied, with effect %s, after %d effects: %s", c.Effect(), o.effects, o.failure()), finalAfterLoss
	case !c.Repeatable(), rejected(was, pending.Name): // a rejection does not show what became of the earlier call
	case rejectedWithoutResponse(c):
		return "an idempotent task was not retried after a lost response: " + o.failure(), finalAfterLoss
	default:
		return "an idempotent task failed after one fault: " + o.failure(),
			"the handler does not accept the downstream's response to a repeated key, or it has too few attempts."
	}
	return "", ""
}

func sameEnd(c, was claim.Claim) bool {
	return c.Failure != nil && was.Failure != nil && c.Failure.Reason == was.Failure.Reason && c.Failure.Outcome == was.Failure.Outcome
}

// compensatedByFault reports whether a workflow has started to compensate although it does
// not without faults, or although the outcome of one of its steps is unknown.
func compensatedByFault(c, was claim.Claim) bool {
	if c.Workflow == nil || c.Workflow.Undoing == "" {
		return false
	}
	pending, _ := c.PendingStep()
	return was.Workflow == nil || was.Workflow.Undoing == "" || c.Effect() == journal.EffectUnknown && pending.Kind != journal.KindUndo
}

// rejected reports whether the downstream has rejected a step of a task.
func rejected(c claim.Claim, step string) bool {
	if pending, ok := c.PendingStep(); ok && pending.Name == step && c.Failure != nil {
		return c.Failure.Reason == message.DownstreamRejected
	}
	return slices.ContainsFunc(stepsOf(c), func(s Step) bool { return s.Name == step && s.Outcome == "rejected" })
}

// compareEndpoints describes an endpoint with too many effects and one with too few, if any.
func compareEndpoints(got, want map[string]int) (more, fewer string) {
	for _, endpoint := range slices.Concat(slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want))) {
		text := fmt.Sprintf("%s applied %d effects, want %d", endpoint, got[endpoint], want[endpoint])
		if got[endpoint] > want[endpoint] {
			more = cmp.Or(more, text)
		} else if got[endpoint] < want[endpoint] {
			fewer = cmp.Or(fewer, text)
		}
	}
	return more, fewer
}

// unexpectedLetter returns a dead letter whose reason is not that of a task which fails
// without faults, or nil.
func (o *observation) unexpectedLetter(clean *observation) *DeadLetter {
	for _, letter := range o.dead {
		if !slices.ContainsFunc(clean.claims, func(c claim.Claim) bool {
			return c.Failure != nil && c.Failure.Reason == letter.Reason && c.Failure.Outcome == o.scenario.WantFailure
		}) {
			return &letter
		}
	}
	return nil
}

const effectLost = "the handler ignores an error, or its lookup finds an effect that does not exist."

const finalAfterLoss = "the handler returns Permanent or RetryAfter after a timeout or a lost response. Return a plain error when the outcome is unknown."

// rejectedWithoutResponse reports whether a handler ended its task although its last
// request had no response.
func rejectedWithoutResponse(c claim.Claim) bool {
	if c.Status != claim.StatusFailed || c.Failure.Reason != message.DownstreamRejected || len(c.Attempts) == 0 {
		return false
	}
	calls := slices.DeleteFunc(slices.Clone(c.Attempts[len(c.Attempts)-1].Calls), func(r claim.CallRecord) bool { return r.Kind != "" })
	return len(calls) > 0 && calls[len(calls)-1].Status == 0
}

func (o *observation) judgeClean() (problem, cause string) {
	if first, second, found := o.pair(func(a, b Call) bool { return a.sharesKey(b) && a.Status/100 == 2 }); found {
		cause = "the handler makes two calls under one key, so the downstream may drop the second. Use HandleSteps, which gives each call its own key."
		if slices.ContainsFunc(o.claims, func(c claim.Claim) bool { return c.Workflow != nil && strings.HasPrefix(first.key(), c.ID) }) {
			cause = "a step makes two calls under one key, so the downstream may drop the second. Use one RunStep per call: in a loop, one per item, each with its own name."
		}
		return fmt.Sprintf("key %q was used for two calls:\n  %.300s\n  %.300s", first.key(), first.request(), second.request()), cause
	}
	const setup = "the scenario is incomplete: check its type, payload, downstream and Effects."
	more, fewer := compareEndpoints(o.byEndpoint, o.scenario.WantEffectsByEndpoint)
	switch want, letter := o.scenario.WantEffects, o.unexpectedLetter(o); {
	case !o.finished:
		return "the run without faults did not finish", setup
	case len(o.unsent) > 0:
		return fmt.Sprintf("the task finished before signal %q was due: %s", o.unsent[0].Name, o.ends()), "the workflow does not wait for that name, or Signal.After exceeds its timeout."
	case letter != nil:
		return fmt.Sprintf("the run without faults failed: %s\n%s", letter.failure(), o.ends()), setup + " If the task is meant to fail, set WantFailure to its effect."
	case o.scenario.WantFailure != "" && len(o.dead) == 0:
		return fmt.Sprintf("the run without faults did not fail with effect %s: %s", o.scenario.WantFailure, o.ends()), setup
	case o.effects == 0 && o.scenario.WantFailure != journal.EffectNone && (len(o.claims) > 0 || len(o.states) == 0):
		return "the run without faults had no effect", setup
	case o.scenario.WantEffectsByEndpoint != nil && more+fewer != "":
		return fmt.Sprintf("without faults, %s: %s", cmp.Or(more, fewer), o.ends()), "the handler makes other calls than WantEffectsByEndpoint lists."
	case want != 0 && o.effects != want:
		return fmt.Sprintf("the downstream applied %d effects without faults, want %d", o.effects, want), "the handler repeats a call, or makes two calls under one key."
	}
	return "", ""
}

// whyRepeated explains a surplus effect from the last request that was sent twice.
func (o *observation) whyRepeated() string {
	first, second, found := o.pair(func(a, b Call) bool { return a.request() == b.request() })
	if !found {
		first, second, found = o.pair(func(a, b Call) bool { return a.URL.Path == b.URL.Path })
	}
	retriedByHandler := func(c claim.Claim) bool { // a worker waits at least a second before it retries a step
		return !c.Plan.Idempotent && c.Fence == 1 || c.Workflow != nil && found && second.At.Sub(first.At) < time.Second
	}
	switch {
	case found && slices.Contains(o.readOnly, second.request()):
		return fmt.Sprintf("%s %s had an effect in a ReadOnly step, which is repeated without a key. Declare the step Idempotent or AtMostOnce. "+
			"If the request only reads, serve it from a handler that counts no effect.", second.Method, second.URL.Path)
	case !found && o.repeatedRead():
		return "a repeated GET or HEAD was counted as an effect. If it only reads, serve it from a handler that counts no effect. Otherwise send Task.IdempotencyKey."
	case (!found || first.key() == "") && slices.ContainsFunc(o.claims, retriedByHandler):
		return "an at-most-once handler retries by itself. Remove its retry loop, and turn off retries in its SDK."
	case !found:
		return "a retry was not deduplicated. Pass Task.IdempotencyKey to the downstream, and check that it honours the key."
	case first.key() != second.key():
		return fmt.Sprintf("the key changes between attempts (%q, then %q). Send Task.IdempotencyKey.", first.key(), second.key())
	case first.key() == "" && !slices.ContainsFunc(o.claims, func(c claim.Claim) bool { return strings.Contains(fmt.Sprint(first.Header), c.ID) }):
		return "the key is not sent. Put Task.IdempotencyKey where the downstream expects it."
	}
	return "the downstream ignores the key. Check the header name, or declare the handler AtMostOnce."
}

func (o *observation) repeatedRead() bool {
	for i, second := range o.calls {
		if isRead(second.Method) && slices.ContainsFunc(o.calls[:i], func(first Call) bool { return first.request() == second.request() }) {
			return true
		}
	}
	return false
}

func (o *observation) failure() string {
	if len(o.dead) == 0 {
		return "see the diagram"
	}
	return o.dead[0].failure()
}

func (d DeadLetter) failure() string { return d.Reason + ": " + d.Description }

// ends describes how each task has ended.
func (o *observation) ends() string {
	var ends []string
	for _, c := range o.claims {
		ends = append(ends, fmt.Sprintf("%s with effect %s and steps %v", c.Status, c.Effect(), stepsOf(c)))
	}
	return strings.Join(ends, "; ")
}

// pair returns the last two writing calls, in order, that satisfy match.
func (o *observation) pair(match func(first, second Call) bool) (first, second Call, found bool) {
	writes := slices.DeleteFunc(slices.Clone(o.calls), func(c Call) bool { return isRead(c.Method) })
	for i, second := range slices.Backward(writes) {
		for _, first := range slices.Backward(writes[:i]) {
			if match(first, second) {
				return first, second, true
			}
		}
	}
	return Call{}, Call{}, false
}

// request returns what must not change between attempts. The boundary of a multipart body
// is random and carries no data.
func (c Call) request() string {
	body := c.Body
	if _, params, err := mime.ParseMediaType(c.Header.Get("Content-Type")); err == nil && params["boundary"] != "" {
		body = strings.ReplaceAll(body, params["boundary"], "")
	}
	return c.Method + " " + c.URL.String() + " " + body
}

func (c Call) sharesKey(other Call) bool {
	return c.key() != "" && c.key() == other.key() && c.URL.Host == other.URL.Host
}

var keyName = regexp.MustCompile(`(?i)idempoten|dedup|(repeatability|paypal)-request-id`)

// key returns a request's idempotency key, if its header or field has a well-known name.
func (c Call) key() string {
	fields := url.Values{}
	var object map[string]json.RawMessage
	if json.Unmarshal([]byte(c.Body), &object) == nil {
		for name, value := range object {
			fields.Set(name, strings.Trim(string(value), `"`))
		}
	} else if form, err := url.ParseQuery(c.Body); err == nil {
		fields = form
	}
	return cmp.Or(findKey(url.Values(c.Header)), findKey(c.URL.Query()), findKey(fields))
}

func findKey(fields url.Values) string {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if keyName.MatchString(name) {
			return fields.Get(name)
		}
	}
	return ""
}
