package dashboard_test

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

func TestSignalForm_SignalsOnceIfSubmittedTwice(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.submit(`{"executionId":"order-7","type":"order","payload":{}}`)
		key := regexp.MustCompile(`name="key" value="([^"]+)"`).FindStringSubmatch(d.do(http.MethodGet, "/executions/order-7", nil).Body.String())[1]
		for _, test := range []struct{ name, value, want string }{
			{"../cancel", "", "the signal name contains"},
			{"approval", "{ok", `value="{ok"`},
			{"approval", `{"ok": true}`, "?done=signal"},
			{"approval", `{"ok": true}`, "?done=signal"},
			{"approval", "", "with another value"},
		} {
			w := d.do(http.MethodPost, "/executions/order-7/signal", url.Values{"key": {key}, "name": {test.name}, "value": {test.value}})
			if !strings.Contains(w.Body.String()+w.Header().Get("Location"), test.want) {
				t.Errorf("%+v: %d %s", test, w.Code, w.Body)
			}
		}
		if c, err := d.Claims.Read(t.Context(), "order-7"); err != nil || c == nil || len(c.Signals) != 1 || c.Signals[0].Value != `{"ok":true}` {
			t.Errorf("claim %+v, %v", c, err)
		}
	})
}
