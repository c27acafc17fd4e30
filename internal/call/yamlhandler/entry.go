package yamlhandler

import (
	"cmp"
	"encoding/json/jsontext"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

const (
	defaultMethod = http.MethodPost
	defaultHeader = "Idempotency-Key"
	defaultWindow = 24 * time.Hour
)

// entry is a handler as written in the file. handlers.schema.json has the same fields.
type entry struct {
	Type  string      `yaml:"type"`
	Call  callEntry   `yaml:",inline"` // set for a handler that makes one call
	Steps []stepEntry `yaml:"steps"`   // set for a handler that makes several calls
	Retry struct {
		Attempts *int          `yaml:"attempts"`
		Backoff  durationRange `yaml:"backoff"`
	} `yaml:"retry"`
	Limits struct {
		Concurrency *int `yaml:"concurrency"`
		Rate        rate `yaml:"rate"`
		FleetRate   rate `yaml:"fleetRate"`

		Tenant            scalar `yaml:"tenant"`
		TenantConcurrency *int   `yaml:"tenantConcurrency"`

		Exclusive scalar `yaml:"exclusive"`
		Ordered   bool   `yaml:"ordered"`
	} `yaml:"limits"`
	Previous bool              `yaml:"previous"`
	Schedule *scheduleEntry    `yaml:"schedule"`
	Labels   map[string]scalar `yaml:"labels"`
}

type callEntry struct {
	Name        string           `yaml:"name"` // the name of a step or compensation
	Request     requestEntry     `yaml:"request"`
	Idempotency idempotencyEntry `yaml:"idempotency"`
	Auth        yaml.Node        `yaml:"auth"` // a string, or a mapping with the fields of Auth
	TLS         TLS              `yaml:"tls"`
	Response    responseEntry    `yaml:"response"`
	Result      string           `yaml:"result"`
	Poll        *pollEntry       `yaml:"poll"`
	Lookup      *lookupEntry     `yaml:"lookup"`
	Health      scalar           `yaml:"health"`

	readOnly bool // copied from stepEntry, because only a step has that field
}

type requestEntry struct {
	Method     string            `yaml:"method"`
	URL        scalar            `yaml:"url"`
	Headers    map[string]scalar `yaml:"headers"`
	JSON       scalar            `yaml:"json"`
	Form       scalar            `yaml:"form"`
	FormArrays scalar            `yaml:"formArrays"`
	Text       scalar            `yaml:"text"`
	Results    bool              `yaml:"results"`
	Timeout    duration          `yaml:"timeout"`
}

// handler validates one entry. It continues after an error, to find the others.
func (p *parser) handler(item *yaml.Node) Declared {
	if value := field(item, "go"); value != nil {
		p.errorf(value.Line, "the field go is no longer supported: if the entry only names a handler from oneeffect.Handle, delete the entry. "+
			"Otherwise let the type's tasks and dead letters finish on release 0.8.0, then port the handler to oneeffect.Handle")
		return Declared{}
	}
	var e entry
	if !p.load(item, "", &e) {
		return Declared{}
	}
	p.earlier, p.messageFields = nil, nil
	d := Declared{Type: e.Type, Previous: e.Previous}
	p.checkType(item, d)
	d.Schedule = p.schedule(item, e.Schedule)
	if merged := e.Steps != nil && !e.Call.Request.URL.present(); merged || field(item, "steps") != nil {
		d.Requests = p.steps(item, e)
	} else {
		if name := field(item, "name"); name != nil {
			p.errorf(name.Line, "name applies only to steps: remove it, or move the call into steps")
		}
		if e.Call.Request.Results {
			p.errorf(at(item, "request", "results"), "request.results applies only to steps: remove it, or move the call into steps")
		}
		d.Requests = []Request{p.request(item, e.Call)}
	}
	for i := range d.Requests {
		d.Requests[i].messageFields = p.messageFields // those of every step, because the first one checks the later requests
		d.Requests[i].dueZone = p.dueZone
	}
	p.retry(item, e, &d)
	if r := e.Limits.Rate; r.Calls > 0 {
		d.Limits.Rate = r.Calls / r.Period.Seconds()
	}
	d.Tenants = p.tenants(item, e.Limits.Tenant, e.Limits.TenantConcurrency)
	d.Exclusive = p.exclusive(item, e.Limits.Exclusive)
	if d.Exclusive != nil {
		p.warnOfBlockedKeys(d)
	}
	if d.Ordered = e.Limits.Ordered; d.Ordered && !hasLimit(item, "exclusive", e.Limits.Exclusive) {
		p.errorf(at(item, "limits", "ordered"), "limits.ordered needs the key whose tasks it orders: add limits.exclusive, such as %s", exampleKey)
	}
	d.Labels = p.labels(item, e.Labels)
	d.Limits.FleetRate = message.Rate(e.Limits.FleetRate)
	if n := e.Limits.Concurrency; n != nil {
		if d.Limits.Concurrency = *n; *n < 1 {
			p.errorf(at(item, "limits", "concurrency"), "concurrency is %d: set at least 1, or omit it for no limit", *n)
		}
	}
	return d
}

func (p *parser) checkType(item *yaml.Node, d Declared) {
	line := at(item, "type")
	switch err, first := message.CheckHandlerName(d.Type), p.types[d.Type]; {
	case err != nil:
		p.errorf(line, "%v", err)
	case d.Previous:
	case first != 0:
		p.errorf(line, "type %s is already declared on line %d: remove one, or give the older previous: true", d.Type, first)
	default:
		p.types[d.Type] = line
	}
}

func (p *parser) request(item *yaml.Node, e callEntry) Request {
	p.secrets, p.exprs = secrets{}, nil
	d := Request{
		Step:    e.Name,
		Method:  cmp.Or(e.Request.Method, defaultMethod),
		Results: e.Request.Results,
		Timeout: cmp.Or(time.Duration(e.Request.Timeout), message.DefaultTimeout),
		Auth:    p.auth(&e.Auth),
		TLS:     e.TLS,
		Result:  p.pointer(at(item, "result"), e.Result),
		Health:  p.health(e.Health),
		line:    item.Line,
		tlsLine: at(item, "tls"),
		headers: p.headers(at(item, "request", "headers"), e.Request.Headers),
		rules:   p.rules(e.Response),
		poll:    p.poll(item, e.Poll),
		lookup:  p.lookup(item, e.Lookup),
	}
	d.ReadOnly = e.readOnly
	p.checkMethod(at(item, "request", "method"), d.Method)
	address := p.url(at(item, "request", "url"), e.Request.URL)
	if d.URL = address.fill("{}"); len(address.exprs) > 0 {
		d.url = address
	}
	p.checkTLS(item, d)
	p.checkBlanks(item)
	p.body(e.Request, &d)
	p.formArrays(e.Request.FormArrays, &d)
	p.checkContentType(item, d)
	p.idempotency(item, e.Idempotency, &d)
	p.checkHeaders(item, d)
	p.checkImpliedBody(at(item, "request", "method"), d)
	p.checkGateway(item, e, d)
	p.showAddress(address.source)
	d.digest, d.secrets = p.digest(e.Request, d, address), p.secrets
	return d
}

var (
	methodName = regexp.MustCompile(`^[A-Z][A-Z0-9]*([-_][A-Z0-9]+)*$`)
	// knownMethods are those of HTTP itself, WebDAV, OData and caches.
	knownMethods = strings.Fields(`GET HEAD POST PUT PATCH DELETE OPTIONS TRACE QUERY
		COPY LOCK MKCOL MOVE PROPFIND PROPPATCH REPORT SEARCH UNLOCK LINK UNLINK MERGE PURGE`)
)

// checkMethod rejects a malformed HTTP method. It only warns about an unknown one, because an API may define its own.
func (p *parser) checkMethod(line int, method string) {
	switch {
	case !methodName.MatchString(method) || method == http.MethodConnect:
		p.errorf(line, "%q is not a method such as POST or PUT: write request.method in capitals, without spaces or punctuation", method)
	case !slices.Contains(knownMethods, method):
		p.warnf(line, "%q is not a standard method such as POST or PUT: check the spelling of request.method", method)
	}
}

// checkBlanks reports YAML keys that should hold an expression but are empty. They would otherwise be
// silently treated as absent.
func (p *parser) checkBlanks(item *yaml.Node) {
	for _, path := range []string{
		"request.json", "request.form", "request.text", "poll.failed",
		"response.throttled", "response.unauthorized", "response.success", "response.rejected", "response.retry", "response.retryAfter",
	} {
		parent, name, _ := strings.Cut(path, ".")
		if f := field(field(item, parent), name); f != nil && f.ShortTag() == "!!null" {
			p.errorf(f.Line, "%s has no value: add a jq expression, or remove the field", path)
		}
	}
}

func (p *parser) pointer(line int, text string) string {
	if !jsontext.Pointer(text).IsValid() {
		p.errorf(line, "%q is not a JSON pointer such as /id", text)
	}
	return text
}

// retry parses a handler's retry field. retry.attempts applies to repeatable calls. retry.backoff applies to those,
// to calls with retryIfNotApplied, and to failed requests for an access token. Polls and lookups have their own
// intervals.
func (p *parser) retry(item *yaml.Node, e entry, d *Declared) {
	waits := func(r Request) bool {
		return r.retried() || r.poll != nil || r.lookup != nil || r.Auth.methods() > 0
	}
	if slices.ContainsFunc(d.Requests, waits) {
		d.Retry = handler.RetryPolicy{BackoffMin: time.Duration(e.Retry.Backoff.from), BackoffMax: time.Duration(e.Retry.Backoff.to)}.WithDefaults(true)
	}
	switch {
	case !slices.ContainsFunc(d.Requests, Request.retried):
		d.Retry.Attempts, d.Retry.Implied = 1, true
		if retry := field(item, "retry"); retry != nil {
			p.errorf(retry.Line, "retry has no meaning without honoured: true, atLeastOnce: true, retryIfNotApplied: true or readOnly: true: the first failure is final")
		}
	case e.Retry.Attempts != nil:
		d.Retry.Attempts, d.Retry.Declared = *e.Retry.Attempts, true
		if d.Retry.Attempts < 1 {
			p.errorf(at(item, "retry", "attempts"), "attempts is %d: set at least 1", d.Retry.Attempts)
		}
	}
}
