package contract

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/taskctl/cli"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture/services"
)

// With 5,000 dead letters and 300 handlers, a command about the newest task neither waits for the other dead letters
// nor reads their claims. The times are virtual, so they are those of the Standard tier's throttling.
func TestOneTask_CostsTheSameBesideManyOthers(t *testing.T) {
	const letters, handlers, maxRequests = 5000, 300, 30
	var types []string
	for i := range handlers - 1 {
		types = append(types, fmt.Sprint("type.", i))
	}
	onQueue(t, types, func(w *world) {
		for i := range letters {
			w.send(order{fmt.Sprint("key-", i), rejected})
		}
		time.Sleep(10 * time.Minute)
		measure := func(name string, do func() bool) (time.Duration, int) {
			time.Sleep(moment)
			before, start, requests := w.Hub.Last(), time.Now(), 0
			if !do() {
				w.t.Errorf("%s has failed", name)
			}
			for _, e := range w.Hub.Events(before) {
				if e.Kind == "request" && (e.Client == "taskctl" || strings.HasPrefix(e.Client, "operator")) {
					requests++
				}
			}
			w.t.Logf("%s: %v, %d requests to Cosmos DB", name, time.Since(start), requests)
			return time.Since(start), requests
		}

		var at process.Settings
		deps := services.Connect(w.Fixture, &at, "operator")
		env := process.Environment{"SERVICEBUS_CONNECTION_STRING=" + at.ConnectionString, "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + at.Endpoint, "COSMOS_KEY=" + at.CosmosKey}
		taskctl := func(line string) func() bool {
			return func() bool {
				var out strings.Builder
				return cli.RunWith(w.Context(), strings.Fields(line+" --queue orders"), env, deps, &out, &out) == 0 && strings.Contains(out.String(), "DownstreamRejected")
			}
		}
		console, err := (&consolesvc.Queues{Connections: services.Open(w.Fixture, "operator"), Registered: true, StoreLimit: time.Minute, Log: deps.Log}).Dashboard()
		w.Must(err)
		for name, read := range map[string]func() bool{"get": taskctl("get key-4999"), "find": taskctl("find key-4999"), "search": func() bool {
			page := httptest.NewRecorder()
			console.Handler().ServeHTTP(page, httptest.NewRequestWithContext(w.Context(), http.MethodGet, "/find?key=key-4999", nil))
			return page.Code == http.StatusOK && strings.Contains(page.Body.String(), "DownstreamRejected")
		}} {
			if took, _ := measure(name, read); took > time.Second {
				w.t.Errorf("%s waited for %v", name, took)
			}
		}
		for _, line := range []string{"show key-4999", "replay key-4998 --reason r", "discard key-4997 --reason r"} {
			if _, requests := measure(line, taskctl("dead-letters "+line)); requests == 0 || requests > maxRequests {
				w.t.Errorf("%s made %d requests, want 1 to %d", line, requests, maxRequests)
			}
		}
	})
}
