package library_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

// editedAccount replaces a part of the account document, because the emulator offers no multi-region writes.
type editedAccount struct {
	next     policy.Transporter
	from, to string
}

func (e editedAccount) Do(r *http.Request) (*http.Response, error) {
	response, err := e.next.Do(r)
	if err != nil || len(r.URL.Path) > 1 {
		return response, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	edited := *response
	edited.Body, edited.ContentLength = io.NopCloser(bytes.NewReader(bytes.Replace(body, []byte(e.from), []byte(e.to), 1))), -1
	return &edited, err
}

// A worker exits on an account with several write regions or weak consistency, and has then received nothing
// (cosmos/K13). That also holds if Cosmos DB responds only long after the worker's start.
func TestAccount_UnsuitableOneStopsAWorker(t *testing.T) {
	const writers = `"enableMultipleWriteLocations":`
	for _, c := range []struct{ from, to, fix string }{
		{writers + "false", writers + "true", "--enable-multiple-write-locations false"},
		{`"Session"`, `"Eventual"`, "Eventual & --default-consistency-level Session"},
		{`"Session"`, `"ConsistentPrefix"`, "ConsistentPrefix & --default-consistency-level Session"},
		{`"Session"`, `"BoundedStaleness"`, ""},
	} {
		for _, projects := range []bool{false, true} {
			for _, outage := range []time.Duration{0, 3 * time.Minute} {
				t.Run(fmt.Sprint(c.to, "/", projects, "/", outage), func(t *testing.T) {
					inFormatWorld(t, func(t *testing.T, w *formatWorld) {
						var at process.Settings
						deps := services.Connect(w.Fixture, &at, "service")
						worker := oneeffect.NewWorker(oneeffect.Config{
							ID: "service", Logger: deps.Log, ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
							ServiceBusDialer: deps.Dial, CosmosTransport: editedAccount{deps.CosmosTransport, c.from, c.to}, Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId", Type: "t",
						})
						if projects {
							shop := oneeffect.Projection[string]{Container: "totals", PartitionKeyPath: "/shop", CreateContainer: true, PartitionKey: func(s string) string { return s }, Type: "t"}
							oneeffect.Project(worker, shop, func(n int, _ string) (int, error) { return n + 1, nil })
						} else {
							oneeffect.Handle(worker, "t", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[string]) (string, error) { return w.act(t.Payload) })
						}
						if outage > 0 {
							down := w.Arm(control.Rule{Match: control.Match{Service: "cosmos", Client: "service"}, Do: "drop"})
							time.AfterFunc(outage, func() { w.Disarm(down) })
						}
						ctx, cancel := context.WithTimeout(t.Context(), outage+time.Minute)
						defer cancel()
						switch err := worker.Run(ctx); {
						case c.fix == "" && (err != nil || w.received() != 2):
							t.Errorf("got %v after %d deliveries, want 2", err, w.received())
						case c.fix != "" && (err == nil || !prose.Names(err.Error(), c.fix) || w.received() > 0):
							t.Errorf("got %v after %d deliveries, want none and an error that names %q", err, w.received(), c.fix)
						}
					})
				})
			}
		}
	}
}
