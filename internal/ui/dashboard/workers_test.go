package dashboard_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/fleet/registry"
)

func TestWorkers_PageAndBanner(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		setup := registry.Setup{Service: registry.ServiceWorker, Queue: "orders", Format: "json", Key: `"<b>"`, Types: []string{"ship"}}
		d.submit(`{"type":"letter.print","payload":{}}`)
		const alarm = "letter.print has tasks"
		if page := d.do(http.MethodGet, "/", nil).Body.String(); strings.Contains(page, alarm) {
			t.Error("the banner did not wait for an autoscaler")
		}
		time.Sleep(2 * time.Minute)
		worker := d.Fixture.OpenCosmos("worker").Registrar(setup, "worker-7", "v1.2.3")
		worker.SetBuild(registry.Build{Revision: "abc", Library: "v0.4.1", MaxFormat: 4})
		d.Fixture.Must(worker.Renew(t.Context()))
		for path, texts := range map[string][]string{
			"/": {alarm}, "/overview": {alarm}, "/dead-letters": {alarm},
			"/workers": {alarm, "worker-7", "v1.2.3 abc", "oneeffect v0.4.1", "up to 4", ">live<", "-key &#34;&lt;b&gt;&#34;"},
		} {
			page := d.do(http.MethodGet, path, nil).Body.String()
			for _, text := range texts {
				if !strings.Contains(page, text) {
					t.Errorf("%s lacks %q:\n%s", path, text, page)
				}
			}
		}
	})
}

func TestWorkers_ShowsAStallOnEveryPage(t *testing.T) {
	withDashboard(t, func(t *testing.T, d *testDashboard) {
		worker := d.Fixture.OpenCosmos("worker").Registrar(registry.Setup{Queue: "orders"}, "worker-7", "v1")
		worker.SetStalled("no <role>")
		d.Fixture.Must(worker.Renew(t.Context()))
		d.expect(d.do(http.MethodGet, "/", nil).Body.String(), "worker-7", "stalled", "no &lt;role&gt;")
		d.expect(d.do(http.MethodGet, "/workers", nil).Body.String(), `failed">stalled<`)
	})
}
