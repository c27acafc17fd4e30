package main

import (
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"oneeffect/infra/check/agree"
	"oneeffect/infra/check/otel"
)

// replacements lists how the test's environment differs from a real deployment's. Each key is the suffix of a deployed
// variable's name, and its value holds the variables that the test sets instead. In addition, site.start replaces
// 0.0.0.0:PORT by a free loopback address, and moves mounted files to a temporary directory.
func (s *site) replacements() map[string]map[string]string {
	collector := s.containers["collector"]
	return map[string]map[string]string{
		"_SERVICEBUS_NAMESPACE":                 {"SERVICEBUS_CONNECTION_STRING": s.connectionString()},
		"_COSMOS_ENDPOINT":                      {same: s.url("cosmos"), "COSMOS_KEY": cosmosKey},
		"AZURE_TOKEN_CREDENTIALS":               {}, // without it, a service creates no Entra ID credential
		"AZURE_CLIENT_ID":                       {},
		"_OIDC_ISSUER":                          {same: s.issuer.URL, "SSL_CERT_FILE": filepath.Join(s.dir, "issuer.pem")},
		"_PAGE_URL":                             {same: "https://127.0.0.1"},
		"CRM_URL":                               {same: s.url("downstream")},
		"PRINT_URL":                             {same: s.url("downstream")},
		"APPLICATIONINSIGHTS_CONNECTION_STRING": {same: "InstrumentationKey=" + zeroID + ";IngestionEndpoint=" + s.insights.URL, "BATCH_TIMEOUT": "200ms"},
		// Apart from addresses and credentials, the test changes only the deployment's export intervals, which it
		// shortens.
		"OTEL_EXPORTER_OTLP_ENDPOINT": {same: s.url("collector:" + collector.port), "OTEL_METRIC_EXPORT_INTERVAL": "1000", "OTEL_BSP_SCHEDULE_DELAY": "500"},
	}
}

const (
	same      = "" // in replacements, this key keeps the variable's name and replaces only its value
	zeroID    = "00000000-0000-0000-0000-000000000000"
	cosmosKey = "Y29udHJhY3Q="
)

// site runs one deployment against the emulators.
type site struct {
	deployment
	t         *testing.T
	ctx       context.Context // cancelled when a process fails
	fail      context.CancelCauseFunc
	dir       string
	addresses map[string]string // by emulator listener name, or by PROCESS:PORT
	processes map[string]*os.Process
	issuer    *httptest.Server
	insights  *httptest.Server
	telemetry otel.Ingestion
}

var buildPrograms = sync.OnceValues(func() ([]byte, error) {
	build := exec.CommandContext(context.Background(), "make", "-s", "bin/collector", "build")
	build.Dir = "../.."
	return build.CombinedOutput()
})

// built builds the repository's binaries on first use, and returns the path of one.
func built(t *testing.T, name string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("builds the programs")
	}
	if output, err := buildPrograms(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	program, err := filepath.Abs("../../bin/" + name)
	must(t, err)
	return program
}

// newSite starts the emulators with the deployment's entities and database, and starts the deployment's
// OpenTelemetry collector.
func newSite(t *testing.T, d deployment) *site {
	s := &site{deployment: d, t: t, dir: t.TempDir(), addresses: map[string]string{}, processes: map[string]*os.Process{}}
	s.ctx, s.fail = context.WithCancelCause(t.Context())
	s.insights = httptest.NewServer(&s.telemetry)
	t.Cleanup(s.insights.Close)
	s.issuer = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// One document serves as the discovery document and as the key set.
		fmt.Fprintf(w, `{"issuer":%[1]q,"jwks_uri":%[1]q,"authorization_endpoint":%[1]q,"token_endpoint":%[1]q,"keys":[{"kty":"RSA","kid":"1","e":"AQAB","n":%q}]}`,
			"https://"+r.Host, base64.RawURLEncoding.EncodeToString(signingKey().N.Bytes()))
	}))
	t.Cleanup(s.issuer.Close)
	s.write("issuer.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.issuer.Certificate().Raw})))

	args := []string{"-config", s.write("entities.json", s.entities()), "-cosmos-key", cosmosKey}
	for _, listener := range []string{"amqp", "cosmos", "downstream", "control"} {
		args = append(args, "-"+listener, s.address(listener))
	}
	s.launch("emulator", built(t, "emulator"), args, nil)
	s.awaitLog("emulator", "\nready\n")
	s.run("taskctl", "setup", "--cosmos-endpoint", s.url("cosmos"), "--cosmos-database", path.Base(agree.OfType(d.resources, "sqlDatabases")[0].Name),
		fmt.Sprint("--claims-only=", d.containers["orchestrator"].image == ""))
	s.start("collector", "collector")
	s.await(func() error {
		_, err := s.request("POST", s.url("collector:"+d.containers["collector"].port)+"/v1/logs", "{}", "")
		return err
	})
	return s
}

// entities returns the deployment's queues, topics and subscriptions as the emulator's configuration.
func (s *site) entities() string {
	type entity struct {
		Name       string
		Properties struct {
			LockDuration, DefaultMessageTimeToLive, DuplicateDetectionHistoryTimeWindow string `json:",omitempty"`
			RequiresDuplicateDetection, DeadLetteringOnMessageExpiration                bool   `json:",omitempty"`
			MaxDeliveryCount                                                            int    `json:",omitempty"`
		}
		Subscriptions []entity `json:",omitzero"`
	}
	var below func(kind, parent string) []entity
	below = func(kind, parent string) []entity {
		all := []entity{}
		for _, r := range agree.OfType(s.resources, kind) {
			if parent == "" || path.Dir(r.Name) == parent {
				e := convert[entity](s.t, r.Body)
				if e.Name = path.Base(r.Name); kind == "topics" {
					e.Subscriptions = below("subscriptions", r.Name)
				}
				all = append(all, e)
			}
		}
		return all
	}
	return fmt.Sprintf(`{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns","Queues":%s,"Topics":%s}],"Logging":{"Type":"Console"}}}`,
		encode(s.t, below("queues", "")), encode(s.t, below("topics", "")))
}

var (
	anyInterface = regexp.MustCompile(`0\.0\.0\.0:\d+`)
	remote       = regexp.MustCompile(`://|\.(net|com)\b`)
)

// start runs the deployment's container "name" as a local process called "process", and waits until its health
// probes pass.
func (s *site) start(process, name string) {
	s.t.Helper()
	c := s.containers[name]
	local := func(text string) string {
		for file := range c.files {
			text = strings.ReplaceAll(text, file, filepath.Join(s.dir, process, file))
		}
		return anyInterface.ReplaceAllStringFunc(text, func(a string) string { return s.address(process + strings.TrimPrefix(a, "0.0.0.0")) })
	}
	for file, content := range c.files {
		s.write(process+file, local(content))
	}
	var args, env []string
	for _, arg := range c.args {
		if remote.MatchString(strings.ReplaceAll(arg, "://127.0.0.1", "")) {
			s.t.Fatalf("the argument %s is not on loopback: replace it", arg)
		}
		args = append(args, local(arg))
	}
	if to := c.variables["OTEL_EXPORTER_OTLP_ENDPOINT"]; to != "" && to != "http://"+s.containers["collector"].host {
		s.t.Fatalf("%s exports to %s, but the collector is %s", name, to, s.containers["collector"].host)
	}
	for variable, value := range c.variables {
		if variable == "COSMOS_KEY" || variable == "SERVICEBUS_CONNECTION_STRING" {
			s.t.Fatalf("%s has %s: use its managed identity", name, variable)
		}
		replaced := map[string]string{same: local(value)}
		for suffix, replacement := range s.replacements() {
			if value != "" && strings.HasSuffix(variable, suffix) {
				replaced = replacement
			}
		}
		for other, value := range replaced {
			value = cmp.Or(c.overrides[other], value)
			if remote.MatchString(strings.ReplaceAll(value, "://127.0.0.1", "")) {
				s.t.Fatalf("%s=%s is not on loopback: add it to the replacements", variable, value)
			}
			env = append(env, cmp.Or(other, variable)+"="+value)
		}
	}
	// If the test has built its own Go worker, c.image is the absolute path of that binary.
	program := c.image
	if !filepath.IsAbs(program) {
		program = built(s.t, name)
	}
	s.launch(process, program, args, env)
	if name != "collector" && (len(c.probes) != 3 || c.probes[2].Path != "/readyz") {
		s.t.Fatalf("%s has the probes %v, want startup, liveness, and readiness at /readyz", name, c.probes)
	}
	for _, probe := range c.probes {
		s.awaitAnswer(s.url(process+":"+string(probe.Port))+probe.Path, "", "")
	}
}

// launch starts a program with env as its whole environment.
func (s *site) launch(process, program string, args, env []string) {
	log, err := os.Create(s.write(process+".log", ""))
	must(s.t, err)
	defer log.Close()
	command := exec.CommandContext(s.t.Context(), program, args...)
	command.Dir, command.Env, command.Stdout, command.Stderr = s.dir, append([]string{}, env...), log, log
	must(s.t, command.Start())
	s.processes[process] = command.Process
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if err := command.Wait(); err != nil {
			s.fail(fmt.Errorf("%s: %w", process, err))
		}
	}()
	s.t.Cleanup(func() {
		if <-ended; s.t.Failed() {
			text := s.log(process)
			s.t.Logf("the log of %s ends:\n%s", process, text[max(0, len(text)-3000):])
		}
	})
}

// terminate sends SIGTERM, and waits until the worker is no longer ready.
func (s *site) terminate(worker string) {
	must(s.t, s.processes[worker].Signal(syscall.SIGTERM))
	ready := s.containers["worker"].probes[2]
	s.await(func() error {
		if _, err := s.request("GET", s.url(worker+":"+string(ready.Port))+ready.Path, "", ""); err == nil {
			return errors.New(worker + " is ready after SIGTERM")
		}
		return nil
	})
}

// run runs one of the repository's commands against the emulators.
func (s *site) run(name string, args ...string) {
	s.t.Helper()
	command := exec.CommandContext(s.ctx, built(s.t, name), args...)
	command.Env = []string{"SERVICEBUS_CONNECTION_STRING=" + s.connectionString(), "COSMOS_KEY=" + cosmosKey}
	if output, err := command.CombinedOutput(); err != nil {
		s.t.Fatalf("%s %q: %v\n%s", name, args, err, output)
	}
}

func (s *site) address(name string) string {
	if s.addresses[name] == "" {
		s.addresses[name] = freeAddress()
	}
	return s.addresses[name]
}

func (s *site) url(name string) string { return "http://" + s.address(name) }

func (s *site) connectionString() string {
	return "Endpoint=sb://" + s.address("amqp") + ";SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true"
}

func (s *site) write(name, content string) string {
	name = filepath.Join(s.dir, name)
	must(s.t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(content), 0o600)))
	return name
}

func (s *site) log(process string) string {
	text, err := os.ReadFile(filepath.Join(s.dir, process+".log"))
	must(s.t, err)
	return string(text)
}

// request returns the body of the response. A request with a token starts a new, sampled trace.
func (s *site) request(method, url, body, token string) (string, error) {
	ctx, cancel := context.WithTimeout(s.ctx, patience)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	must(s.t, err)
	request.Header.Set("Content-Type", "application/json")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
		request.Header.Set("Traceparent", fmt.Sprintf("00-%.16x-0000000000000001-01", rand.Text()))
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, url, response.Status, answer)
	}
	return string(answer), err
}

func (s *site) await(check func() error) {
	s.t.Helper()
	must(s.t, eventually(s.ctx, check))
}

func (s *site) awaitAnswer(url, token, want string) {
	s.t.Helper()
	s.await(func() error {
		answer, err := s.request("GET", url, "", token)
		if err == nil && !strings.Contains(answer, want) {
			err = fmt.Errorf("%s: want %s in %s", url, want, answer)
		}
		return err
	})
}

func (s *site) awaitLog(process, want string) {
	s.t.Helper()
	s.await(func() error {
		if !strings.Contains(s.log(process), want) {
			return fmt.Errorf("%s has not logged %q", process, want)
		}
		return nil
	})
}

var signingKey = sync.OnceValue(func() *rsa.PrivateKey {
	key, _ := rsa.GenerateKey(rand.Reader, 2048) // fails only for a smaller size
	return key
})

// token returns a bearer token for the orchestrator's audience, or else for that of the tests' consoles.
func (s *site) token() string {
	text := base64.RawURLEncoding.EncodeToString
	signed := text([]byte(`{"alg":"RS256","kid":"1"}`)) + "." + text(fmt.Appendf(nil, `{"iss":%q,"aud":%q,"sub":"contract","exp":%d,"roles":["read","submit"]}`,
		s.issuer.URL, cmp.Or(s.containers["orchestrator"].variables["ONEEFFECT_ORCHESTRATOR_OIDC_AUDIENCE"], "app"), time.Now().Add(time.Hour).Unix()))
	hash := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, signingKey(), crypto.SHA256, hash[:])
	must(s.t, err)
	return signed + "." + text(signature)
}
