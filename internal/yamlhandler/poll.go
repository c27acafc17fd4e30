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
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/handler"
	"oneeffect/internal/httpcall"
	"oneeffect/internal/jq"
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
	url          *template // builds the URL, or
	link         *jq.Expr  // finds it in the response; otherwise a header has it
	done, failed *jq.Expr
	failedWith   []int // the error statuses that failed is tested on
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
		done: p.condition(e.Done), failed: p.condition(e.Failed),
		result: p.pointer(at(item, "poll", "result"), e.Result), interval: time.Duration(e.Interval),
	}
	d.failedWith = p.failureStatuses(e.Failed.line, d.failed)
	if t := p.template(e.URL, responseInputs); len(t.exprs) == 1 && t.fill("") == "" {
		d.link = t.exprs[0]
		if d.link != nil && responseInputs.Check(d.link) == nil && linkInputs.Check(d.link) != nil {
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

// startsOperation is true for a 202, and for any 2xx that names a status monitor.
func (r *response) startsOperation() bool {
	return r.Status == http.StatusAccepted || r.successful() && r.operationHeader() != ""
}

// accepted returns the outcome of a call that started an operation. Its Operation is
// the poll URL. The fragment carries the result's reference, if the response had one.
func (h *caller) accepted(ctx context.Context, x *exchange, r *response, sent *url.URL, in input, description string) handler.Outcome {
	p := h.declared.poll
	u, err := p.locate(ctx, r, sent, in)
	if err != nil {
		return r.unevaluated(description, "poll.url", err)
	}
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
	if p.link != nil { // it cannot see the payload, which must not choose a host
		if link, err = evalText(ctx, p.link, input{"status": in["status"], "headers": in["headers"], "body": in["body"]}); err != nil {
			return nil, err
		}
	}
	if u, err = sent.Parse(link); link == "" || err != nil || !isHTTP(u) {
		return nil, errors.New("the response has no HTTP URL to poll: set poll.url if it is not in Operation-Location, Azure-AsyncOperation or Location")
	}
	return u, nil
}

// declaredOrigin reports whether the handler, and not only a response, names u's origin.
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

// digestURL identifies a poll URL. It is too short to help in guessing a secret.
func digestURL(u url.URL) string {
	u.Fragment, u.RawFragment = "", ""
	sum := sha256.Sum256([]byte(u.String()))
	return hex.EncodeToString(sum[:4])
}

// changedVariables returns the variables of the stored poll URL, unless u, which was built
// with their current values, is known to be the URL that the downstream gave.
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
	description := "poll: " + httpcall.StatusText(r.Status)
	readable := r.Status == http.StatusSeeOther || r.successful() && !r.isHTML()
	changed := changedVariables(x.Call, *u)
	if changed != "" && !readable { // the error may concern a URL that the operation never had
		description += fmt.Sprintf(" for a URL that depends on %s: restore the name and value that it had when the operation started", changed)
	}
	if readable || slices.Contains(p.failedWith, r.Status) && !r.isHTML() && changed == "" {
		r.addTo(in)
		// Many APIs mark a failed operation as done, so failed is tested first.
		if failed, err := r.test(ctx, p.failed, in); err != nil {
			return r.unevaluated(description, "poll.failed", err)
		} else if failed {
			return r.Failed(httpcall.Rejected, description+": the operation failed")
		}
	}
	if !readable {
		if !sameOrigin(u, h.origin) {
			description += " from " + u.Host + ", which is not the request's origin and receives no credentials"
		}
		return r.Failed(httpcall.UnknownRetry, description)
	}
	if done, err := r.test(ctx, p.done, in); err != nil {
		return r.unevaluated(description, "poll.done", err)
	} else if !done {
		return p.running(r, description+": the operation is running")
	}
	if p.result != "" {
		return r.applied(description, r.found, pointer)
	}
	return r.applied(description, cmp.Or(r.found, r.Header.Get("Location"), find(bytes.NewBuffer(r.Body), "/resourceLocation"), acceptedRef), pointer)
}

// An operation that is polled at its Location fails with an error status. So does the
// poll request itself, and that must never mean "not applied" (worker/W4).
var (
	pollErrors = []int{
		http.StatusUnauthorized, http.StatusProxyAuthRequired, http.StatusRequestTimeout, http.StatusMisdirectedRequest, http.StatusTooEarly,
		http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout,
	}
	// Like a 5xx, these are more often about the poll request or an expired monitor.
	ambiguousErrors = []int{
		http.StatusForbidden, http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotAcceptable, http.StatusGone,
		http.StatusRequestURITooLong, http.StatusRequestHeaderFieldsTooLarge,
	}
)

// statusTest matches a comparison of .status with error statuses, after jq.Normalize.
var statusTest = regexp.MustCompile(`(?:^|[ (])(?:\.status (==|>=|>) |\.status \| IN\(|IN\(\.status; )((?:[1-5]\d\d\b(?:, )?)+)`)

// indirectStatusTest matches a use of .status that looks as if it covered error statuses.
var indirectStatusTest = regexp.MustCompile(`(?:^|[ (])\.status (?:!= \d|as )`)

// failureStatuses returns the error statuses that poll.failed is tested on: those that
// it names, and the unambiguous ones in its ranges. A condition such as .body.error
// names none, because it would also match an error of the poll request.
func (p *parser) failureStatuses(line int, failed *jq.Expr) (statuses []int) {
	if failed == nil || !failed.MayRead("status") { // in .body | .status, it is the body's field
		return nil
	}
	for _, test := range statusTest.FindAllStringSubmatch(jq.Normalize(failed.String()), -1) {
		for number := range strings.SplitSeq(test[2], ", ") {
			named, _ := strconv.Atoi(number) // the pattern allows only digits
			if test[1] == ">" {
				named++
			}
			switch {
			case named < 300: // as in .status >= 200, which is no test for an error
			case strings.HasPrefix(test[1], ">"):
				for status := max(named, 400); status < 500; status++ {
					if !slices.Contains(pollErrors, status) && !slices.Contains(ambiguousErrors, status) {
						statuses = append(statuses, status)
					}
				}
				if named >= 500 {
					p.warnf(line, "poll.failed is not tested on a range of 5xx statuses, which may be errors of the poll request: name one, as in '.status == 500'")
				}
			case slices.Contains(pollErrors, named):
				p.warnf(line, "poll.failed is never tested on status %d, which is an error of the poll request: remove it", named)
			case named >= 400:
				statuses = append(statuses, named)
			}
		}
	}
	if statuses == nil && indirectStatusTest.MatchString(jq.Normalize(failed.String())) {
		p.warnf(line, "poll.failed is not tested on any error status: name them, as in '.status >= 400'")
	}
	return statuses
}
