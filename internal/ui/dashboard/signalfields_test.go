package dashboard_test

import (
	"html"
	"strconv"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/test/fixture/apitest"
)

// awaiting creates an execution that waits for the signal "approval", and returns its page.
func (d *testDashboard) awaiting(id, example string) string {
	d.CreatePrint(id)
	d.PutPrintClaim(id, func(c *claim.Claim) {
		apitest.AwaitsApproval(c)
		c.Workflow.Wait.Expects.JSON = example
	})
	return d.page(id)
}

func TestSignalFields_SendWhatWasEntered(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		for i, test := range []struct {
			example, shown string
			entered        []string
			want           string
		}{
			{"false", ">Approve<", []string{"field0", "true"}, "true"},
			{`{"approved":false}`, ">Reject<", []string{"field0", "false"}, `{"approved":false}`},
			{`{"blocked":false}`, ">blocked: yes<", []string{"field0", "true"}, `{"blocked":true}`},
			{`""`, `name="field0"`, []string{"field0", ` true "é"\`}, `" true \"é\"\\"`},
			{"0", `name="field0"`, []string{"field0", " 12345678901234567890.50 "}, "12345678901234567890.50"},
			{`{"a":false,"b":false}`, `type="radio"`, []string{"field0", "false", "field1", "true"}, `{"a":false,"b":true}`},
			{`{"<i>\"":"","n":0,"note":""}`, "&lt;i&gt;", []string{"field0", "007"}, `{"<i>\"":"007"}`},
			{`{"at":"0001-01-01T00:00:00Z"}`, "a time", []string{"field0", "2030-01-31T14:00:00+01:00"}, `{"at":"2030-01-31T14:00:00+01:00"}`},
		} {
			id := "order-" + strconv.Itoa(i)
			page := d.awaiting(id, test.example)
			d.expect(page, test.shown, "Sends the signal “approval”", `<details class="json">`, "!<i>")
			d.expect(d.post("/executions/"+id+"/signal", fill(page, "signal"), test.entered...), "?done=signal")
			if s := d.Claim(id).Signals; len(s) != 1 || s[0].Value != test.want {
				t.Errorf("%s: signals %+v, want %s", test.example, s, test.want)
			}
		}
	})
}

func TestSignalFields_RetainARejectedInput(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		const example = `{"note":"","amount":0,"at":"0001-01-01T00:00:00Z","a":false,"b":false}`
		page := d.awaiting("a", example)
		for _, test := range []struct{ input, text, cause string }{
			{"field1", "1,5", "“amount”"},
			{"field1", `1,"a":true`, "“amount”"},
			{"field1", "true", "“amount”"},
			{"field2", "Tuesday", "“at”"},
			{"field4", "", "“b”"},
		} {
			got := d.post("/executions/a/signal", fill(page, "signal"), "field0", "<typed>", "field3", "true", "field4", "true", test.input, test.text)
			d.expect(got, test.cause, `value="&lt;typed&gt;"`, `value="`+html.EscapeString(test.text), `name="field3" value="true" checked`,
				`<details class="json">`, html.EscapeString(example)+"</textarea>")
		}
		d.expect(d.post("/executions/a/signal", fill(page, "signal"), "value", "{typo"), `<details class="json" open>`, "{typo</textarea>")
		d.expect(d.post("/executions/b/signal", fill(d.awaiting("b", `{"note":""}`), "signal")), "is empty")
		if a, b := d.Claim("a").Signals, d.Claim("b").Signals; len(a)+len(b) > 0 {
			t.Errorf("signals %+v and %+v", a, b)
		}
	})
}

func TestSignalFields_LeaveOtherValuesToJSON(t *testing.T) {
	withDashboard(t, func(_ *testing.T, d *testDashboard) {
		for i, example := range []string{"", "{}", `{"ok":null}`, "[0]", `{"ok":false,"by":{"name":""}}`, `{"ok":false,"ids":[]}`} {
			d.expect(d.awaiting("order-"+strconv.Itoa(i), example), `<textarea name="value"`, `!name="field0`, `!class="json"`)
		}
	})
}
