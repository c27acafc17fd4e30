package dashboard_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/test/fixture/apitest"
)

func TestExecution_ShowsALongWorkflowAsText(t *testing.T) {
	const markup = "<img src=x onerror=alert(1)>"
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"order-7","type":"t","payload":{"a":1}}`)
		d.PutClaim("order-7", func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			now := time.Now()
			for i := range 198 {
				c.Workflow.Entries = append(c.Workflow.Entries, journal.Entry{Name: fmt.Sprint(markup, i), At: now.Unix(), Ref: markup, Value: fmt.Sprintf("%q", strings.Repeat(markup, i%6))})
			}
			c.Workflow.Entries = append(c.Workflow.Entries, journal.Entry{Name: "coupon", At: now.Unix(), Rejection: &handler.Rejection{Status: 422, Description: markup, Detail: markup}})
			c.Signals = []journal.Signal{{ID: "1", Name: "other", Value: `"` + markup + `"`, At: now, By: markup}}
			c.Attempts = []claim.Attempt{{Fence: 3, At: now, End: claim.EndReleased, Wait: markup, Calls: []claim.CallRecord{{Step: markup + "1", Effect: "applied"}, {Step: "coupon", Error: "rejected"}}}}
		})
		page := d.do(http.MethodGet, "/executions/order-7", nil).Body.String()
		for text, want := range map[string]int{
			"<img src=x": 0, "Last error": 0, "Next attempt": 0, "an idempotency key": 0, "signal “approval”": 1, "Times out at ": 1, `<span class="status mark-`: 200, ">not consumed<": 1, "193 entries": 1,
			"So far: 198": 1, "partial": 0, "HTTP 422 · &lt;img": 1, `required value="approval"`: 1,
		} {
			if got := strings.Count(page, text); got != want {
				t.Errorf("%q appears %d times, want %d", text, got, want)
			}
		}
		if list := d.do(http.MethodGet, "/", nil).Body.String(); !strings.Contains(list, "signal until") {
			t.Errorf("the list does not show the wait: %s", list)
		}
	})
}

func TestOverview_DoesNotDenyThatAWorkflowWaits(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.CreatePrint("waiting")
		d.PutPrintClaim("waiting", apitest.AwaitsApproval)
		d.expect(d.do(http.MethodGet, "/overview", nil).Body.String(), "Oldest running", "signal: none", "!Oldest waiting")
	})
}
