package yamlhandler

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

type pollEntry struct {
	URL      scalar   `yaml:"url"`
	Done     scalar   `yaml:"done"`
	Failed   scalar   `yaml:"failed"`
	Result   string   `yaml:"result"`
	Interval duration `yaml:"interval"`
}

// poll describes how to wait for a long-running operation.
type poll struct {
	url          *template // if set, builds the poll URL
	link         *jq.Expr  // if set, extracts the poll URL from the response; without url or link, a header has it
	done, failed *condition
	result       string
	interval     time.Duration
}

func (p *parser) poll(item *yaml.Node, e *pollEntry) *poll {
	if e == nil && field(item, "poll") == nil {
		return nil
	}
	if e = cmp.Or(e, &pollEntry{}); !e.Done.present() {
		p.errorf(at(item, "poll"), `poll.done is missing: add a test such as '.body.status == "Succeeded"'`)
	}
	d := &poll{
		done: p.condition("poll.done", operationDone, e.Done), failed: p.condition("poll.failed", operationFailed, e.Failed),
		result: p.pointer(at(item, "poll", "result"), e.Result), interval: time.Duration(e.Interval),
	}
	p.checkPollErrors(e.Failed.line, d.failed)
	if t := p.template(e.URL, responseInputs); len(t.exprs) == 1 && t.fill("") == "" {
		d.link = t.exprs[0]
		if d.link != nil && p.withDue(responseInputs).Check(d.link) == nil && linkInputs.Check(d.link) != nil {
			p.errorf(e.URL.line, "a poll.url that is one expression can read only %s: start it with a scheme and host to use other inputs", linkInputs)
		}
	} else if e.URL.present() {
		d.url = p.checkURL(e.URL.line, t)
	}
	return d
}

func (r *response) operationHeader() string {
	return cmp.Or(r.Header.Get("Operation-Location"), r.Header.Get("Azure-AsyncOperation"))
}

func (r *response) monitor() string { return cmp.Or(r.operationHeader(), r.Header.Get("Location")) }

// startsOperation reports whether the response starts a long-running operation: it is a 202, or any 2xx with
// an Operation-Location or Azure-AsyncOperation header.
func (r *response) startsOperation() bool {
	return r.Status == http.StatusAccepted || r.successful() && r.operationHeader() != ""
}

// accepted returns the outcome of a call that started a long-running operation. The outcome's Operation is the URL to
// poll. If the response already identifies the result, as in a Location header, that reference is kept in the URL's
// fragment.
func (h *caller) accepted(ctx context.Context, x *exchange, r *response, sent *url.URL, in input, description string) handler.Outcome {
	p := h.declared.poll
	u, err := p.locate(ctx, r, sent, in)
	if err != nil {
		return r.unevaluated(description, "poll.url", err)
	}
	h.viaGateway(u)
	ref := r.found
	if location := r.Header.Get("Location"); location != "" && location != r.monitor() {
		ref = location
	}
	u.Fragment, u.RawFragment = x.secrets.redactRef(usableRef(ref)), ""
	u.RawQuery = httpcall.EscapeUnsafe(u.RawQuery)
	operation := u.String()
	if h.declaredOrigin(u) {
		operation = x.secrets.concealOperation(u)
	}
	var digest string
	if operation != u.String() {
		digest = digestURL(*u)
	}
	if len(operation)+len(digest) > message.MaxOperation {
		return r.Failed(httpcall.UnknownFinal, fmt.Sprintf("%s: the poll URL is longer than %d bytes", description, message.MaxOperation))
	}
	o := p.running(r, description)
	o.Operation = handler.Operation{Ref: operation, Digest: digest}
	return o
}

func (p *poll) locate(ctx context.Context, r *response, sent *url.URL, in input) (u *url.URL, err error) {
	if p.url != nil {
		return p.url.renderURL(ctx, in, escapeLookup)
	}
	link := r.monitor()
	if p.link != nil { // the expression does not get the payload, so that a payload cannot choose the host
		if link, err = evalText(ctx, p.link, input{"status": in["status"], "headers": in["headers"], "body": in["body"]}); err != nil {
			return nil, err
		}
	}
	if u, err = sent.Parse(link); link == "" || err != nil || !isHTTP(u) {
		return nil, errors.New("the response has no HTTP URL to poll: set poll.url if it is not in Operation-Location, Azure-AsyncOperation or Location")
	}
	return u, nil
}

// declaredOrigin reports whether u has the origin of the request URL or the poll URL in the handler's YAML. It is
// false for an origin that only a response has named.
func (h *caller) declaredOrigin(u *url.URL) bool {
	if t := h.declared.poll.url; t != nil {
		if declared, err := url.Parse(t.fill("x")); err == nil && sameOrigin(u, declared) {
			return true
		}
	}
	return sameOrigin(u, h.origin)
}

func (p *poll) running(r *response, description string) handler.Outcome {
	after := max(httpcall.RetryAfter(r.Header, time.Now()), p.interval)
	return handler.Outcome{Kind: handler.Accepted, After: after, Report: handler.Report{Description: description}}
}

// digestURL returns a hash of a poll URL, by which changedVariables detects that a variable in the URL has a new value.
// The hash is too short to help in guessing a secret in the URL.
func digestURL(u url.URL) string {
	u.Fragment, u.RawFragment = "", ""
	sum := sha256.Sum256([]byte(u.String()))
	return hex.EncodeToString(sum[:4])
}

// changedVariables lists the ${NAME} variables in a stored poll URL whose values may have changed since it was
// stored. u is that URL with the current values. The result is "" if u is still the URL that the downstream gave.
func changedVariables(c handler.Call, u url.URL) string {
	stored, _, _ := strings.Cut(c.Operation, "#")
	if c.OperationDigest == digestURL(u) {
		return ""
	}
	names := storedVariable.FindAllString(stored, -1)
	if !strings.Contains(stored, u.Host) {
		names = append(names, "the variable in its host")
	}
	return strings.Join(names, ", ")
}

var storedVariable = regexp.MustCompile(`\$\{[^}]*\}`)

func (h *caller) poll(ctx context.Context, x *exchange) handler.Outcome {
	d, p := &h.declared, h.declared.poll
	u, err := x.secrets.revealOperation(x.Operation, h.declaredOrigin)
	if err != nil || !isHTTP(u) {
		return httpcall.UnknownFinal.Outcome("poll: the stored operation is not an HTTP URL")
	}
	if hidden := d.hiddenInput(x.Call); hidden != "" {
		return httpcall.UnknownRetry.Outcome("poll: " + hidden)
	}
	in, pointer, acceptedRef := d.input(x.Call), cmp.Or(p.result, d.Result), u.Fragment
	u.Fragment, u.RawFragment = "", ""
	r, o := h.get(ctx, x, read{name: "poll", url: u, result: pointer}, in)
	if r == nil {
		return o
	}
	description, failed := r.description, p.failed
	// If an environment variable in the poll URL has changed, the URL may be wrong. An error response then does not show
	// that the operation has failed.
	if changed := changedVariables(x.Call, *u); changed != "" && !r.readable() {
		description += fmt.Sprintf(" for a URL that depends on %s: restore the name and value that it had when the operation started", changed)
		failed = nil
	}
	// Many APIs also mark a failed operation as done, so the "failed" condition is tested before "done".
	switch matched, err := r.first(ctx, in, failed, p.done); {
	case err != nil:
		return r.unevaluated(description, matched.name, err)
	case matched != nil && matched == failed:
		return r.Failed(httpcall.Rejected, description+": the operation failed")
	case !r.readable() && !sameOrigin(u, h.origin):
		return r.Failed(httpcall.UnknownRetry, description+" from "+u.Host+", which is not the request's origin and receives no credentials")
	case !r.readable(), r.unproven == p.done, r.unproven != nil && matched != nil:
		return r.Failed(httpcall.UnknownRetry, description+r.disbelief())
	case matched == nil:
		return p.running(r, description+": the operation is running")
	}
	if p.result != "" {
		return r.applied(description, r.found, pointer)
	}
	return r.applied(description, cmp.Or(r.found, r.Header.Get("Location"), find(bytes.NewBuffer(r.Body), "/resourceLocation"), acceptedRef), pointer)
}
