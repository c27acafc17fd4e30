package dashboard_test

import (
	"html"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/ui/api"
	"oneeffect/test/fixture/apitest"
)

func TestSignalForm_ChecksTheValueAndSignalsOnce(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		const anyway = `name="force"`
		d.submit(`{"executionId":"order-7","type":"t","payload":{"a":1}}`)
		d.PutClaim("order-7", func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Workflow.Wait.Expects.JSON = `{"approved":false}`
		})
		page := d.page("order-7")
		d.expect(page, html.EscapeString(`{"approved":false}`)+"</textarea>", "!"+anyway)
		form := fill(page, "signal")
		for _, test := range []struct {
			name, value, force string
			want               []string
		}{
			{"../cancel", "", "", []string{"name contains", "!" + anyway}},
			{"approval", "{ok", "", []string{">{ok</textarea>", "!" + anyway}},
			{"approval", `{"approve": true}`, "", []string{"expected fields", "anyway”", anyway}},
			{"approval", `{"approve": true}`, "yes", []string{"?done=signal"}},
			{"approval", `{"approve": true}`, "yes", []string{"?done=signal"}},
			{"approval", `{"approved": true}`, "", []string{"another value"}},
		} {
			d.expect(d.post("/executions/order-7/signal", form, "name", test.name, "value", test.value, "force", test.force), test.want...)
		}
		if c, err := d.Claims.Read(t.Context(), "order-7"); err != nil || c == nil || len(c.Signals) != 1 || c.Signals[0].Value != `{"approve":true}` {
			t.Errorf("claim %+v, %v", c, err)
		}
	})
}

func TestSignalForm_ChecksTheValueWithoutTheRoleRead(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"order-7","type":"t","payload":{"a":1}}`)
		d.PutClaim("order-7", func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Workflow.Wait.Expects.JSON = `{"approved":false}`
		})
		form := fill(d.page("order-7"), "signal")
		d.caller = &api.Principal{Name: "ada", Roles: []api.Role{api.Operate}}
		for value, want := range map[string]string{`{"approve":true}`: "expected fields", "{}": "is empty"} {
			d.expect(d.post("/executions/order-7/signal", form, "name", "approval", "value", value), want, "!Payload")
		}
		d.expect(d.post("/executions/order-7/signal", form, "name", "approval", "value", `{"approved":true}`), "?done=signal")
		if c := d.Claim("order-7"); len(c.Signals) != 1 || c.Signals[0].Value != `{"approved":true}` {
			t.Errorf("signals %+v", c.Signals)
		}
	})
}

func TestSignalForm_SendsTheExampleOnlyIfConfirmed(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		for id, example := range map[string]string{"object": `{"approved":false}`, "bool": "false"} {
			d.CreatePrint(id)
			d.PutPrintClaim(id, func(c *claim.Claim) {
				apitest.AwaitsApproval(c)
				c.Workflow.Wait.Expects.JSON = example
			})
			page, address := d.page(id), "/executions/"+id+"/signal"
			d.expect(page, `name="unchanged"`)
			d.expect(d.post(address, fill(page, "signal"), "name", "approval", "value", ""), "is empty", `name="force"`)
			d.expect(d.post(address, fill(page, "signal"), "name", "approval", "value", " "+example+"\r\n"), "still the example", `name="unchanged"`)
			if c, err := d.Claims.Read(t.Context(), id); err != nil || len(c.Signals) != 0 {
				t.Errorf("the unedited example was sent: %+v, %v", c, err)
			}
			d.expect(d.post(address, fill(page, "signal"), "name", "approval", "value", example, "unchanged", "yes"), "?done=signal")
			if c, err := d.Claims.Read(t.Context(), id); err != nil || len(c.Signals) != 1 || c.Signals[0].Value != example {
				t.Errorf("the confirmed example was not sent: %+v, %v", c, err)
			}
		}
	})
}

// On a queue with sessions, a worker keeps its lease while the workflow waits. The claim is not released, so it records
// no reason for waiting. The page must still prompt the operator to send the signal.
func TestTask_AsksForTheSignalOfAWaitInPlace(t *testing.T) {
	withDashboard(t, func(_ *testing.T, d *testDashboard) {
		d.CreatePrint("a")
		d.PutPrintClaim("a", func(c *claim.Claim) {
			apitest.AwaitsApproval(c)
			c.Released, c.LeaseSeconds = false, 60
		})
		d.expect(d.page("a"), "signal “approval”", "Send signal", `<div class="choice" id="signal"`, "!by itself")
	})
}
