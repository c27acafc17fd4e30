package dashboard_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/ui/dashboard"
)

var hiddenField = regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)">`)

// previewDiscard fills the dead-letter queue, and makes each API request take five seconds. It returns the form
// that confirms a discard of all dead letters.
func (d *testDashboard) previewDiscard(count int) url.Values {
	d.T.Helper()
	for i := range count {
		d.DLQ.Messages = append(d.DLQ.Messages, delivery.Dead{Sequence: int64(2 * (i + 1)), Reason: "Garbled"})
	}
	var err error
	api := d.Handler()
	d.server, err = dashboard.New(dashboard.Options{Log: d.Log, API: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			time.Sleep(5 * time.Second)
		}
		api.ServeHTTP(w, r)
	})})
	d.Fixture.Must(err)
	form := url.Values{"confirm": {"yes"}, "reason": {"garbage"}}
	for _, field := range hiddenField.FindAllStringSubmatch(d.do(http.MethodPost, "/dead-letters/discard", url.Values{"filter": {"{}"}}).Body.String(), -1) {
		form.Set(field[1], field[2])
	}
	return form
}

func TestBulk_ChangesEveryPreviewedDeadLetterAndNoOther(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		confirm := d.previewDiscard(2500)
		d.DLQ.Messages[0] = delivery.Dead{Sequence: 3, Reason: "Later"} // replaces a previewed dead letter
		page := d.do(http.MethodPost, "/dead-letters/discard", confirm).Body.String()
		for _, want := range []string{`max="2500" value="999"`, `max="2500" value="1999"`, "2499 discarded", "0 skipped", "0 failed", "1 had left", "200 of 2499"} {
			if !strings.Contains(page, want) {
				t.Errorf("want %q in %.5000s", want, page)
			}
		}
		if left := d.DLQ.Messages; len(left) != 1 || left[0].Reason != "Later" {
			t.Errorf("%d dead letters are left, want the one that was not previewed", len(left))
		}
	})
}

func TestBulk_OutlastsItsRequestAndIsJoinedByARepeat(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		confirm := d.previewDiscard(1500)
		ctx, leave := context.WithTimeout(t.Context(), 7*time.Second)
		defer leave()
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/dead-letters/discard", strings.NewReader(confirm.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		d.server.Handler().ServeHTTP(httptest.NewRecorder(), r)
		d.expect(d.post("/dead-letters/discard", confirm), "1500 discarded", "0 skipped", "0 failed", "!had left")
		if len(d.DLQ.Messages) > 0 {
			t.Errorf("%d dead letters are left", len(d.DLQ.Messages))
		}
	})
}

func TestBulk_RejectsANumberThatIsNowAnotherMessage(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		confirm := d.previewDiscard(3)
		d.DLQ.Messages[1].MessageID = "after a failover"
		d.expect(d.post("/dead-letters/discard", confirm), "number 4", "another message")
		if len(d.DLQ.Messages) != 3 {
			t.Errorf("%d dead letters are left, want all 3", len(d.DLQ.Messages))
		}
	})
}
