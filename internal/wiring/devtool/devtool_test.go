package devtool

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/wiring/process"
)

var freePorts = strings.Fields("dev -api=127.0.0.1:0 -amqp=127.0.0.1:0 -cosmos=127.0.0.1:0 -downstream=127.0.0.1:0 -projector=127.0.0.1:0")

func run(ctx context.Context, args []string, env process.Environment, stdout io.Writer) error {
	return Tool{Env: env, Stdout: stdout, Stderr: io.Discard}.Run(ctx, args)
}

// startDev starts "oneeffect dev", and returns the environment variables that it printed.
func startDev(t testing.TB, args ...string) (env process.Environment, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	reader, writer := io.Pipe()
	done := make(chan error, 1)
	go func() {
		defer writer.Close()
		done <- run(ctx, slices.Concat(freePorts, args), nil, writer)
	}()
	for lines := bufio.NewScanner(reader); lines.Scan() && lines.Text() != "ready"; {
		if variable, ok := strings.CutPrefix(lines.Text(), "export "); ok {
			env = append(env, strings.ReplaceAll(variable, "'", ""))
		}
	}
	if env == nil {
		t.Error(<-done)
		cancel()
		t.FailNow()
	}
	return env, func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

func request(t *testing.T, env process.Environment, method, path, body string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, env.Get("ONEEFFECT_TASKCTL_ORCHESTRATOR_URL")+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "text/html, */*")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(text), "list is still loading") {
		time.Sleep(50 * time.Millisecond)
		return request(t, env, method, path, body)
	}
	if err != nil || resp.StatusCode/100 != 2 {
		t.Fatalf("%s %s: %s, %v: %s", method, path, resp.Status, err, text)
	}
	return string(text)
}

func TestDev_RunsATaskAcrossARestart(t *testing.T) {
	t.Chdir(t.TempDir())
	env, stop := startDev(t, "-data=data", "-env-file=dev.env", "-no-worker", "-queue=orders,invoices", "-subscription=shop/shipping")
	request(t, env, http.MethodPost, "/v1/executions", `{"executionId":"first","type":"customer.create","payload":{"name":"Ada"}}`)
	manager, err := servicebus.Manage(servicebus.Options{ConnectionString: env.Get("SERVICEBUS_CONNECTION_STRING")})
	if err != nil {
		t.Fatal(err)
	}
	if queue, err := manager.Queue(t.Context(), "invoices"); err != nil || queue.Lock != time.Minute {
		t.Errorf("extra queue = %+v, %v", queue, err)
	}
	if _, err := manager.Subscription(t.Context(), "shop", "shipping"); err != nil {
		t.Error(err)
	}
	page := request(t, env, http.MethodGet, "/", "")
	for strings.Contains(page, ">counting<") { // each count has a timeout
		time.Sleep(100 * time.Millisecond)
		page = request(t, env, http.MethodGet, "/", "")
	}
	if strings.Count(page, `"Backlog">0<`) < 3 || strings.Count(page, `"Dead letters">0<`) < 3 || !strings.Contains(page, ">shop/subscriptions/shipping<") {
		t.Errorf("the dashboard lacks an extra queue or subscription: %s", page)
	}
	for _, path := range []string{"/executions", "/?status=RUNNING"} {
		if got := request(t, env, http.MethodGet, path, ""); !strings.Contains(got, `id="executions"`) {
			t.Errorf("%s does not list the executions: %s", path, got)
		}
	}
	if waiting, err := manager.Active(t.Context(), "tasks"); err != nil || waiting != 1 {
		t.Errorf("without a worker, %d tasks wait, want 1 (%v)", waiting, err)
	}
	stop()

	env, stop = startDev(t, "-data=data", "-env-file=dev.env")
	defer stop()
	if got := request(t, env, http.MethodGet, "/v1/executions/first?wait=30s", ""); !strings.Contains(got, `"COMPLETED"`) {
		t.Errorf("execution = %s", got)
	}
	if got := request(t, env, http.MethodGet, "/", ""); !strings.Contains(got, `id="executions"`) { // the user has no queue
		t.Errorf("dashboard = %s", got)
	}
	if saved, err := os.ReadFile("dev.env"); err != nil || !strings.Contains(string(saved), env.Get("CRM_URL")) {
		t.Errorf("dev.env = %s, %v", saved, err)
	}
}

func TestRun_ExplainsBadArguments(t *testing.T) {
	t.Chdir(t.TempDir())
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	if err := os.WriteFile("main.go", []byte("mine"), 0o600); err != nil {
		t.Fatal(err)
	}
	dev := strings.Join(freePorts, " ")
	for args, want := range map[string]string{
		"serve":                                "unknown command",
		dev + " -cosmos=:0":                    "use a loopback address",
		dev + " -api=" + busy.Addr().String():  "another address with -api",
		dev + " -amqp=" + busy.Addr().String(): "another address with -amqp",
		dev + " -lock=1h":                      "5s to 5m",
		dev + " -subscription=shop":            "topic/name",
		dev + " -handlers=missing.yaml":        "missing.yaml",
		dev + " -env-file=main.go":             "choose another name",
		dev + " -control=:0":                   "use a loopback address",
		dev + " -config=missing.json":          "missing.json",
		"upgrade":                              "go.mod does not exist",
		"upgrade a b":                          "one directory",
		"init":                                 "exactly one directory",
		"init new":                             "set -source",
		"init new -source=nowhere":             "neither a directory",
		"init new -module=/a":                  "-module",
		"init . -tidy=false -source=git.example/r.git@v1.0.0": "main.go already exists",
	} {
		if err := run(t.Context(), strings.Fields(args), nil, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", args, err, want)
		}
	}
	if text, err := os.ReadFile("main.go"); err != nil || string(text) != "mine" || exists("go.mod") || exists("new") {
		t.Errorf("a rejected command changed the directory: main.go = %q, %v", text, err)
	}
}

// This test does not build or run the generated module. "make install-check" does that.
func TestInit_WritesAModule(t *testing.T) {
	for source, want := range map[string]string{"../../..": "=> ./third_party/oneeffect\n", "https://git.example/r.git@v1.0.0": "=> git.example/r.git v1.0.0"} {
		dir := filepath.Join(t.TempDir(), "my worker")
		if err := run(t.Context(), []string{"init", "-tidy=false", dir, "-source", source}, nil, io.Discard); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err != nil || !strings.HasPrefix(string(text), "module example.com/my-worker\n") || !strings.Contains(string(text), want) {
			t.Errorf("go.mod = %s, %v", text, err)
		}
		for _, name := range []string{"main.go", "handler.go", "handler_test.go", "crash_test.go", "Dockerfile", "README.md", "azure.yaml", "infra/main.bicep"} {
			if !exists(filepath.Join(dir, name)) {
				t.Errorf("%s is missing", name)
			}
		}
	}
}

func TestInit_DefaultsToTheInstalledCheckout(t *testing.T) {
	root := smallRelease(t, "installed.go")
	t.Chdir(t.TempDir())
	tool := Tool{Stdout: io.Discard, Stderr: io.Discard, InstalledFrom: root}
	if err := tool.Run(t.Context(), []string{"init", "-tidy=false", "."}); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile("go.mod"); err != nil || strings.Contains(string(text), filepath.ToSlash(root)) || !exists(libraryDir+"/installed.go") {
		t.Errorf("go.mod = %s, %v", text, err)
	}
}

func BenchmarkDev_StartAndStop(b *testing.B) {
	for b.Loop() {
		_, stop := startDev(b)
		stop()
	}
}

func TestDev_SampleUsesADeclaredType(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("handlers.yaml", []byte(`[{type: pay, request: {url: "${CRM_URL}"}, idempotency: {honoured: true}}]`), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(run(ctx, freePorts, nil, writer)) }()
	var sample string
	lines := bufio.NewScanner(reader)
	for lines.Scan() {
		cancel()
		if strings.HasPrefix(lines.Text(), "curl") {
			sample = lines.Text()
		}
	}
	if lines.Err() != nil || !strings.Contains(sample, `{"type":"pay",`) {
		t.Errorf("sample = %q, error = %v", sample, lines.Err())
	}
}
