package consolesvc_test

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
)

func TestFind_ShowsThatATasksDataHasExpired(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`) // by then the worker has registered its source
		partial := journal.Journal{Failure: &journal.Failure{Reason: "DownstreamRejected", Outcome: journal.EffectPartial}}
		for key, test := range map[string]struct {
			claim          claim.Claim
			status, effect string
		}{
			"2": {claim.Claim{Status: claim.StatusCompleted, Fingerprint: "f", Result: &claim.Result{}}, "COMPLETED", "Everything"},
			"3": {claim.Claim{Status: claim.StatusCancelled, Fingerprint: "f", Journal: partial}, "CANCELLED", "some of its steps"},
			"4": {claim.Claim{Status: claim.StatusCancelled, Cancellation: &claim.Cancellation{DoneElsewhere: true}}, "CANCELLED", claim.LabelDoneElsewhere},
		} {
			task := test.claim
			task.ID, task.Origin = decoder.ClaimID("orders", "", key), &claim.Origin{Consumer: "orders", Key: key}
			task.Run, task.Fence, task.Version = 1, 1, 1
			_, err := c.OpenCosmos("worker").Claims().Record(task.ID).Create(c.Context(), claim.Marker(&claim.Stored{Claim: task, WrittenAt: time.Now()}))
			c.Must(err)
			c.expect(c.request("/find?key="+key, nil), `id="expired"`, test.status, test.effect,
				`!id="erasure"`, `!id="erase"`, "!interrupted", "!operator cancelled", "!Nothing is recorded", "!waiting0-cancel")
			c.expect(c.routes()(200, "GET ?source=orders&key="+key, ""), `"expired":true`)
		}
	})
}
