package cli

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/downstream"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/process"
	"oneeffect/internal/service/orchestratorsvc"
	"oneeffect/internal/service/workersvc"
)

func TestSmoke_AgainstServices(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	serve := func(h http.Handler) string {
		server := httptest.NewServer(h)
		t.Cleanup(server.Close)
		return server.URL
	}
	s := startSystem(t, nil, "")
	s.setUp(t)
	crm := downstream.New(s.hub)
	demo := serve(crm)
	env := append(s.env, "CRM_URL="+demo, "PRINT_URL="+demo, "COSMOS_KEY="+cosmos.EmulatorKey)
	endpoint := "-cosmos-endpoint=" + env.Get("ONEEFFECT_TASKCTL_COSMOS_ENDPOINT")
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	start := func(run func(context.Context) error) {
		running.Go(func() {
			if err := run(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}

	apiConfig, err := orchestratorsvc.Parse([]string{endpoint}, env, io.Discard)
	must(err)
	api, err := orchestratorsvc.New(apiConfig, process.Deps{})
	must(err)
	start(api.Run)
	var traceparent atomic.Pointer[string]
	handler := api.Handler()
	url := serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			traceparent.Store(new(r.Header.Get("traceparent")))
		}
		handler.ServeHTTP(w, r)
	}))
	smoke := func(code int, want string, args ...string) string {
		t.Helper()
		got := taskctl(t, env, append([]string{"smoke", "--orchestrator-url=" + url, "--downstream-url=" + demo}, args...)...)
		if got.code != code || !strings.Contains(got.out+got.errOut, want) {
			t.Fatalf("%q: got %+v, want exit %d and %q", args, got, code, want)
		}
		return got.out
	}
	smoke(command.ExitUnreachable, "ONEEFFECT_DEMO", "--downstream-url="+serve(http.NotFoundHandler()))
	if traceparent.Load() != nil {
		t.Error("a task was submitted without a demo downstream")
	}
	smoke(command.ExitFailed, "check that a worker handles", "--timeout=1ms")

	workerConfig, err := workersvc.Parse([]string{endpoint, "-handlers=../../handlers.yaml"}, env, io.Discard)
	must(err)
	worker, err := workersvc.New(workerConfig, process.Deps{Getenv: env.Get})
	must(err)
	start(worker.Run)
	out := smoke(command.ExitOK, "\nsmoke: 2 submissions, 1 effect\n")
	sampled := regexp.MustCompile(`^00-(\w{32})-\w{16}-01$`).FindStringSubmatch(*traceparent.Load())
	if sampled == nil || !strings.Contains(out, `operation_Id == "`+sampled[1]+`"`) {
		t.Errorf("traceparent %s is not sampled, or not in the query:\n%s", *traceparent.Load(), out)
	}

	smoke(command.ExitFailed, "are the same service", "--downstream-url="+serve(downstream.New(s.hub)))
	smoke(command.ExitFailed, "left 2 effects", "--downstream-url="+serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"calls":2,"effects":2}`)
	})))
}
