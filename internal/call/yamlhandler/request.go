package yamlhandler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/content"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// input is the object that a handler's jq expressions are evaluated on.
type input = map[string]jq.Value

// The fields that a handler's jq expressions can read, before and after the HTTP response has arrived.
var (
	requestInputs  = jq.Inputs{Fields: append([]string{"payload", "id", "key", "firstCallAt", "steps"}, content.FieldNames...), Data: "payload"}
	responseInputs = jq.Inputs{Fields: append([]string{"status", "headers", "body"}, requestInputs.Fields...), Data: "body"}
	linkInputs     = jq.Inputs{Fields: []string{"status", "headers", "body"}, Data: "body"} // for an expression that finds the poll URL
)

func (d Request) input(c handler.Call) input {
	steps := make(input, len(c.Results))
	for name, result := range c.Results {
		step := input{}
		if result.Ref != "" {
			step["ref"] = result.Ref
		}
		if value, ok := jq.Lazy(result.Value); ok {
			step["value"] = value
		}
		steps[name] = step
	}
	in := input{
		"id": c.Task, "key": cmp.Or(d.Form, Bare).Write(cmp.Or(c.Key, c.NewKey, message.Key(c.Task, c.Step))),
		"firstCallAt": c.FirstCallAt.UTC().Format(time.RFC3339), "steps": steps,
	}
	if payload, ok := jq.Lazy(c.Payload); ok {
		in["payload"] = payload
	}
	d.addMessage(in, c.Source)
	addDue(in, c.Payload, d.dueZone)
	return in
}

// hasExpressions reports whether the call may evaluate jq expressions, and so needs their input to be built.
func (d Request) hasExpressions() bool {
	return d.url != nil || d.body != nil || d.text != nil || d.rules.declared() || d.poll != nil ||
		slices.ContainsFunc(d.headers, func(h header) bool { return len(h.value.exprs) > 0 })
}

// outgoing is a request without its credentials and trace headers.
type outgoing struct {
	method string
	url    *url.URL
	header http.Header
	body   []byte
}

func baseHeader(userAgent string) http.Header {
	return http.Header{
		"Accept":     {"application/json, application/problem+json;q=0.9, */*;q=0.1"},
		"User-Agent": {userAgent},
	}
}

// prepare checks the payload, builds the request and reserves memory for its body.
func (h *caller) prepare(ctx context.Context, x *exchange, in input) (outgoing, error) {
	ctx, cancel := context.WithTimeout(ctx, h.declared.Timeout/2) // leave time for the request
	defer cancel()
	if err := checkPayload(ctx, h.checks, in); err != nil {
		return outgoing{}, err
	}
	r, err := h.build(ctx, x.Call, in)
	size := len(r.body)
	if err != nil || size <= len(x.Payload)+unreserved || x.buffers.tryRequest(size) {
		return r, err
	}
	// Wait for memory, then build the request again. r is not reused, so its body can be garbage collected meanwhile.
	if err := x.buffers.awaitRequest(ctx, size); err != nil {
		return outgoing{}, err
	}
	return h.build(ctx, x.Call, in)
}

// unprepared returns the outcome of a call whose request could not be built. The outcome fails the task only if every
// attempt would get the same error.
func unprepared(err error) handler.Outcome {
	o := notSent(httpcall.Rejected, "cannot build the request from the payload")
	if errors.Is(err, jq.ErrInterrupted) || errors.Is(err, errNoMemory) {
		o = notSent(httpcall.Deferred, "the worker is stopping, or could not build the request in half of request.timeout: if this repeats, simplify the expression or raise the timeout")
	} else if errors.Is(err, jq.ErrInternal) {
		o = notSent(httpcall.Deferred, "cannot build the request")
	}
	return unbuilt(o, err)
}

// unbuilt adds to o the error that prevented building an HTTP request. o.Description is logged, so it reports only
// an exceeded jq limit or an internal jq error. Other errors may quote the payload or a variable, and go only
// into o.Detail.
func unbuilt(o handler.Outcome, err error) handler.Outcome {
	o.Detail = err.Error()
	if errors.Is(err, jq.ErrLimit) {
		where, limit, _ := strings.Cut(o.Detail, jq.ErrLimit.Error())
		o.Description += fmt.Sprintf(": %v%s: simplify the expression, or send a smaller payload", jq.ErrLimit, limit)
		o.Detail = strings.TrimSuffix(where, ": ")
	} else if errors.Is(err, jq.ErrInternal) {
		o.Description += ": " + jq.ErrInternal.Error()
		o.Detail = strings.Replace(o.Detail, jq.ErrInternal.Error()+": ", "", 1)
	}
	return o
}

// build builds the HTTP request, which is the same on every attempt. Its errors may quote the payload.
func (h *caller) build(ctx context.Context, c handler.Call, in input) (r outgoing, err error) {
	d := &h.declared
	r = outgoing{method: d.Method, url: h.origin, header: baseHeader(h.userAgent)}
	if d.url != nil {
		if r.url, err = d.url.renderURL(ctx, in, escapeURL); err != nil {
			return r, fmt.Errorf("url: %w", err)
		}
	}
	if r.body, err = d.renderBody(ctx, c, in); err != nil {
		return r, fmt.Errorf("body: %w", err)
	}
	switch d.encoding {
	case formBody:
		r.header.Set("Content-Type", formType)
	case textBody:
		r.header.Set("Content-Type", "text/plain; charset=utf-8")
	case payloadBody, jsonBody:
		r.header.Set("Content-Type", "application/json")
	}
	if d.Idempotent && d.Header != "" {
		r.header.Set(d.Header, d.Form.Write(c.Key))
	}
	if d.Scheme == Repeatability {
		r.header.Set(repeatabilityFirstSent, c.FirstCallAt.UTC().Format(http.TimeFormat))
	}
	return r, renderHeaders(ctx, d.headers, in, r.header)
}

// payloadCheck evaluates part of a later request in advance. If the payload cannot produce that request, the task
// fails before its first call.
type payloadCheck struct {
	name string
	run  func(context.Context, input) error
}

// payloadChecks returns the checks that run before a task's first call. They test whether the payload works in the
// steps' "when" conditions, the lookups and the later calls. They leave out steps that are skipped for that
// payload, and expressions that need an earlier step's result.
func (d Declared) payloadChecks() (checks []payloadCheck) {
	for i, r := range d.Requests {
		switch own := r.payloadChecks(i > 0); {
		case r.when == nil:
			checks = append(checks, own...)
		case !r.when.MayRead("steps"):
			checks = append(checks, payloadCheck{"step " + r.Step, func(ctx context.Context, in input) error {
				if runs, err := r.runs(ctx, in); !runs {
					return err
				}
				return checkPayload(ctx, own, in)
			}})
		}
	}
	return checks
}

func (d Request) payloadChecks(withCall bool) (checks []payloadCheck) {
	add := func(name string, t *template, escape escaper) {
		if t == nil || len(t.exprs) == 0 {
			return
		}
		t = t.without("x", "steps")
		checks = append(checks, payloadCheck{name, func(ctx context.Context, in input) error {
			_, err := t.render(ctx, in, escape)
			return err
		}})
	}
	if d.lookup != nil {
		add("lookup.url", d.lookup.url, escapeLookup)
	}
	if !withCall {
		return checks
	}
	step := "step " + d.Step + ": "
	if d.when != nil {
		step = "" // Declared.payloadChecks already adds this step's name to the errors
	}
	add(step+"url", d.url, escapeURL)
	for _, h := range d.headers {
		add(step+"header "+h.name, h.value, escapeHeader)
	}
	if d.text != nil {
		add(step+"body", d.text.template, d.text.escape)
	}
	if d.body == nil {
		return checks
	}
	for _, e := range d.body.Fields() {
		if !e.Reads("steps") {
			checks = append(checks, payloadCheck{step + "body", func(ctx context.Context, in input) error {
				_, err := e.Eval(ctx, in)
				return err
			}})
		}
	}
	return checks
}

func checkPayload(ctx context.Context, checks []payloadCheck, in input) error {
	for _, check := range checks {
		if err := check.run(ctx, in); err != nil {
			return fmt.Errorf("%s: %w", check.name, err)
		}
	}
	return nil
}
