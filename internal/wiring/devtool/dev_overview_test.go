package devtool

import (
	"net/http"
	"strings"
	"testing"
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
