package takeover

import (
	"flag"
	"strconv"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/fixture"
)

var keys = flag.Int("keys", 300, "number of keys to mark under throttling")

func mark(f *fixture.Fixture, db *cosmos.Database, n int) queues.Marks {
	r := queues.MarkRequest{Setup: registry.Setup{Format: "json", Key: ".body.id", TypeFrom: ".body.type", Consumer: "orders"}, MessageType: "ship"}
	for i := range n {
		r.Keys = append(r.Keys, strconv.Itoa(i))
	}
	op := &queues.Source{From: decoder.Source{Queue: "orders"}, Claims: db.Claims(), Records: db.Finder(), Timeout: 5 * time.Second}
	marks, err := op.MarkDone(f.Context(), r)
	f.Must(err)
	return marks
}

func TestMarkDone_CostsOneWritePerKey(t *testing.T) {
	fixture.Run(t, fixture.Options{}, func(t *testing.T, f *fixture.Fixture) {
		claims, err := f.CosmosSDK("test").NewContainer("oneeffect", "claims")
		f.Must(err)
		_, _ = claims.DeleteItem(t.Context(), azcosmos.NewPartitionKeyString("~format"), "~format", nil) // a deployment's container is empty
		db, start := f.OpenCosmos("taskctl"), f.Hub.Last()
		mark(f, db, 200)
		requests := map[bool]int{}
		for _, e := range f.Hub.Events(start) {
			requests[e.BodyStatus == string(claim.StatusCancelled)]++
		}
		if requests[true] != 200 || requests[false] > 20 {
			t.Errorf("got %d writes and %d other requests, want 200 and a few", requests[true], requests[false])
		}
		if format, err := db.Format(t.Context()); format != message.Format {
			t.Errorf("got format %d, %v, want the latest", format, err)
		}
		f.Hub.Jump(386 * 24 * time.Hour)
		if stored, err := db.Finder().Claim(t.Context(), decoder.ClaimID("orders", "ship", "7")); !stored.Claim.DoneElsewhere() {
			t.Errorf("after 386 days: got %+v, %v, want the mark", stored.Claim, err)
		}
	})
}

func TestMarkDone_OutlastsThrottlingAndLostResponses(t *testing.T) {
	fixture.Run(t, fixture.Options{}, func(t *testing.T, f *fixture.Fixture) {
		db := f.OpenCosmos("taskctl")
		throttle := func(operation string, times int, probability float64) {
			f.Arm(control.Rule{
				Match: control.Match{Service: "cosmos", Operation: operation}, Do: "answer", Status: 429, RetryAfter: control.Duration(time.Second),
				Times: times, Probability: probability,
			})
		}
		f.Must(db.CheckFormat(t.Context()))
		throttle("create", 500, 0)
		throttle("create", 0, 0.3)
		f.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create"}, When: "after", Do: "drop", Times: 10})
		if marks := mark(f, db, *keys); marks.Marked != *keys {
			t.Errorf("got %+v, want %d marked", marks, *keys)
		}
		exported := map[string]bool{}
		f.Must(queues.EachClaim(t.Context(), db.Finder(), "orders", tasks.Filter{}, func(s claim.Stored) error {
			if exported[s.Claim.Origin.Key] = true; len(exported) == 1 {
				throttle("query", 30, 0)
			}
			return nil
		}))
		if len(exported) != *keys {
			t.Errorf("exported %d keys, want %d", len(exported), *keys)
		}
	})
}
