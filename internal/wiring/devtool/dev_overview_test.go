package devtool

import (
	"net/http"
	"strings"
	"testing"
	"time"
)

func TestDev_OpensOnTheOverviewOfAnOnlyQueue(t *testing.T) {
	enterProject(t)
	env, _ := startDev(t, "-env-file=dev.env", "-no-worker", "-queue=orders")
	if got := request(t, env, http.MethodGet, "/v1/tasks/overview?source=orders", ""); !strings.Contains(got, `"attention":"none"`) || !strings.Contains(got, `"totals":`) {
		t.Errorf("the route returns %s", got)
	}
	if got := request(t, env, http.MethodGet, "/", ""); !strings.Contains(got, "<title>orders ·") || !strings.Contains(got, `id="completed"`) {
		t.Errorf("the first page is %s", got)
	}
}

func TestDev_ShowsTheOrchestratorOnlyOnceItIsUsed(t *testing.T) {
	enterProject(t)
	env, _ := startDev(t, "-env-file=dev.env", "-no-worker", "-queue=orders")
	const link = `href="/dead-letters"`
	if got := request(t, env, http.MethodGet, "/dead-letters", ""); strings.Contains(got, link) || !strings.Contains(got, `id="sources"`) {
		t.Errorf("without an execution: %s", got)
	}
	request(t, env, http.MethodPost, "/v1/executions", `{"type":"t","payload":{}}`)
	for !strings.Contains(request(t, env, http.MethodGet, "/workers", ""), link) { // the orchestrator's index follows within a second
		time.Sleep(20 * time.Millisecond)
	}
	if got := request(t, env, http.MethodGet, "/dead-letters", ""); strings.Contains(got, "No dead letters") || !strings.Contains(got, `href="/sources"`) {
		t.Errorf("with an execution: %s", got)
	}
}
