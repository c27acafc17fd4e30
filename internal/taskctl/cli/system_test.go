package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

// system has emulators that listen on localhost, and the environment variables that point taskctl at them.
type system struct {
	*fixture.Fixture
	env process.Environment

	multipleWriteRegions atomic.Bool // makes the account report multi-region writes, which the emulator does not offer
}

// startSystem starts the emulators with a deployment's Service Bus entities and an empty Cosmos DB account.
// change, if not nil, edits the entities first.
func startSystem(t *testing.T, change func(*broker.Config), consistency string) *system {
	t.Helper()
	o := fixture.Options{ServiceBus: fixture.Deployed(t), Cosmos: cosmos.Options{Consistency: consistency}, NoDatabase: true}
	if change != nil {
		change(&o.ServiceBus.Namespace)
	}
	s := &system{Fixture: fixture.New(t, o)}
	s.env = process.Environment{
		"SERVICEBUS_CONNECTION_STRING=" + s.ListenServiceBus(),
		"ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + s.ListenHTTP(http.HandlerFunc(s.serveCosmos)),
	}
	return s
}

func (s *system) serveCosmos(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/" || !s.multipleWriteRegions.Load() {
		s.Cosmos.ServeHTTP(w, r)
		return
	}
	response := httptest.NewRecorder()
	s.Cosmos.ServeHTTP(response, r)
	const field = `"enableMultipleWriteLocations":`
	w.Header().Set("Date", response.Header().Get("Date"))
	w.WriteHeader(response.Code)
	_, _ = io.WriteString(w, strings.Replace(response.Body.String(), field+"false", field+"true", 1))
}

func (s *system) setUp(t *testing.T) {
	t.Helper()
	if got := taskctl(t, s.env, "setup"); got.code != command.ExitOK {
		t.Fatalf("setup: %+v", got)
	}
}

// withDatabase changes the product's database through the SDK.
func (s *system) withDatabase(change func(*azcosmos.DatabaseClient) error) {
	db, err := s.CosmosSDK("test").NewDatabase("oneeffect")
	s.Must(err)
	s.Must(change(db))
}
