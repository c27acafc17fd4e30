package api_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/test/fixture/apitest"
)

// If Cosmos DB rejects change feed reads, the API keeps its list of executions current with a query instead
// (catalog/O3, cosmos/K11).
func TestFollow_ListsWithoutTheChangeFeed(t *testing.T) {
	for _, test := range []struct {
		status int
		after  time.Duration // how long the change feed works before it is rejected
	}{{400, 0}, {500, 0}, {501, 0}, {400, time.Second}, {500, time.Second}} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			apitest.RunCluster(t, 3, func(t *testing.T, c *apitest.Cluster) {
				writer, reader := c.Replica(), c.Replica()
				created := 0
				wantCurrent := func(id string) {
					t.Helper()
					etag := writer.Create(id)
					created++
					for _, want := range []execution.Status{execution.Running, execution.Completed} {
						time.Sleep(2 * time.Second)
						p := getPage(reader, "/v1/executions")
						if len(p.Executions) != created || p.Order != "newest first" || p.Executions[0].ExecutionID != id || p.Executions[0].Status != want {
							t.Fatalf("the list is %+v, want %d executions, first %s as %s", p, created, id, want)
						}
						writer.Deliver(apitest.Completion(id, etag, "sha256:11"), 1)
					}
				}
				if test.after > 0 {
					c.Go(reader.Follow)
					time.Sleep(test.after)
				}
				rule := c.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "change-feed"}, Do: "answer", Status: test.status})
				if test.after == 0 {
					c.Go(reader.Follow)
				}
				time.Sleep(time.Minute)
				wantCurrent("by-query")
				time.Sleep(11 * time.Minute)
				wantCurrent("after-another-rejection")

				c.Disarm(rule)
				time.Sleep(11 * time.Minute)
				from := c.Hub.Last()
				wantCurrent("by-change-feed")
				if !containsOperation(c.Hub.Events(from), "change-feed") {
					t.Error("the change feed works again, but is not used")
				}
			})
		})
	}
}

func containsOperation(events []control.Event, operation string) bool {
	return slices.ContainsFunc(events, func(e control.Event) bool { return e.Operation == operation })
}

// The query that replaces the change feed must miss no execution. Here it returns several pages, and a lagging
// replica shows each write only after a later run of the query has started (catalog/O3, cosmos/K11).
func TestFollow_WithoutTheChangeFeedMissesNothingOnALaggingReplica(t *testing.T) {
	apitest.RunCluster(t, 3, func(t *testing.T, c *apitest.Cluster) {
		writer, reader := c.Replica(), c.Replica()
		c.RejectForms(400)
		c.Must(c.Hub.SetLag("", control.Lag{Duration: control.Duration(5 * time.Second)}))
		c.Go(reader.Follow)
		time.Sleep(time.Second)
		const total = 520
		c.Seed(writer, "e", total)
		for range 7 {
			getPage(reader, "/v1/executions?limit=1") // list requests keep the server polling for changes
			time.Sleep(time.Second)
		}
		if sorted, all := listAll(reader); sorted != total || all != total {
			t.Errorf("%d sorted of %d listed, want %d", sorted, all, total)
		}
	})
}
