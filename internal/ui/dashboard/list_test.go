package dashboard_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
)

func TestList_EmptyIndexShowsOlderExecutions(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		if body := d.do(http.MethodGet, "/", nil).Body.String(); !strings.Contains(body, "No executions yet") || strings.Contains(body, "Older executions") {
			t.Errorf("an empty database: %s", body)
		}
		_, err := d.Store.Create(t.Context(), execution.New("ancient", "t", []byte("{}"), "sha256:00", time.Now().Add(-48*time.Hour).UTC()))
		d.Fixture.Must(err)
		for _, path := range []string{"/", "/?status=RUNNING"} {
			if body := d.do(http.MethodGet, path, nil).Body.String(); !strings.Contains(body, `data-id="ancient"`) || !strings.Contains(body, "unordered") || !strings.Contains(body, `id="none" hidden`) {
				t.Errorf("%s: %s", path, body)
			}
		}
	})
}

func TestList_WarnsWhenStale(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		d.do(http.MethodGet, "/overview", nil)
		d.ArmExecutions(control.Rule{Match: control.Match{Operation: "change-feed"}, Do: "answer", Status: http.StatusServiceUnavailable})
		time.Sleep(time.Minute)
		d.Create("unseen")
		for _, path := range []string{"/", "/overview"} {
			if body := d.do(http.MethodGet, path, nil).Body.String(); !strings.Contains(body, "stale") || strings.Contains(body, "No executions yet") {
				t.Errorf("%s: %s", path, body)
			}
		}
	})
}
