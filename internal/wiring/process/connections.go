package process

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/fleet/registry"
)

// Connections are a service's clients.
type Connections struct {
	ServiceBus *servicebus.Client
	Cosmos     *cosmos.Database
}

// Open creates the clients without any I/O: they connect, and retry, on first use.
// throttled, if not nil, is called whenever Cosmos DB responds with 429.
func (s *Settings) Open(d Deps, throttled func()) (c Connections, err error) {
	c.ServiceBus, err = s.Broker(d)
	if err != nil {
		return Connections{}, err
	}
	c.Cosmos, err = s.store(d, throttled)
	if err != nil {
		return Connections{}, err
	}
	return c, nil
}

// Broker creates only the Service Bus client.
func (s *Settings) Broker(d Deps) (*servicebus.Client, error) {
	o, err := s.BrokerOptionsWith(d)
	if err != nil {
		return nil, err
	}
	d = d.WithDefaults()
	t := d.Telemetry
	o.Log, o.Tracer, o.Meter, o.Propagator = d.Log, t.Traces.Tracer("oneeffect/servicebus"), t.Metrics.Meter("oneeffect/servicebus"), t.Propagator
	client, err := servicebus.Dial(o)
	if err != nil {
		return nil, fmt.Errorf("service bus: %w", err)
	}
	return client, nil
}

// applicationID returns the id without spaces, which the SDKs reject. That of taskctl is a person's name.
func (s *Settings) applicationID() string { return strings.ReplaceAll(s.ID, " ", "-") }

// BrokerOptions returns the address and credentials for Service Bus.
func (s *Settings) BrokerOptions() (servicebus.Options, error) { return s.BrokerOptionsWith(Deps{}) }

// BrokerOptionsWith is like BrokerOptions, but with the credential and transports of d.
func (s *Settings) BrokerOptionsWith(d Deps) (servicebus.Options, error) {
	o := servicebus.Options{ApplicationID: s.applicationID(), ConnectionString: s.ConnectionString, WebSockets: s.WebSockets, Credits: s.Credits, NewConn: d.Dial, Management: d.Management}
	if s.ConnectionString == "" {
		identity, err := d.Identity()
		if err != nil {
			return servicebus.Options{}, fmt.Errorf("%w; for an emulator, set SERVICEBUS_CONNECTION_STRING instead", err)
		}
		o.Namespace, o.Credential = s.Namespace, identity
	}
	return o, nil
}

// Store creates only the Cosmos DB client.
func (s *Settings) Store(d Deps) (*cosmos.Database, error) { return s.store(d, nil) }

func (s *Settings) store(d Deps, throttled func()) (*cosmos.Database, error) {
	o, err := s.storeOptions(d)
	if err != nil {
		return nil, err
	}
	d = d.WithDefaults()
	o.Throttled, o.Log, o.Tracing, o.Meter = throttled, d.Log, d.Telemetry.Azure(), d.Telemetry.Metrics.Meter("oneeffect/cosmos")
	database, err := cosmos.Open(o)
	if err != nil {
		return nil, fmt.Errorf("cosmos db: %w", err)
	}
	return database, nil
}

// StoreOptions returns the address and credentials for Cosmos DB.
func (s *Settings) StoreOptions() (cosmos.Options, error) { return s.storeOptions(Deps{}) }

func (s *Settings) storeOptions(d Deps) (cosmos.Options, error) {
	o := cosmos.Options{
		ApplicationID: s.applicationID(), Endpoint: s.Endpoint, Database: s.Database, Timeout: s.StoreLimit, Key: s.CosmosKey,
		Containers: s.Containers, Concurrency: s.Concurrency, Transport: d.CosmosTransport, Namespace: registry.NamespaceOf(s.BrokerHost()),
	}
	if s.CosmosKey == "" {
		identity, err := d.Identity()
		if err != nil {
			return cosmos.Options{}, fmt.Errorf("%w; for an emulator, set COSMOS_KEY instead", err)
		}
		o.Credential = identity
	}
	return o, nil
}

// Reach returns the flags and secret variables that connect a child process to the same
// deployment.
func (s *Settings) Reach() (flags, variables []string) {
	flags = append([]string{"-cosmos-endpoint=" + s.Endpoint, "-cosmos-database=" + s.Database}, s.args()...)
	if s.Namespace != "" {
		flags = append(flags, "-servicebus-namespace="+s.Namespace)
	}
	if s.WebSockets {
		flags = append(flags, "-servicebus-websockets")
	}
	return flags, []string{"SERVICEBUS_CONNECTION_STRING=" + s.ConnectionString, "COSMOS_KEY=" + s.CosmosKey}
}

// BrokerHost returns the Service Bus address without any secret.
func (s *Settings) BrokerHost() string {
	for part := range strings.SplitSeq(s.ConnectionString, ";") {
		if name, value, _ := strings.Cut(part, "="); strings.EqualFold(name, "Endpoint") {
			return value
		}
	}
	return s.Namespace
}

// Close closes the clients within limit, even if ctx is already cancelled.
func (c Connections) Close(ctx context.Context, limit time.Duration) error {
	defer c.Cosmos.Close()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	return c.ServiceBus.Close(ctx)
}

// The emulators' default addresses and keys. The keys are public, from Microsoft's
// documentation.
const (
	emulatorKey              = "C2y6yDjf5/R+ob0N8A7Cgv30VRDJIWEHLM+4QDU5DE2nQ9nDuVTqobD4b8mGGyPMbIZnqyMsEcaGQy67XIw/Jw=="
	emulatorEndpoint         = "http://127.0.0.1:8081"
	emulatorConnectionString = "Endpoint=sb://127.0.0.1:5672;SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true;"
)

// OrEmulators makes an interactive command use the emulators of `make run` by default. If only one of Service Bus
// and Cosmos DB is configured, and it is not local, the other stays unset. So a command never mixes Azure and
// an emulator.
func (s *Settings) OrEmulators() {
	hasBus := s.ConnectionString != "" || s.Namespace != ""
	_, localCosmos := OnLoopback(s.Endpoint)
	localBus, _ := s.OnEmulators()
	if !hasBus && (s.Endpoint == "" || localCosmos) {
		s.ConnectionString = emulatorConnectionString
	}
	if s.Endpoint == "" && (!hasBus || localBus) {
		s.Endpoint = emulatorEndpoint
	}
	if scheme, local := OnLoopback(s.Endpoint); local && scheme == "http" && s.CosmosKey == "" {
		s.CosmosKey = emulatorKey
	}
}

// OnEmulators reports whether the connection string and the Cosmos DB key are those of an emulator.
func (s *Settings) OnEmulators() (serviceBus, cosmosDB bool) {
	return strings.Contains(s.ConnectionString, "UseDevelopmentEmulator=true"), s.CosmosKey == emulatorKey
}

// CheckBroker reports what is missing to connect to Service Bus.
func (s *Settings) CheckBroker() error { return errors.Join(s.checkID(), s.checkBroker()) }

// CheckStore returns an error if a setting that is needed to connect to Cosmos DB is missing or invalid.
func (s *Settings) CheckStore() error { return errors.Join(s.checkID(), s.checkStore()) }
