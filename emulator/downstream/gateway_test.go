package downstream

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
)

// A fault rule can respond as a gateway in front of the API. The call then has an effect only if the rule fires after
// the call was applied (downstream/S8).
func TestGateway_RespondsBeforeOrAfterTheEffect(t *testing.T) {
	forms := map[GatewayBody]struct{ contentType, body string }{
		GatewayJSON:      {"application/json", `{"message":"Bad Gateway","statusCode":502}`},
		GatewayJSONError: {"application/json", `{"error":{"code":"BadGateway","message":"Bad Gateway"}}`},
		GatewayHTML:      {"text/html", "<html><body><h1>502 Bad Gateway</h1></body></html>"},
		GatewayEmpty:     {},
	}
	for _, form := range GatewayBodies() {
		for when, effects := range map[string]int{"before": 0, "after": 1} {
			t.Run(string(form)+"/"+when, func(t *testing.T) {
				bubble(t, func(t *testing.T, w world) {
					w.arm(control.Rule{
						Match: control.Match{Service: "downstream"}, When: when, Do: "answer", Times: 1,
						Status: http.StatusBadGateway, Gateway: string(form), RetryAfter: control.Duration(2 * time.Second),
					})
					a, want := w.mustSend("/customers", `{}`, key), forms[form]
					if a.status != http.StatusBadGateway || a.header.Get("Content-Type") != want.contentType || strings.TrimSpace(a.body) != want.body {
						t.Errorf("got %d %v %q, want 502 %+v", a.status, a.header, a.body, want)
					}
					if a.header.Get("Retry-After") != "2" || a.header.Get("Location") != "" {
						t.Errorf("headers %v, want Retry-After: 2 and no Location", a.header)
					}
					w.wantCounts(1, effects)
					if replies := w.s.Ledger().Entries[0].Replies; len(replies) != 1 || replies[0].Status != http.StatusBadGateway {
						t.Errorf("the ledger has the responses %+v, want one 502", replies)
					}
					if again := w.mustSend("/customers", `{}`, key); again.header.Get("Location") != "/customers/1001" {
						t.Errorf("the retry got %d %v, want the first customer", again.status, again.header)
					}
					w.wantCounts(2, 1)
				})
			})
		}
	}
}

// A gateway's response has neither the API's Location header nor its Idempotent-Replayed header
// (downstream/S8).
func TestGateway_RemovesTheHeadersOfTheAPI(t *testing.T) {
	for _, form := range GatewayBodies() {
		w := httptest.NewRecorder()
		for _, name := range []string{"Location", "Operation-Location", "Idempotent-Replayed", "Content-Type", "Retry-After"} {
			w.Header().Set(name, "1")
		}
		GatewayError{Status: http.StatusGatewayTimeout, Body: form}.Write(w)
		if w.Header().Get("Content-Type") == "1" {
			t.Errorf("%s: the response has the API's Content-Type", form)
		}
		w.Header().Del("Content-Type")
		if want := (http.Header{"Retry-After": {"1"}}); !reflect.DeepEqual(w.Header(), want) {
			t.Errorf("%s: headers %v, want %v", form, w.Header(), want)
		}
	}
}

// The body formats that a fault rule's "gateway" field accepts are exactly those of GatewayBodies (downstream/S8).
func TestGateway_RulesAcceptExactlyItsBodies(t *testing.T) {
	_, err := control.New().Arm(control.Rule{Match: control.Match{Service: "downstream"}, Do: "answer", Status: 502, Gateway: "xml"})
	var names []string
	for _, form := range GatewayBodies() {
		names = append(names, string(form))
	}
	if want := fmt.Sprintf(`gateway "xml": must be one of %s`, strings.Join(names, ", ")); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
