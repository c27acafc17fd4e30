package compat

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/cosmos"
	"oneeffect/measure"
)

const webhookSecret = "a-secret-for-this-test"

const handlers = `
- type: pay
  request: { url: "${API}/pay", timeout: 10s }
  idempotency: { honoured: true }
  result: /id
  retry: { backoff: 1s..2s }
- type: print
  request: { url: "${API}/print", timeout: 10s }
  idempotency: { honoured: false }
  result: /id
- type: order
  retry: { backoff: 1s..2s }
  steps:
    - { name: reserve, request: { url: "${API}/reserve", timeout: 10s }, idempotency: { honoured: true }, result: /id }
    - { name: pay, request: { url: "${API}/pay", timeout: 10s }, idempotency: { honoured: true }, result: /id }
`

// polling declares a handler with a "poll:" section, which release 0.1.0 cannot load.
const polling = `
- type: report
  retry: { backoff: 1s..2s }
  steps:
    - name: report
      request: { url: "${API}/report", timeout: 10s }
      idempotency: { honoured: false }
      poll: { done: '.body.status == "done"' }
    - { name: pay, request: { url: "${API}/pay", timeout: 10s }, idempotency: { honoured: true }, result: /id }
`

// system runs processes of either version against one data directory and one
// downstream.
type system struct {
	t          *testing.T
	data       string
	handlers   string
	downstream string
	emulator   *measure.Server
	running    []*measure.Server

	mu sync.Mutex
	// faults holds the downstream's response to a call: an HTTP status, or a constant such as noResponse or pending.
	// Its keys have the form "path/name": the URL path, and the name or order id in the payload.
	faults    map[string]int
	calls     map[string][]string // key and body of each call, by "path/name"
	effects   map[string]int      // the number of effects, by "path/name"
	applied   map[string]bool     // the idempotency keys that have been applied
	addresses []string            // the flags with which every emulator of the system listens
}

func newSystem(t *testing.T) *system {
	s := &system{t: t, data: t.TempDir(), handlers: handlers, calls: map[string][]string{}, effects: map[string]int{}, applied: map[string]bool{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	t.Cleanup(s.stopAll)
	s.downstream = server.URL
	return s
}

func (s *system) launch(env []string, binary string, args ...string) *measure.Server {
	s.t.Helper()
	p, err := measure.Launch(context.WithoutCancel(s.t.Context()), env, binary, args...)
	must(s.t, err)
	s.running = append(s.running, p)
	return p
}

func (s *system) stop(p *measure.Server) {
	s.running = slices.DeleteFunc(s.running, func(other *measure.Server) bool { return other == p })
	if err := p.Stop(); err != nil {
		s.t.Error(err)
	}
}

func (s *system) stopAll() {
	for len(s.running) > 0 {
		s.stop(s.running[len(s.running)-1])
	}
}

// startEmulator starts an emulator on the system's data and addresses. A worker would take another address for another
// namespace or account.
func (s *system) startEmulator(v version, args ...string) {
	if s.addresses == nil {
		s.addresses = []string{"-amqp=" + unusedAddress(s.t), "-cosmos=" + unusedAddress(s.t)}
	}
	s.emulator = s.launch(nil, v.bin("emulator"), slices.Concat(args, s.addresses, []string{"-data=" + s.data, "-downstream=127.0.0.1:0", "-control=127.0.0.1:0"})...)
}

var portsTaken atomic.Int32

// unusedAddress returns a port below the ephemeral ones, so that no connection takes it while its emulator restarts.
func unusedAddress(t *testing.T) string {
	for range 100 {
		address := fmt.Sprint("127.0.0.1:", 10000+os.Getpid()%100*200+int(portsTaken.Add(1)))
		if l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address); err == nil {
			must(t, l.Close())
			return address
		}
	}
	t.Fatal("no port is free")
	return ""
}

func (s *system) connectionString() string {
	return "Endpoint=sb://" + s.emulator.AMQP + ";SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true"
}

func (s *system) environment(binary string) []string {
	return []string{
		"SERVICEBUS_CONNECTION_STRING=" + s.connectionString(),
		"COSMOS_KEY=" + cosmos.EmulatorKey,
		"ONEEFFECT_" + strings.ToUpper(binary) + "_COSMOS_ENDPOINT=http://" + s.emulator.Cosmos,
		"WEBHOOK_SECRET_LOCAL=" + webhookSecret, "API=" + s.downstream, "CARRIER_URL=" + s.downstream,
	}
}

func (s *system) start(v version, service string) *measure.Server {
	s.t.Helper()
	return s.launch(s.environment(service), v.bin(service), s.flags(service)...)
}

func (s *system) flags(service string) []string {
	s.t.Helper()
	args := map[string][]string{
		"worker":       {"-handlers=" + tempFile(s.t, "handlers.yaml", s.handlers)},
		"orchestrator": {"-listen=127.0.0.1:0", "-follow-period=100ms", "-send-timeout=2s", "-relay-age=3s", "-relay-period=1s"},
		"projector":    {"-listen=127.0.0.1:0"},
	}[service]
	return append(args, fmt.Sprintf("-id=%s-%d", service, len(s.running)))
}

// output is the result of a taskctl command.
type output struct {
	exit           int
	stdout, stderr string
}

// tryTaskctl runs taskctl, with env in addition to the variables that connect it to the emulator.
func (s *system) tryTaskctl(v version, env []string, args ...string) output {
	var stdout, stderr strings.Builder
	cmd := exec.CommandContext(s.t.Context(), v.bin("taskctl"), args...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(s.environment("taskctl"), env...), &stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		s.t.Errorf("%s: %v", cmd, err)
	}
	return output{cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// taskctl runs a command that must succeed, and returns its standard output.
func (s *system) taskctl(v version, args ...string) string {
	s.t.Helper()
	got := s.tryTaskctl(v, nil, args...)
	if got.exit != 0 {
		s.t.Fatalf("%s %q: %+v", v.bin("taskctl"), args, got)
	}
	return got.stdout
}

// request sends an HTTP request. The route has the form "METHOD /path", and the headers alternate names and values.
func (s *system) request(address, route, body string, header ...string) (int, string) {
	s.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+address+path, strings.NewReader(body))
	must(s.t, err)
	r.Header.Set("Content-Type", "application/json")
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultClient.Do(r)
	must(s.t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(s.t, err)
	return response.StatusCode, string(text)
}

func (s *system) want(status int, address, route, body string, header ...string) string {
	s.t.Helper()
	got, text := s.request(address, route, body, header...)
	if got != status {
		s.t.Fatalf("%s %.200s: %d %s, want %d", route, body, got, text, status)
	}
	return text
}

func submission(id, taskType string) string {
	return fmt.Sprintf(`{"executionId":%q,"type":%q,"payload":{"name":%[1]q,"amount":10.5,"note":"é <b>"}}`, id, taskType)
}

func fanOut(id string) string {
	return fmt.Sprintf(`{"executionId":"%s","tasks":[{"type":"pay","payload":{"name":"%[1]s-a"}},{"type":"pay","payload":{"name":"%[1]s-b"}}]}`, id)
}

func (s *system) submit(api string, bodies ...string) {
	s.t.Helper()
	for _, body := range bodies {
		s.want(201, api, "POST /v1/executions", body)
	}
}

func (s *system) eventually(check func() (ok bool, state string)) {
	s.t.Helper()
	deadline := time.Now().Add(time.Minute)
	for now := range time.Tick(25 * time.Millisecond) {
		ok, state := check()
		if ok {
			return
		}
		if now.After(deadline) {
			s.t.Fatalf("timed out: %.2000s", state)
		}
	}
}

func (s *system) await(api, status string, ids ...string) {
	s.t.Helper()
	for _, id := range ids {
		s.eventually(func() (bool, string) {
			var e struct{ Status string }
			text := s.want(200, api, "GET /v1/executions/"+id, "")
			must(s.t, json.Unmarshal([]byte(text), &e))
			return e.Status == status, "want " + status + ": " + text
		})
	}
}

func (s *system) awaitCalls(names ...string) {
	s.t.Helper()
	for _, name := range names {
		s.eventually(func() (bool, string) { return s.called(name) > 0, "no call for " + name })
	}
}

func (s *system) awaitListed(api, route, id string) {
	s.t.Helper()
	s.eventually(func() (bool, string) {
		_, text := s.request(api, route, "")
		return strings.Contains(text, strconv.Quote(id)), id + " is not in " + text
	})
}

// awaitDisconnected waits until Service Bus has no connection. A killed worker's connection can outlast it, and would
// lock the messages that expireLocks frees.
func (s *system) awaitDisconnected() {
	s.t.Helper()
	s.eventually(func() (bool, string) {
		events, err := s.emulator.Events(s.t.Context(), 0)
		must(s.t, err)
		count := map[string]int{}
		for _, e := range events {
			count[e.Kind]++
		}
		open := count["connected"] - count["disconnected"]
		return open == 0, fmt.Sprintf("%d connections are open", open)
	})
}

// expireLocks frees the messages that a stopped process left locked.
func (s *system) expireLocks() { s.jump("6m") }

// jump advances the emulator's clock.
func (s *system) jump(by string) {
	_, err := s.emulator.Ask(s.t.Context(), "POST", "/control/clock", `{"jump":"`+by+`"}`)
	must(s.t, err)
}

func (s *system) webhook(projector, id string, version int, result string) {
	s.t.Helper()
	body := fmt.Sprintf(`{"requestId":%q,"resource":"invoice","version":%d,"state":{"total":10.50,"deepest":%s}}`, id, version, strings.Repeat("[", 124)+strings.Repeat("]", 124))
	now := strconv.FormatInt(time.Now().Unix(), 10)
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	fmt.Fprintf(mac, "%s.%s", now, body)
	text := s.want(200, projector, "POST /webhooks/local", body, "Webhook-Timestamp", now, "Webhook-Signature", fmt.Sprintf("v1=%x", mac.Sum(nil)))
	if !strings.Contains(text, `"result":"`+result+`"`) {
		s.t.Errorf("webhook %s: %s, want %s", id, text, result)
	}
}
