package yamlhandler

import (
	"context"
	"errors"
	"slices"
	"strings"

	"oneeffect/internal/httpcall"
	"oneeffect/internal/jq"
)

type responseEntry struct {
	Success  scalar `yaml:"success"`
	Rejected scalar `yaml:"rejected"`
	Retry    scalar `yaml:"retry"`
}

const (
	ruleSuccess  = "success"
	ruleRejected = "rejected"
	ruleRetry    = "retry"
)

// rule is a declared test of a response.
type rule struct {
	name     string
	expr     *jq.Expr
	bodyOnly bool // it reads neither the status nor the headers
}

// rules returns the declared rules in the order of evaluation.
func (p *parser) rules(e responseEntry) (rules []rule) {
	add := func(name string, s scalar) {
		if s.present() {
			rules = append(rules, rule{name, p.condition(s), !mentions(s.value, "status|headers")})
		}
	}
	add(ruleSuccess, e.Success)
	add(ruleRejected, e.Rejected)
	add(ruleRetry, e.Retry)
	return rules
}

// match returns the name of the first rule that matches or fails. The success of an
// operation that will be polled is not decided here.
func (d Request) match(ctx context.Context, r *response, in input, polls bool) (string, error) {
	// A gateway's error page is not the body that the rules were written for:
	// '.body.error == null' must not turn an empty 503 into a success.
	gateway := (r.Status >= 500 || httpcall.StatusClass(r.Status) != "") && !r.structured()
	for _, rule := range d.rules {
		if polls && rule.name == ruleSuccess || gateway && rule.bodyOnly {
			continue
		}
		if matches, err := r.test(ctx, rule.expr, in); matches || err != nil && !gateway {
			return rule.name, err
		}
	}
	return "", nil
}

// addTo adds status, headers and body to the input of expressions. A body that is
// not JSON is a string, and an empty one is null.
func (r *response) addTo(in input) {
	headers := make(input, len(r.Header))
	for name, values := range r.Header {
		headers[strings.ToLower(name)] = strings.Join(values, ", ")
	}
	in["status"], in["headers"] = r.Status, headers
	if r.err != nil || len(r.Body) == 0 {
		return
	}
	in["body"], _ = jq.Lazy(r.Body)
}

// test evaluates an optional condition.
func (r *response) test(ctx context.Context, e *jq.Expr, in input) (bool, error) {
	if e == nil {
		return false, nil
	}
	if r.err != nil && strings.Contains(e.String(), "body") {
		return false, r.err
	}
	return holds(ctx, e, in)
}

// holds evaluates a condition.
func holds(ctx context.Context, e *jq.Expr, in input) (bool, error) {
	v, err := e.Eval(context.WithoutCancel(ctx), in) // waiting for other evaluations must not lose a response
	// These are true in jq, but '.body.items | length' must not find an effect.
	if _, isBool := v.(bool); !isBool && slices.Contains([]string{`0`, `""`, `[]`, `{}`}, string(jq.Encode(v))) {
		return false, errors.New("the condition is zero or empty, which is ambiguous: compare it, as in 'length > 0'")
	}
	return jq.Truthy(v), err
}
