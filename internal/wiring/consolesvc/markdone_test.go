package consolesvc_test

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
)

func TestFind_LabelsAKeyThatWasDoneElsewhere(t *testing.T) {
	withConsole(t, func(c *console) {
		claims := claim.Manager{Store: c.OpenCosmos("taskctl").Claims(), Timeout: time.Second}
		task := claim.Claim{ID: decoder.ClaimID("orders", "", "1"), Origin: &claim.Origin{Consumer: "orders", Key: "1"}, Status: claim.StatusInProgress, Run: 1}
		_, err := claims.MarkDone(c.Context(), task, claim.Cancellation{By: "ada", Reason: "the old service"})
		c.Must(err)
		c.send("orders", `{"id":1}`) // by then the worker has registered its source
		c.expectEffects(0)
		c.expect(c.request("/find?key=1", nil), claim.LabelDoneElsewhere, "the old service")
		c.expect(c.routes()(200, "GET ?source=orders&key=1", ""), `"doneElsewhere":true`)
	})
}
