package yamlhandler

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/net/http/httpguts"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/shape"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// Options are the handlers' dependencies.
type Options struct {
	// Transport sends the requests. If it is nil, connections are not pooled. An *http.Transport or
	// httpcall.Connections is copied and adjusted for calls that have tls settings or are not idempotent. Any other
	// RoundTripper cannot be adjusted, and must itself never resend a request.
	Transport http.RoundTripper

	UserAgent     string
	Getenv        func(string) string                    // reads the environment variables that handlers.yaml names as ${NAME} or, under auth, as env:NAME
	NewCredential func() (azcore.TokenCredential, error) // for auth entra:SCOPE; called only if it is needed
	Tracer        trace.Tracer                           // nil: no spans
	Meter         metric.Meter                           // nil: no metrics
	Propagator    propagation.TextMapPropagator          // nil: W3C trace context

	Orchestrated bool // the tasks come from the orchestrator, and so have no producer's message

	taskType      string // the handler's type, for error messages
	oauth2Sources map[string]*oauth2Source
	buffers       *bufferLimits
}

// Loaded is the content of a handlers file.
type Loaded struct {
	Handlers []*handler.Handler
	Warnings []string // each with file and line

	callers []*caller
}

// LoadFile is like Load, but for the file at path.
func LoadFile(path string, o Options) (Loaded, error) {
	file, err := os.Open(path)
	if err != nil {
		return Loaded{}, err
	}
	defer file.Close()
	return Load(path, file, o)
}

// Load creates the handlers that r declares. It reports all errors at once, each with the file name and line number.
func Load(name string, r io.Reader, o Options) (Loaded, error) {
	o.oauth2Sources, o.buffers = map[string]*oauth2Source{}, newBufferLimits()
	o.Transport = httpcall.Managed(o.Transport) // once, so that the handlers share connections
	if o.NewCredential != nil {
		o.NewCredential = sync.OnceValues(o.NewCredential)
	}
	if o.Getenv == nil {
		o.Getenv = func(string) string { return "" }
	}
	var l Loaded
	declared, errs := parse(r, o.Getenv)
	for _, d := range declared {
		for _, warning := range d.Warnings {
			l.Warnings = append(l.Warnings, name+": "+warning)
		}
		for _, r := range d.Requests {
			if warning := httpcall.ExpiryWarning(r.TLS.current()); warning != "" {
				l.Warnings = append(l.Warnings, name+": "+lineError{r.tlsLine, "tls.cert: " + warning}.Error())
			}
		}
		if o.Orchestrated && len(d.Requests) > 0 && len(d.Requests[0].messageFields) > 0 {
			r := d.Requests[0]
			l.Warnings = append(l.Warnings, fmt.Sprintf("%s: line %d: .%s is null, because this worker reads no existing queue: write .payload.%[3]s, or set -format", name, r.line, r.messageFields[0]))
		}
		if err := l.add(d, o); err != nil {
			errs = append(errs, err)
		}
	}
	// The current handler of a type that has only previous ones here may be in Go, so the worker checks that type.
	complete := slices.DeleteFunc(slices.Clone(l.Handlers), func(h *handler.Handler) bool {
		return !slices.ContainsFunc(declared, func(d Declared) bool { return d.Type == h.Type && !d.Previous })
	})
	if _, err := handler.Index(complete); err != nil && len(errs) == 0 {
		errs = append(errs, err)
	}
	for i, err := range errs {
		errs[i] = fmt.Errorf("%s: %w", name, err)
	}
	if len(errs) > 0 {
		return Loaded{}, errors.Join(errs...)
	}
	return l, nil
}

// add creates a declared handler. It reads secret and certificate files, but sends no request.
func (l *Loaded) add(d Declared, o Options) error {
	o.taskType = d.Type
	h := &handler.Handler{Type: d.Type, Retry: d.Retry, Limits: d.Limits, Tenants: d.Tenants, Exclusive: d.Exclusive, Ordered: d.Ordered, Labels: d.Labels, Schedule: d.Schedule}
	h.IsPrevious = d.Previous
	var errs []error
	if !httpguts.ValidHeaderFieldValue(o.UserAgent) {
		errs = append(errs, fmt.Errorf("user agent %q cannot be used in a header", o.UserAgent))
	}
	for i, r := range d.Requests {
		c, err := r.caller(o)
		if err != nil {
			line := r.line
			if _, ok := errors.AsType[tlsFileError](err); ok {
				line = r.tlsLine
			}
			errs = append(errs, fmt.Errorf("line %d: %w", line, err))
			continue
		}
		if mayBeFirst := !slices.ContainsFunc(d.Requests[:i], func(r Request) bool { return r.when == nil }); mayBeFirst && r.Compensates == "" {
			c.checks = d.payloadChecks()
		}
		c.inWorkflow = d.isWorkflow()
		step := c.step()
		if c.inWorkflow {
			d.describe(&step, i)
		}
		h.Revision = message.PlanDigest(h.Revision, r.whenText, r.Compensates)
		h.Steps, l.callers = append(h.Steps, step), append(l.callers, c)
	}
	if d.isWorkflow() {
		h.Workflow = d.workflow(h.Steps)
	}
	l.Handlers = append(l.Handlers, h)
	return errors.Join(errs...)
}

// Close closes the handlers' idle connections.
func (l Loaded) Close() {
	for _, c := range l.callers {
		if t, ok := c.pool.(*httpcall.Connections); ok {
			t.CloseIdleConnections()
		}
	}
}

// Declared is one entry of handlers.yaml, with defaults applied.
type Declared struct {
	Type     string
	Previous bool      // see handler.Handler.IsPrevious
	Requests []Request // the handler's one call, or each step followed by its compensation, if any
	Retry    handler.RetryPolicy
	Limits   message.Limits
	Tenants  *handler.Tenants
	Schedule *message.Schedule
	Warnings []string // likely errors that do not prevent loading, each with its line

	Ordered   bool
	Exclusive func(context.Context, handler.Call) (string, error)      // see handler.Handler
	Labels    func(context.Context, []byte) (map[string]string, error) // see handler.Handler
}

// Request describes one HTTP call that handlers.yaml declares.
type Request struct {
	Step    string // empty if the task is one call
	Method  string
	URL     string // with variables substituted, and {} in place of each expression
	Results bool   // the body also carries the results of earlier steps
	Timeout time.Duration

	Compensates string // in a compensation, the step that it undoes

	AtLeastOnce bool // the call is not Idempotent, but a second effect is harmless
	ReadOnly    bool // the step has no effect, so it is repeated without a key

	RetryIfNotApplied bool // see handler.Step

	Idempotent bool
	Header     string         // the header that carries the key, if any
	BodyField  string         // JSON pointer to the body field that carries the key, if any
	Scheme     Scheme         // if set, decides where the key goes, instead of the YAML header and bodyField
	Form       Form           // how the key is written
	KeyWindow  time.Duration  // how long the downstream retains the key
	Statuses   httpcall.Rules // how the downstream marks a response as "still running" or "replayed for this key"

	Auth   Auth
	TLS    TLS
	Result string // JSON pointer to the response field that has the effect's id or URL, if any
	Health string // URL that reports whether the downstream is available, if any

	line     int
	tlsLine  int
	digest   string    // a hash of the declared request, which detects a changed handler; see parser.digest
	when     *jq.Expr  // nil if the step always runs
	whenText string    // the source of when, which is part of the handler's version
	url      *template // nil if URL has no expressions
	headers  []header
	encoding encoding
	body     *jq.Expr      // builds the body, if encoding is jsonBody or formBody
	text     *textTemplate // the body, if encoding is textBody
	rules    rules
	poll     *poll
	lookup   *lookup
	secrets  secrets

	repeatFields bool // a form repeats the name of an array for each value

	messageFields []string       // the fields of the task's message that the handler reads
	dueZone       *time.Location // the zone of .due, or nil if the handler does not read it

	inputs  []resultInput // the results of earlier steps, one entry per step
	expects *shape.Node   // the fields of this step's result that later steps read, or nil
}
