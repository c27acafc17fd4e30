package devtool

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
)

func TestDev_TheConfigWinsOverBuiltInNames(t *testing.T) {
	for _, c := range []struct {
		source, from, to string
		projector        bool
		note             string
	}{
		{source: "-queue=Reservations", note: "declared reservations"},
		{source: "-topic=reservations -subscription=inventory", note: "declared reservations"},
		{source: "-queue=inventory-retry", note: "declared inventory-retry"},
		{source: "-queue=a", from: "stock", to: "inventory", note: "declared inventory"},
		{source: "-queue=a", from: "stock", to: "webhooks", note: "declared webhooks"},
		{source: "-topic=tasks -subscription=s", projector: true, note: "-queue oneeffect-dev-tasks"},
		{source: "-queue=tasks", from: `Session": false`, to: `Session": true`, projector: true, note: "-queue oneeffect-dev-tasks"},
		{source: "-queue=task-events", projector: true, note: "-events-topic oneeffect-dev-task-events"},
	} {
		t.Run(c.source+c.to, func(t *testing.T) {
			t.Chdir(t.TempDir())
			must(t, initIn(t, ".", c.source+" -key=.body -projection=stock:/shop"))
			editConfig(t, c.from, c.to)
			config, own, err := devFlags{configFile: devConfigFile}.emulatorConfig()
			must(t, err)
			if len(own.notes) != 1 || !strings.HasSuffix(own.notes[0], c.note) {
				t.Errorf("notes = %q, want %q", own.notes, c.note)
			}
			if sources := userSources(config.Namespace, own.sources()); len(sources) != 1 {
				t.Errorf("the user's sources = %v, want one", sources)
			}
			env, stop := startDev(t)
			defer stop()
			if got := env.Get("ONEEFFECT_TASKCTL_PROJECTOR_URL"); (got != "") != c.projector {
				t.Errorf("projector URL = %q", got)
			}
			request(t, env, http.MethodPost, "/v1/executions", `{"executionId":"a","type":"customer.create","payload":{"name":"Ada"}}`)
			if got := request(t, env, http.MethodGet, "/v1/executions/a?wait=30s", ""); !strings.Contains(got, `"COMPLETED"`) {
				t.Errorf("execution = %s", got)
			}
		})
	}
}

func TestDev_NamesTheRemedyForAConflict(t *testing.T) {
	enterProject(t)
	rejects := func(want string, args ...string) {
		t.Helper()
		if err := run(t.Context(), slices.Concat(freePorts, args), nil, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", args, err, want)
		}
	}
	rejects("cannot share a name", "-subscription=orders/s")
	editConfig(t, "stock", "claims")
	rejects("rename yours")
	editConfig(t, "claims", "insurance")
	_, stop := startDev(t, "-data=data")
	stop()
	rejects("use a new directory", "-data=data", "-queue=reservations")
	_, stop = startDev(t, "-data=new", "-queue=reservations")
	stop()
}
