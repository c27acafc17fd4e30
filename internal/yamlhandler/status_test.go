package yamlhandler

import (
	"testing"

	"oneeffect/internal/message"
)

func TestStatusRules(t *testing.T) {
	keyed := Request{Keyed: true}
	declaring := Request{Keyed: true, InProgress: 409}
	keyless := Request{}
	outcome := func(effect message.Effect, retry, free bool) message.Outcome {
		return message.Outcome{Effect: effect, Retry: retry, Free: free}
	}
	yes, no, unknown := message.EffectApplied, message.EffectNotApplied, message.EffectUnknown
	for _, c := range []struct {
		name     string
		declared Request
		status   []int
		replayed bool
		want     message.Outcome
	}{
		{"any 2xx is applied", keyed, []int{200, 201, 202, 204, 299}, false, outcome(yes, false, false)},
		{"a replayed 2xx is applied", keyed, []int{200}, true, outcome(yes, false, false)},
		{"a keyless 2xx is applied", keyless, []int{200, 201}, false, outcome(yes, false, false)},
		{"409 waits where it is declared", declaring, []int{409}, false, outcome(unknown, true, true)},
		{"409 is permanent where it is not", keyed, []int{409}, false, outcome(no, false, false)},
		{"422 is permanent", declaring, []int{422}, false, outcome(no, false, false)},
		{"401, 425 and 429 were rejected and wait", keyed, []int{401, 425, 429}, false, outcome(no, true, true)},
		{"503 waits but nobody knows", keyed, []int{503}, false, outcome(unknown, true, true)},
		{"408 and other 5xx are asked again", keyed, []int{408, 500, 501, 502, 504, 599}, false, outcome(unknown, true, false)},
		{"a stored 5xx is final", keyed, []int{500, 503}, true, outcome(unknown, false, false)},
		{"other 4xx are permanent", keyed, []int{400, 403, 404, 405, 410, 413, 415, 451}, false, outcome(no, false, false)},
		{"307 and 308 did nothing here", keyed, []int{307, 308}, false, outcome(no, false, false)},
		{"other redirects may have", keyed, []int{301, 302, 303}, false, outcome(unknown, false, false)},
		{"a status HTTP does not know is unknown", keyed, []int{101, 600, 999}, false, outcome(unknown, false, false)},
		{"keyless: refused is final", keyless, []int{400, 401, 409, 422, 425, 429}, false, outcome(no, false, false)},
		{"keyless: unknown is final", keyless, []int{408, 500, 502, 503}, false, outcome(unknown, false, false)},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, status := range c.status {
				got := c.declared.restrict(c.declared.meaningOf(status, c.replayed).outcome(""))
				if got.Effect != c.want.Effect || got.Retry != c.want.Retry || got.Free != c.want.Free {
					t.Errorf("%d is %+v, want %+v", status, got, c.want)
				}
			}
		})
	}
}
