package dashboard_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"oneeffect/internal/message"
)

func TestEraseForm_ErasesAFailedExecution(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		shows := func(text string) bool {
			return strings.Contains(d.do(http.MethodGet, "/executions/82f3", nil).Body.String(), text)
		}
		const address = "/executions/82f3/erase"
		if d.CreatePrint("82f3"); shows(address) {
			t.Error("a running execution has the form")
		}
		if d.FailPrint("82f3", message.DownstreamRejected); !shows(address) {
			t.Error("a failed execution lacks the form")
		}
		if w := d.do(http.MethodPost, address, url.Values{"reason": {"request <311>"}}); w.Code != http.StatusSeeOther {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		if !shows(`id="erasure"`) || !shows("request &lt;311&gt;") || shows(`id="body"`) {
			t.Error("the page does not show the execution as erased")
		}
	})
}

func TestEraseForm_NeedsTheCancelOfAHalfDoneExecution(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		const address = "/executions/82f3"
		d.CreatePrint("82f3")
		d.FailPrint("82f3", message.OutcomeUnknown)
		page := d.do(http.MethodGet, address, nil).Body.String()
		if strings.Contains(page, address+"/erase") || !strings.Contains(page, address+"/cancel") {
			t.Errorf("want a form for the cancel, and none for the erase:\n%s", page)
		}
		form := url.Values{"reason": {"r"}, "etag": {string(d.Load("82f3").ETag)}, "halfDone": {"yes"}}
		for i, action := range []string{"erase", "cancel", "erase"} {
			if w := d.do(http.MethodPost, address+"/"+action, form); (w.Code == http.StatusSeeOther) != (i > 0) {
				t.Errorf("request %d, to %s: %d %s", i+1, action, w.Code, w.Body)
			}
		}
	})
}
