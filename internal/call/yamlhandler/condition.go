package yamlhandler

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"oneeffect/internal/decode/jq"
)

// condition is a jq expression from handlers.yaml that tests a response, such as response.success.
type condition struct {
	name         string // as in handlers.yaml, such as response.success
	verdict      verdict
	expr         *jq.Expr
	alternatives []alternative
}

// alternative is one operand of a condition's "or". '.status == 409 or .body.error == null' has two.
//
// An error response may come from a gateway instead of the API, so a test of the body alone is trusted less than a test
// of the status. Trust is decided for each operand separately. Otherwise the status test in the example would make a
// match of the body test trusted too.
type alternative struct {
	*jq.Expr
	statuses jq.Compared
}

// condition compiles an optional condition. It returns nil if there is none, or after an error.
func (p *parser) condition(name string, v verdict, s scalar) *condition {
	e := p.responseExpr(s)
	if e == nil {
		return nil
	}
	c := &condition{name: name, verdict: v, expr: e}
	for _, part := range e.Alternatives() {
		c.alternatives = append(c.alternatives, alternative{part, part.Compares("status")})
	}
	p.checkGatewayResponses(s.line, c)
	return c
}

// responseExpr compiles an optional expression over a response.
func (p *parser) responseExpr(s scalar) *jq.Expr {
	if !s.present() {
		return nil
	}
	return p.compile(s.line, p.source(s), responseInputs, jq.Compile)
}

// match is the result of testing a condition.
type match int

const (
	unmatched match = iota
	unproven        // true, but ignored: the response may come from a gateway instead of the API
	proven
)

// test evaluates the condition. A nil condition never matches. A match is "unproven" if it cannot be trusted, because a
// gateway may have written the response instead of the API (see [response.requires]). The jq input must already include
// the response.
func (c *condition) test(ctx context.Context, r *response, in input) (match, error) {
	if c == nil {
		return unmatched, nil
	}
	required := r.requires(c.verdict)
	if required == impossible {
		return unmatched, nil
	}
	matches, err := false, r.err
	if err == nil || !c.expr.MayRead("body") {
		matches, err = holds(ctx, c.expr, in)
	}
	switch {
	case err != nil && (fromGateway(r.Status) || r.IsErrorPage()): // the condition was written for the API's body, not for a gateway's error
		return unmatched, nil
	case err != nil || !matches:
		return unmatched, err
	case required == anyMatch || slices.ContainsFunc(c.alternatives, func(a alternative) bool { return a.proves(ctx, required, r, in) }):
		return proven, nil
	}
	return unproven, nil
}

// names reports whether the condition compares .status with this number.
func (c *condition) names(status int) bool {
	compared := c.expr.Compares("status")
	return slices.Contains(compared.Equal, status) || slices.Contains(compared.Unequal, status)
}

// proves reports whether this operand of a condition's "or" matches the response in a way that can be trusted. The
// argument "required" names what the operand must test to be trusted, such as the exact status or the body's content.
func (a alternative) proves(ctx context.Context, required proof, r *response, in input) bool {
	switch {
	case !a.holdsWith(ctx, in, nil):
		return false
	case slices.Contains(a.statuses.Equal, r.Status):
		return true
	case required == statusNumber:
		return false
	case required == statusRange:
		return slices.ContainsFunc(a.statuses.AtLeast, func(from int) bool { return from >= 300 && from <= r.Status })
	}
	return a.needsStatusOrHeader(ctx, in) || required == bodyContent && a.needsBody(ctx, r, in)
}

// needsStatusOrHeader reports whether a jq condition that matched a response did so because of its status or
// headers. It evaluates the expression again with other statuses and without headers. Inspecting the syntax would
// be unreliable: .status may be a field of the body, or reach its comparison through a variable or a function.
func (a alternative) needsStatusOrHeader(ctx context.Context, in input) bool {
	others := slices.Concat([]int{0, 200, 999}, a.statuses.Equal, a.statuses.Unequal)
	return a.MayRead("headers") && !a.holdsWith(ctx, in, input{"headers": input{}}) ||
		a.MayRead("status") && slices.ContainsFunc(others, func(status int) bool { return a.falseWith(ctx, in, input{"status": status}) })
}

// otherValues is a jq expression that changes every value of a body, and keeps its field names.
var otherValues = sync.OnceValues(func() (*jq.Expr, error) {
	return jq.Compile(`.body | walk(if type == "string" then "?" elif type == "number" then . + 1 elif type == "boolean" then not else . end)`)
})

// needsBody reports whether this part of a jq condition matches because of something that the response body
// contains. A test for absence, such as '.body.error == null', does not count.
func (a alternative) needsBody(ctx context.Context, r *response, in input) bool {
	if !a.MayRead("body") {
		return r.successful() && !a.MayRead("headers") // a constant such as "done: true" is trusted on a 2xx
	}
	var blank jq.Value = "" // an empty value of the same type as the body
	if r.structured() {
		blank = []jq.Value{}
	}
	isObject := jsontext.Value(r.Body).Kind() == '{'
	if !a.holdsWith(ctx, in, input{"body": input{}}) && (isObject || !a.holdsWith(ctx, in, input{"body": blank})) {
		return true
	}
	// The expression also matches an empty body, yet this match may depend on the body's content, as with
	// 'IN(.body.error.code; null, "duplicate")'. To find out, change the body's values and evaluate it again.
	change, err := otherValues()
	if err != nil || !r.structured() || len(r.Body) > maxStored {
		return false
	}
	other, err := change.Eval(context.WithoutCancel(ctx), in)
	return err == nil && a.falseWith(ctx, in, input{"body": other})
}

// anyPage stands for an HTML page whose text a condition's author did not foresee.
const anyPage = `<!DOCTYPE html><html><head><title>?</title></head><body><h1>?</h1></body></html>`

// usualPage has the words of common error and maintenance pages, which a condition's text may match by accident.
const usualPage = `<!DOCTYPE html><html><head><title>404 Not Found, 405 Not Allowed</title></head><body><h1>An error occurred</h1>` +
	`<p>The page was not found, or is temporarily unavailable for maintenance. Please try again later. We use cookies.</p></body></html>`

// believesPage reports whether a gateway's HTML page with this status could match the condition and be trusted.
func (c *condition) believesPage(status int) bool {
	return c.believes(status, anyPage) || c.believes(status, usualPage)
}

// recognisesPage reports whether the condition matches the HTML page r because of something that this page contains,
// and that other pages do not. c may be nil.
func (c *condition) recognisesPage(ctx context.Context, r *response, in input) bool {
	return c != nil && slices.ContainsFunc(c.alternatives, func(a alternative) bool {
		return a.holdsWith(ctx, in, nil) && !a.holdsWith(ctx, in, input{"body": anyPage}) && !a.holdsWith(ctx, in, input{"body": usualPage}) && a.needsBody(ctx, r, in)
	})
}

// matchesByStatus reports whether an operand of the condition matches r, and names its status. c may be nil.
func (c *condition) matchesByStatus(ctx context.Context, r *response, in input) bool {
	return c != nil && slices.ContainsFunc(c.alternatives, func(a alternative) bool { return a.proves(ctx, statusNumber, r, in) })
}

// holdsWith reports whether a's jq expression is true when the fields in replaced override those of the input.
func (a alternative) holdsWith(ctx context.Context, in, replaced input) bool {
	matches, err := holds(ctx, a.Expr, replace(in, replaced))
	return matches && err == nil
}

// falseWith reports whether a's jq expression is false when the fields in replaced override those of the input. It
// differs from !holdsWith if the evaluation fails: both methods then return false.
func (a alternative) falseWith(ctx context.Context, in, replaced input) bool {
	matches, err := holds(ctx, a.Expr, replace(in, replaced))
	return !matches && err == nil
}

func replace(in, fields input) input {
	in = maps.Clone(in)
	maps.Copy(in, fields)
	return in
}

// holds reports whether the jq expression e is true for the input.
func holds(ctx context.Context, e *jq.Expr, in input) (bool, error) {
	// Eval may have to wait for other evaluations. Ignore cancellation, or a timeout during that wait would discard a
	// response that has already arrived.
	v, err := e.Eval(context.WithoutCancel(ctx), in)
	// jq treats 0, "", [] and {} as true. Reject these results. Otherwise a lookup with the condition
	// '.body.items | length' would report the effect as found although the list is empty.
	if _, isBool := v.(bool); !isBool && slices.Contains([]string{`0`, `""`, `[]`, `{}`}, string(jq.Encode(v))) {
		return false, errors.New("the condition is zero or empty, which is ambiguous: compare it, as in 'length > 0'")
	}
	return jq.Truthy(v), err
}

// addTo adds the response's status, headers and body to the input of jq expressions. A body that is not JSON
// becomes a string, and an empty body becomes null.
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
