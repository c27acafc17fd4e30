package yamlhandler

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"go.yaml.in/yaml/v4"
	"golang.org/x/net/http/httpguts"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// Form is the format in which an idempotency key is sent: bare, quoted or as a UUID.
type Form = handler.KeyForm

// The ways in which a handler can format its idempotency key.
const (
	Bare   = handler.Bare
	Quoted = handler.Quoted
	UUID   = handler.UUID
)

// Scheme is a way to make a request idempotent, other than sending a key in one header or body field.
type Scheme string

// The values of Scheme.
const (
	Repeatability Scheme = "repeatability" // OASIS Repeatable Requests 1.0
	Natural       Scheme = "natural"       // the request itself is safe to repeat, and no key is added
)

const (
	repeatabilityID        = "Repeatability-Request-Id"
	repeatabilityFirstSent = "Repeatability-First-Sent"
)

type idempotencyEntry struct {
	Honoured       *bool    `yaml:"honoured"`
	AtLeastOnce    bool     `yaml:"atLeastOnce"`
	Header         string   `yaml:"header"`
	BodyField      string   `yaml:"bodyField"`
	Scheme         Scheme   `yaml:"scheme"`
	Form           Form     `yaml:"form"`
	Window         duration `yaml:"window"`
	InProgress     int      `yaml:"inProgress"`
	ReplayedHeader string   `yaml:"replayedHeader"`

	RetryIfNotApplied bool `yaml:"retryIfNotApplied"`
}

func (p *parser) idempotency(item *yaml.Node, e idempotencyEntry, d *Request) {
	switch {
	case d.ReadOnly: // checkReadOnly reports an idempotency field
	case e.Honoured == nil:
		p.errorf(at(item, "idempotency"), "idempotency: { honoured: true or false } is missing: it decides whether a call may be retried")
	case *e.Honoured && e.AtLeastOnce:
		p.errorf(at(item, "idempotency", "atLeastOnce"), "atLeastOnce is for an API without keys: remove it, or set honoured: false")
		fallthrough
	case *e.Honoured:
		p.idempotent(item, e, d)
	default:
		// Without a key, each repeat starts another operation, so the failure of the polled one would prove nothing.
		if d.AtLeastOnce = e.AtLeastOnce; d.AtLeastOnce && d.poll != nil {
			p.errorf(at(item, "poll"), "poll follows one operation, but atLeastOnce may start several: remove one of them")
		}
		if !d.AtLeastOnce && slices.Contains([]string{http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace}, d.Method) {
			p.errorf(at(item, "request", "method"), "%s without a key may be sent twice by the HTTP client: declare another method", d.Method)
		}
		// Allow "form: uuid" although the API does not deduplicate by key. The request can still include .key through
		// an expression, so that a lookup can later find the effect by that key.
		if e.Form == UUID {
			d.Form = UUID
		}
		for _, name := range []string{"header", "bodyField", "scheme", "form", "window", "inProgress", "replayedHeader"} {
			if f := field(field(item, "idempotency"), name); f != nil && (name != "form" || d.Form != UUID) {
				p.errorf(f.Line, "idempotency.%s has no meaning with honoured: false", name)
			}
		}
	}
	if d.RetryIfNotApplied = e.RetryIfNotApplied; d.RetryIfNotApplied && (d.Idempotent || d.AtLeastOnce) {
		p.errorf(at(item, "idempotency", "retryIfNotApplied"), "retryIfNotApplied has no meaning with honoured: true or atLeastOnce: true, whose calls are retried anyway: remove it")
	}
}

// retried reports whether any failure of the call leads to another.
func (d Request) retried() bool { return d.repeatable() || d.RetryIfNotApplied }

// repeatable reports whether the call may be sent again after an unknown outcome.
func (d Request) repeatable() bool { return d.Idempotent || d.AtLeastOnce || d.ReadOnly }

func (p *parser) idempotent(item *yaml.Node, e idempotencyEntry, d *Request) {
	line := func(name string) int { return at(item, "idempotency", name) }
	d.Idempotent, d.Header, d.Scheme, d.Form = true, e.Header, e.Scheme, cmp.Or(e.Form, Bare)
	d.BodyField = p.pointer(line("bodyField"), e.BodyField)
	d.KeyWindow = cmp.Or(time.Duration(e.Window), defaultWindow)
	d.Statuses = httpcall.Rules{InProgress: e.InProgress, ReplayedHeader: e.ReplayedHeader, Repeatability: e.Scheme == Repeatability}
	switch {
	case e.Scheme != "" && e.Header+e.BodyField != "":
		p.errorf(line("scheme"), "scheme decides where the key goes: remove header and bodyField")
	case e.Scheme == Repeatability:
		d.Header, d.Form = repeatabilityID, cmp.Or(e.Form, UUID)
	case e.Scheme == Natural:
	case e.Scheme != "":
		p.errorf(line("scheme"), "scheme is %q: use %s or %s", e.Scheme, Repeatability, Natural)
	case e.BodyField == "":
		d.Header = cmp.Or(e.Header, defaultHeader)
	case d.encoding == noBody:
		p.errorf(line("bodyField"), "bodyField needs a request body, but json is empty")
	case d.encoding == textBody:
		p.errorf(line("bodyField"), "bodyField cannot point into text: write {{ .key }} in the text, and declare scheme: natural")
	}
	if d.Header != "" && !httpguts.ValidHeaderFieldName(d.Header) {
		p.errorf(line("header"), "%q is not a header name", d.Header)
	}
	if slices.Contains(slices.Concat(reservedHeaders, standardHeaders), http.CanonicalHeaderKey(d.Header)) {
		p.errorf(line("header"), "%s is a reserved header and cannot carry the key: choose another idempotency.header", d.Header)
	}
	if e.ReplayedHeader != "" && !httpguts.ValidHeaderFieldName(e.ReplayedHeader) {
		p.errorf(line("replayedHeader"), "%q is not a header name", e.ReplayedHeader)
	}
	if d.Form != Bare && d.Form != Quoted && d.Form != UUID {
		p.errorf(line("form"), "form is %q: use %s, %s or %s", d.Form, Bare, Quoted, UUID)
	}
	if e.InProgress != 0 && (e.InProgress < 400 || e.InProgress > 499) {
		p.errorf(line("inProgress"), "inProgress is %d: use a status from 400 to 499, usually 409", e.InProgress)
	}
}

// mentionsKey matches a header value that uses .key. parser.digest includes such headers in its hash. Do not replace
// this text match by parsing the expression: claims store the hash, so it must not change.
var mentionsKey = regexp.MustCompile(`\B\.(\[?")?key\b`)

// digest hashes what identifies a request to the downstream, such as its method, URL and body. It uses the templates
// before variables are substituted, so that rotating a secret does not change the hash. Claims store the hash to detect
// a changed handler, so a change to this function stalls unfinished tasks.
func (p *parser) digest(e requestEntry, d Request, address *template) string {
	parts := []string{
		d.Method, address.source, jq.Normalize(p.source(e.JSON)), jq.Normalize(p.source(e.Form)), strconv.FormatBool(d.Results),
		http.CanonicalHeaderKey(d.Header), d.BodyField, string(d.Scheme), string(d.Form),
	}
	for _, h := range d.headers {
		if mayCarryKey := d.Scheme == Natural || mentionsKey.MatchString(h.value.source); mayCarryKey && len(h.value.exprs) > 0 {
			parts = append(parts, h.name, h.value.source)
		}
	}
	if d.text != nil {
		parts = append(parts, "text", d.text.source, d.contentType().media) // the type decides how values are escaped
	}
	if d.repeatFields {
		parts = append(parts, "formArrays", repeatedArrays)
	}
	return message.PlanDigest(parts...)
}

// route describes the call for operators. target is its method and URL as traces show them.
func (d Request) route(target string) handler.Route {
	r := handler.Route{Sent: handler.Sent{Downstream: target}, Form: cmp.Or(d.Form, Bare)}
	switch {
	case d.Idempotent && d.Header != "":
		r.KeyIn = d.Header
	case d.Idempotent && d.BodyField != "":
		r.KeyIn = "body field " + d.BodyField
	case !d.readsKey():
		r.Form = ""
	}
	r.Sent = handler.StorableSent(r.Sent)
	return r
}

// readsKey reports whether a jq expression in the call's URL, headers or body reads .key, the idempotency key.
func (d Request) readsKey() bool {
	exprs := []*jq.Expr{d.body}
	if d.text != nil {
		exprs = append(exprs, d.text.exprs...)
	}
	if d.url != nil {
		exprs = append(exprs, d.url.exprs...)
	}
	for _, h := range d.headers {
		exprs = append(exprs, h.value.exprs...)
	}
	return slices.ContainsFunc(exprs, func(e *jq.Expr) bool { return e != nil && e.Reads("key") })
}
