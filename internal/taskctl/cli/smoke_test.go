package cli

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"oneeffect/emulator/downstream"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

func TestSmoke_AgainstServices(t *testing.T) {
	f := fixture.New(t, fixture.Options{ServiceBus: fixture.Deployed(t)})
	demo := f.ListenHTTP(f.Downstream)
	api, _ := services.StartOrchestrator(f, "orchestrator", func(*orchestratorsvc.Config, *process.Deps) {})
	var traceparent atomic.Pointer[string]
	handler := api.Handler()
	url := f.ListenHTTP(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			traceparent.Store(new(r.Header.Get("traceparent")))
		}
		handler.ServeHTTP(w, r)
	}))
	smoke := func(code int, want string, args ...string) string {
		t.Helper()
		got := taskctl(t, nil, append([]string{"smoke", "--orchestrator-url=" + url, "--downstream-url=" + demo}, args...)...)
		if got.code != code || !got.names(want) {
			t.Fatalf("%q: got %+v, want exit %d and %q", args, got, code, want)
		}
		return got.out
	}
	smoke(command.ExitUnreachable, "ONEEFFECT_DEMO", "--downstream-url="+f.ListenHTTP(http.NotFoundHandler()))
	if traceparent.Load() != nil {
		t.Error("a task was submitted without a demo downstream")
	}
	if got := taskctl(t, nil, "pause", "typo", "--reason=audit", "--orchestrator-url="+url); got.code != command.ExitFailed || !got.names("typo | --early") {
		t.Errorf("the pause of an unknown type: %+v", got)
	}
	taskctl(t, nil, "pause", smokeType, "--early", "--reason=audit", "--orchestrator-url="+url)
	smoke(command.ExitFailed, "customer.create & paused")
	taskctl(t, nil, "resume", smokeType, "--orchestrator-url="+url)
	smoke(command.ExitFailed, "worker & customer.create", "--timeout=1ms")
	smoke(command.ExitFailed, "--queue", "--timeout=1ns")

	services.StartWorker(f, "worker", func(c *workersvc.Config, d *process.Deps) {
		c.HandlersFile, d.Getenv = "../../../handlers.yaml", process.Environment{"CRM_URL=" + demo, "PRINT_URL=" + demo}.Get
	})
	out := smoke(command.ExitOK, "2 submissions & 1 effect")
	sampled := regexp.MustCompile(`^00-(\w{32})-\w{16}-01$`).FindStringSubmatch(*traceparent.Load())
	if sampled == nil || !strings.Contains(out, `operation_Id == "`+sampled[1]+`"`) {
		t.Errorf("traceparent %s is not sampled, or not in the query:\n%s", *traceparent.Load(), out)
	}

	smoke(command.ExitFailed, "404 | CRM_URL & --downstream-url", "--downstream-url="+f.ListenHTTP(downstream.New(f.Hub)))
	smoke(command.ExitFailed, "2 effects", "--downstream-url="+f.ListenHTTP(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"calls":2,"effects":2}`)
	})))
}
