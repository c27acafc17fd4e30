package process

import (
	"errors"
	"strings"
)

// The emulators' default addresses and keys. The keys are public, from Microsoft's
// documentation.
const (
	emulatorKey              = "C2y6yDjf5/R+ob0N8A7Cgv30VRDJIWEHLM+4QDU5DE2nQ9nDuVTqobD4b8mGGyPMbIZnqyMsEcaGQy67XIw/Jw=="
	emulatorEndpoint         = "http://127.0.0.1:8081"
	emulatorConnectionString = "Endpoint=sb://127.0.0.1:5672;SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true;"
)

// OrEmulators defaults an interactive command to the emulators of `make run`. If only one of
// Service Bus and Cosmos DB is configured, and it is not local, the other stays unset, so that
// a command never runs half in Azure.
func (s *Settings) OrEmulators() {
	hasBus := s.ConnectionString != "" || s.Namespace != ""
	_, localCosmos := OnLoopback(s.Endpoint)
	localBus := strings.Contains(s.ConnectionString, "UseDevelopmentEmulator=true")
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

// CheckBroker reports what is missing to connect to Service Bus.
func (s *Settings) CheckBroker() error { return errors.Join(s.checkID(), s.checkBroker()) }

// CheckStore reports what is missing to connect to Cosmos DB.
func (s *Settings) CheckStore() error { return errors.Join(s.checkID(), s.checkStore()) }
