package dashboard_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"oneeffect/internal/message"
)

// The payload is rendered only as text (dashboard/P1), and the repair goes through the API (P2).
func TestRepairForm_ReplacesThePayload(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		page := func(id string) string { return d.do(http.MethodGet, "/executions/"+id, nil).Body.String() }
		repair := func(payload string) (int, string) {
			w := d.do(http.MethodPost, "/executions/82f3/repair", url.Values{"reason": {"<b>typo"}, "payload": {payload}})
			return w.Code, w.Body.String()
		}
		for id, reason := range map[string]string{"82f3": message.DownstreamRejected, "lost": message.OutcomeUnknown} {
			d.CreatePrint(id)
			d.FailPrint(id, reason)
		}
		if strings.Contains(page("lost"), `id="repair"`) || !strings.Contains(page("82f3"), "Ada&#34;\n}</textarea>") {
			t.Error("want a repair form with the payload only where nothing was applied")
		}
		if status, body := repair(`</textarea>{"to"`); status != http.StatusBadRequest || !strings.Contains(body, "&lt;/textarea&gt;{") {
			t.Errorf("invalid JSON: %d, or the input is lost", status)
		}
		d.MaxMessage = 256 << 10
		edited := `{"to":"` + strings.Repeat("x", 100<<10) + `","fee":1.50}`
		if status, body := repair(edited + "\r\n"); status != http.StatusSeeOther || string(d.View("82f3").Payload) != edited {
			t.Fatalf("%d %.300s", status, body)
		}
		if body := page("82f3"); !strings.Contains(body, "Payload before run 2") || !strings.Contains(body, "Ada") || strings.Contains(body, "<b>typo") {
			t.Error("the page lacks the replaced payload, or shows the reason unescaped")
		}
	})
}
