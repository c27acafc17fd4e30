package process

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"oneeffect/internal/wiring/telemetry"
)

// Deps are the dependencies that a caller can inject into a service. The zero value uses
// the network and the process's Entra ID identity, with no logs and no telemetry.
type Deps struct {
	Log        *slog.Logger
	Telemetry  telemetry.Providers
	Credential azcore.TokenCredential
	Getenv     func(string) string // resolves the variables in handlers.yaml

	Dial            func(context.Context) (net.Conn, error) // opens AMQP connections
	Management      policy.Transporter                      // carries requests to the management API of Service Bus
	CosmosTransport policy.Transporter
	HTTPTransport   http.RoundTripper // downstream calls
}

// WithDefaults returns d with a usable Log, Telemetry and Getenv.
func (d Deps) WithDefaults() Deps {
	if d.Log == nil {
		d.Log = slog.New(slog.DiscardHandler)
	}
	if d.Getenv == nil {
		d.Getenv = Environment(nil).Get
	}
	d.Telemetry = d.Telemetry.WithDefaults()
	return d
}

// Identity returns d.Credential if it is set, or else the process's Entra ID credential.
func (d Deps) Identity() (azcore.TokenCredential, error) {
	if d.Credential != nil {
		return d.Credential, nil
	}
	return Identity()
}

// Identity returns the process's Entra ID credential. AZURE_TOKEN_CREDENTIALS must select
// its kind, so that a production process never falls back to another identity.
func Identity() (azcore.TokenCredential, error) {
	identity, err := azidentity.NewDefaultAzureCredential(&azidentity.DefaultAzureCredentialOptions{RequireAzureTokenCredentials: true})
	if err != nil {
		return nil, fmt.Errorf("no identity (set AZURE_TOKEN_CREDENTIALS, for example to ManagedIdentityCredential): %w", err)
	}
	return identity, nil
}

// Start returns a command's dependencies: a logger on stderr, and the telemetry that the
// OTEL_ variables configure. The caller must call Telemetry.Shutdown.
func (s *Settings) Start(ctx context.Context, service string, env Environment, stderr io.Writer) (Deps, error) {
	providers, err := telemetry.Start(ctx, telemetry.Options{Service: service, Instance: s.ID, Version: Version(), Getenv: env.Line})
	if err != nil {
		return Deps{}, err
	}
	log := providers.Logger(s.Logger(stderr))
	providers.WarnOfMissingExporters(ctx, log)
	return Deps{Log: log, Telemetry: providers, Getenv: env.Get}, nil
}
