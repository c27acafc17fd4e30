package yamlhandler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/net/http/httpguts"

	"oneeffect/internal/message"
)

// Options are a handler's dependencies.
type Options struct {
	// Transport sends the requests; its owner closes its idle connections. An
	// *http.Transport is copied for tls settings and for non-idempotent calls. Any other
	// type is used as it is, and must not resend a request. Nil means no pooling.
	Transport http.RoundTripper

	UserAgent     string
	Getenv        func(string) string                    // for ${NAME} and auth env:NAME
	Credential    azcore.TokenCredential                 // for auth entra:SCOPE
	NewCredential func() (azcore.TokenCredential, error) // called if Credential is needed and nil
	Tracer        trace.Tracer                           // nil: no spans
	Meter         metric.Meter                           // nil: no metrics
	Propagator    propagation.TextMapPropagator          // nil: W3C trace context

	taskType      string // for errors
	oauth2Sources map[string]*oauth2Source
	buffers       *bufferLimits
}

func (o Options) getenv(name string) string {
	if o.Getenv == nil {
		return ""
	}
	return o.Getenv(name)
}

func (o Options) credential() (azcore.TokenCredential, error) {
	if o.Credential != nil {
		return o.Credential, nil
	}
	if o.NewCredential == nil {
		return nil, errors.New("auth entra: no credential is configured")
	}
	credential, err := o.NewCredential()
	if err != nil {
		return nil, fmt.Errorf("%s signs in with Entra ID: %w", cmp.Or(o.taskType, "the call"), err)
	}
	return credential, nil
}

// handler runs one task type.
type handler struct {
	declaration message.Declaration
	callers     map[string]*caller // by step
}

var (
	_ message.Poller   = (*handler)(nil)
	_ message.Lookuper = (*handler)(nil)
	_ message.Prober   = (*handler)(nil)
)

// Handler creates the declared handler. It reads secret and certificate files, but
// sends no request.
func (d Declared) Handler(o Options) (message.Handler, error) {
	if d.Go {
		return nil, fmt.Errorf("prepare handler of %s: it is written in Go", d.Type)
	}
	o.taskType = d.Type
	if o.buffers == nil {
		o.buffers = newBufferLimits()
	}
	declaration, err := d.declaration()
	h, errs := &handler{declaration, map[string]*caller{}}, []error{err}
	if !httpguts.ValidHeaderFieldValue(o.UserAgent) {
		errs = append(errs, fmt.Errorf("user agent %q cannot be used in a header", o.UserAgent))
	}
	for _, r := range d.Requests {
		if h.callers[r.Step], err = r.caller(o); err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w", r.line, err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	h.callers[d.Requests[0].Step].checks = d.payloadChecks()
	return h, nil
}

func (h *handler) Declaration() message.Declaration { return h.declaration }

func (h *handler) Call(ctx context.Context, c message.Call) message.Outcome {
	if step := h.callers[c.Step]; step != nil {
		return step.run(ctx, c, step.call)
	}
	return permanent.outcome(fmt.Sprintf("nothing sent: %s has no step %q", h.declaration.Type, c.Step))
}

func (h *handler) Poll(ctx context.Context, c message.Call) message.Outcome {
	if step := h.callers[c.Step]; step != nil && step.declared.poll != nil {
		return step.run(ctx, c, step.poll)
	}
	return again.outcome("cannot poll the accepted operation: the handler declares no poll")
}

func (h *handler) Lookup(ctx context.Context, c message.Call) message.Outcome {
	if step := h.callers[c.Step]; step != nil && step.declared.lookup != nil {
		return step.run(ctx, c, step.lookup)
	}
	return final.outcome("the handler declares no lookup")
}

func (h *handler) Probe(ctx context.Context, name string, after message.FailureClass) error {
	if step := h.callers[name]; step != nil {
		return step.probe(ctx, after)
	}
	return message.ErrNoProbe
}
