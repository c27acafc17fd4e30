package yamlhandler

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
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
