package oneeffecttest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"oneeffect/internal/claim"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// judge returns what is wrong with a run and its likely cause, or two empty strings. clean
// is nil when o is itself the run without faults.
func (o *observation) judge(clean *observation) (problem, cause string) {
	if clean == nil {
		return o.judgeClean()
	}
	if first, second, found := o.pair(func(a, b Call) bool { return a.sharesKey(b) && a.request() != b.request() }); found {
		return fmt.Sprintf("key %q was sent with two different requests:\n  %.300s\n  %.300s", first.key(), first.request(), second.request()),
			"the request changes between attempts, for example because it contains a timestamp or a random value. Build it from the payload and Task.FirstCallAt."
	}
	want := clean.effects
	failed, uncertain := 0, false
	for _, c := range o.claims {
		if c.Status == claim.StatusFailed {
			failed++
			uncertain = uncertain || c.Effect() == journal.EffectUnknown
		}
	}
	switch {
	case o.effects > want:
		return fmt.Sprintf("the downstream applied %d effects, want %d", o.effects, want), o.whyRepeated()
	case !o.finished:
		return "the work did not finish within Scenario.Timeout", "the handler keeps failing after the fault. See the warnings below."
	case failed > 0 && !uncertain:
		// No injected fault is a rejection, so the handler cannot know that a call failed.
		return fmt.Sprintf("the task failed as not applied, and the downstream applied %d of %d effects: %s", o.effects, want, o.failure()),
			finalAfterLoss
	case slices.ContainsFunc(o.claims, func(c claim.Claim) bool { return c.Plan.Idempotent && rejectedWithoutResponse(c) }):
		return "an idempotent task was not retried after a lost response: " + o.failure(), finalAfterLoss
	case slices.ContainsFunc(o.claims, func(c claim.Claim) bool { return c.Status == claim.StatusFailed && c.Plan.Idempotent }):
		return "an idempotent task failed after one fault: " + o.failure(),
			"the handler does not accept the downstream's response to a repeated key, or it has too few attempts."
	case failed == 0 && len(o.dead) > 0:
		return "a message was dead-lettered: " + o.failure(), "the handler or projection depends on the order of messages. Set Scenario.Ordered if sessions guarantee it."
	case failed == 0 && o.effects < want:
		return fmt.Sprintf("the task completed with %d effects, want %d", o.effects, want), "the handler ignores an error, or its lookup finds an effect that does not exist."
	case !slices.Equal(o.states, clean.states):
		return fmt.Sprintf("the final states are\n  %s\nwant\n  %s", strings.Join(o.states, "\n  "), strings.Join(clean.states, "\n  ")),
			"the projection depends on the order of events or on the clock, or its event key is not stable. " +
				"With a Version, each event must carry the whole state. Set Scenario.Ordered if sessions guarantee the order."
	}
	return "", ""
}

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
		return fmt.Sprintf("key %q was used for two calls:\n  %.300s\n  %.300s", first.key(), first.request(), second.request()),
			"the handler makes two calls under one key, so the downstream may drop the second. Use HandleSteps, which gives each call its own key."
	}
	const setup = "the scenario is incomplete: check its type, payload, downstream and Effects."
	switch want := o.scenario.WantEffects; {
	case !o.finished:
		return "the run without faults did not finish", setup
	case len(o.dead) > 0:
		return "the run without faults failed: " + o.failure(), setup
	case o.effects == 0 && (len(o.claims) > 0 || len(o.states) == 0):
		return "the run without faults had no effect", setup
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
	switch {
	case (!found || first.key() == "") && slices.ContainsFunc(o.claims, func(c claim.Claim) bool { return !c.Plan.Idempotent && c.Fence == 1 }):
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

func (o *observation) failure() string {
	if len(o.dead) == 0 {
		return "see the diagram"
	}
	return o.dead[0].Reason + ": " + o.dead[0].Description
}

// pair returns the last two writing calls, in order, that satisfy match.
func (o *observation) pair(match func(first, second Call) bool) (first, second Call, found bool) {
	writes := slices.DeleteFunc(slices.Clone(o.calls), func(c Call) bool { return c.Method == http.MethodGet || c.Method == http.MethodHead })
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
