package dashboard_test

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"oneeffect/emulator/control"
)

func TestPages_WorkWhileTheIndexCannotCatchUp(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		time.Sleep(time.Hour)
		d.Create("a")
		d.ArmExecutions(control.Rule{Match: control.Match{Operation: "change-feed"}, Do: "answer", Status: http.StatusServiceUnavailable, Times: 1000})
		expect := func(path string, status int, want ...string) {
			t.Helper()
			w := d.do(http.MethodGet, path, nil)
			if w.Code != status {
				t.Errorf("%s: %d, want %d", path, w.Code, status)
			}
			d.expect(w.Body.String(), want...)
		}
		const cause = "change feed"
		started := time.Now()
		expect("/executions/a", http.StatusOK, "RUNNING")
		expect("/dead-letters", http.StatusOK, "No dead letters")
		if waited := time.Since(started); waited > 2*time.Second {
			t.Errorf("the pages waited %v for the index", waited)
		}
		expect("/", http.StatusServiceUnavailable, cause)
		expect("/workers", http.StatusOK, cause)
		expect("/overview", http.StatusServiceUnavailable, cause, `action="/types/pause"`, "!No executions", "!Throughput")
		d.do(http.MethodPost, "/types/pause", url.Values{"type": {"t"}, "reason": {"outage"}, "early": {"yes"}})
		expect("/overview", http.StatusServiceUnavailable, "t is paused", `action="/types/resume"`)
	})
}
