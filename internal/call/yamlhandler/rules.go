package yamlhandler

import (
	"context"
	"net/http"
	"time"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/decode/jq"
)

type responseEntry struct {
	Throttled    scalar `yaml:"throttled"`
	Unauthorized scalar `yaml:"unauthorized"`
	Success      scalar `yaml:"success"`
	Rejected     scalar `yaml:"rejected"`
	Retry        scalar `yaml:"retry"`
	RetryAfter   scalar `yaml:"retryAfter"`
}

// rules are the compiled fields of a handler's response section. Each may be nil.
type rules struct {
	throttled, unauthorized  *condition // these two also apply to the responses of polls, lookups and health checks
	success, rejected, retry *condition
	retryAfter               *jq.Expr
}

func (p *parser) rules(e responseEntry) rules {
	meansStatus := func(name string, s scalar) *condition {
		c := p.condition(name, notApplied, s)
		if c != nil && c.expr.MayRead("headers") && !c.expr.MayRead("status") && !c.expr.MayRead("body") {
			p.warnf(s.line, "%s also matches a success that has this header: test .status too", name)
		}
		return c
	}
	return rules{
		throttled:    meansStatus("response.throttled", e.Throttled),
		unauthorized: meansStatus("response.unauthorized", e.Unauthorized),
		success:      p.condition("response.success", callApplied, e.Success),
		rejected:     p.condition("response.rejected", notApplied, e.Rejected),
		retry:        p.condition("response.retry", notApplied, e.Retry),
		retryAfter:   p.responseExpr(e.RetryAfter),
	}
}

func (s rules) declared() bool { return s != rules{} }

// first returns the first of the conditions, such as response.rejected, that matches r or cannot be evaluated. It
// skips a match if the response may have come from a gateway, and records that condition in r.unproven.
func (r *response) first(ctx context.Context, in input, conditions ...*condition) (*condition, error) {
	for _, c := range conditions {
		switch m, err := c.test(ctx, r, in); {
		case m == proven || err != nil:
			return c, err
		case m == unproven:
			r.unproven = c
		}
	}
	return nil, nil
}

// translate changes the status to 429 or 401 if response.throttled or response.unauthorized matches, and applies
// response.retryAfter. The response is then handled like a real one with that status.
// translate returns the condition that matched. If none did, and one could not be evaluated on a 2xx response, it
// returns that condition and its error. On any other status, evaluation errors are ignored.
func (s rules) translate(ctx context.Context, r *response, in input) (c *condition, err error) {
	for i, declared := range []*condition{s.throttled, s.unauthorized} {
		matched, failure := r.first(ctx, in, declared)
		if matched != nil && failure == nil {
			r.Status, c, err = []int{http.StatusTooManyRequests, http.StatusUnauthorized}[i], matched, nil
			break
		}
		if failure != nil && r.successful() {
			c, err = matched, failure
		}
	}
	if r.Status == http.StatusTooManyRequests || r.Status == http.StatusServiceUnavailable {
		s.setRetryAfter(ctx, r, in)
	}
	return c, err
}

// setRetryAfter evaluates the YAML expression response.retryAfter. If the result is a positive wait, it replaces
// the Retry-After header. Call it only for a response that asks the client to wait, because many APIs send the end
// of their quota period with every response.
func (s rules) setRetryAfter(ctx context.Context, r *response, in input) {
	if s.retryAfter == nil {
		return
	}
	text, err := evalText(context.WithoutCancel(ctx), s.retryAfter, in)
	if declared := (http.Header{"Retry-After": {text}, "Date": r.Header["Date"]}); err == nil && httpcall.RetryAfter(declared, time.Now()) > 0 {
		r.Header.Set("Retry-After", text)
	}
}
