package main

import (
	"bufio"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"oneeffect/internal/wiring/orchestratorsvc"
)

// asOrchestrator is the environment variable that makes the test binary run main.
const asOrchestrator = "TEST_AS_ORCHESTRATOR"

func TestMain(m *testing.M) {
	if os.Getenv(asOrchestrator) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// issuer is an OpenID Connect issuer over TLS.
type issuer struct {
	*httptest.Server
	caFile string // the path of its CA certificate
	signer jose.Signer
}

func newIssuer(t *testing.T) *issuer {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	i := &issuer{caFile: filepath.Join(t.TempDir(), "caFile.pem")}
	if i.signer, err = jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: private, KeyID: "1"}}, nil); err != nil {
		t.Fatal(err)
	}
	i.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		var body any = map[string]string{"issuer": i.URL, "jwks_uri": i.URL + "/keys"}
		if r.URL.Path == "/keys" {
			body = jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: private.Public(), KeyID: "1", Algorithm: "ES256", Use: "sig"}}}
		}
		_ = json.NewEncoder(w).Encode(body)
	}))
	t.Cleanup(i.Close)
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.Certificate().Raw})
	if err := os.WriteFile(i.caFile, certificate, 0o600); err != nil {
		t.Fatal(err)
	}
	return i
}

func (i *issuer) token(t *testing.T, roles ...string) string {
	t.Helper()
	claims, err := json.Marshal(map[string]any{
		"iss": i.URL, "aud": "api", "sub": "ada", "roles": roles, "exp": time.Now().Add(time.Hour).Unix(),
	})
	if err != nil {
		t.Fatal(err)
	}
	object, err := i.signer.Sign(claims)
	if err != nil {
		t.Fatal(err)
	}
	token, err := object.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// subprocess is a running orchestrator with its log.
type subprocess struct {
	t       *testing.T
	cmd     *exec.Cmd
	address string
	stderr  *bufio.Scanner
	log     strings.Builder
}

// start runs an orchestrator and waits until it prints "ready".
func start(t *testing.T, env []string, args ...string) *subprocess {
	t.Helper()
	c := &subprocess{t: t, cmd: exec.Command(os.Args[0], append(args, "-id=o", "-store-timeout=200ms", "-settle-timeout=200ms")...)}
	c.cmd.Env = append(append(os.Environ(), asOrchestrator+"=1"), append(unavailable(t), env...)...)
	stdout, err := c.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	stderr, err := c.cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	c.stderr = bufio.NewScanner(stderr)
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // the process has already exited, unless the test failed
		_ = c.cmd.Process.Kill()
		_ = c.cmd.Wait()
	})
	lines := bufio.NewScanner(stdout)
	for lines.Scan() && lines.Text() != "ready" {
		if address, ok := strings.CutPrefix(lines.Text(), "http "); ok {
			c.address = address
		}
	}
	if c.address == "" {
		c.readLog()
		t.Fatalf("the orchestrator did not start: %v\n%s", c.cmd.Wait(), c.log.String())
	}
	return c
}

// waitForLog reads the log up to a line that contains text.
func (c *subprocess) waitForLog(text string) {
	c.t.Helper()
	for c.stderr.Scan() {
		c.log.WriteString(c.stderr.Text() + "\n")
		if strings.Contains(c.stderr.Text(), text) {
			return
		}
	}
	c.t.Fatalf("the log does not contain %q:\n%s", text, c.log.String())
}

func (c *subprocess) readLog() {
	for c.stderr.Scan() {
		c.log.WriteString(c.stderr.Text() + "\n")
	}
}

// stop sends SIGTERM and returns the whole log.
func (c *subprocess) stop() string {
	c.t.Helper()
	if err := c.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		c.t.Fatal(err)
	}
	c.readLog()
	if err := c.cmd.Wait(); err != nil {
		c.t.Errorf("the orchestrator exited with %v\n%s", err, c.log.String())
	}
	return c.log.String()
}

func (c *subprocess) request(method, path, host, token string) (status int, challenge, body string) {
	c.t.Helper()
	_, port, err := net.SplitHostPort(c.address)
	if err != nil {
		c.t.Fatal(err)
	}
	r, err := http.NewRequestWithContext(c.t.Context(), method, "http://127.0.0.1:"+port+path, strings.NewReader(`{"type":"t"}`))
	if err != nil {
		c.t.Fatal(err)
	}
	r.Host = host
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	w, err := http.DefaultClient.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	defer w.Body.Close()
	text, err := io.ReadAll(w.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	return w.StatusCode, w.Header.Get("WWW-Authenticate"), string(text)
}

func TestAuth_RequiredOffLoopback(t *testing.T) {
	if err := orchestratorsvc.Main(t.Context(), []string{"-id=o", "-listen=0.0.0.0:0"}, unavailable(t), io.Discard, io.Discard); err == nil || !strings.Contains(err.Error(), "-oidc-issuer") {
		t.Fatalf("without an issuer: %v, want an error about -oidc-issuer", err)
	}
	i := newIssuer(t)
	c := start(t, []string{"SSL_CERT_FILE=" + i.caFile, "ONEEFFECT_ORCHESTRATOR_OIDC_AUDIENCE=api"}, "-listen=0.0.0.0:0", "-oidc-issuer="+i.URL)
	c.waitForLog("the issuer's keys were read")
	reader, submitter := i.token(t, "read"), i.token(t, "submit")
	for _, test := range []struct {
		name, method, path, token string
		status                    int
		body                      string
	}{
		{"no token", "GET", "/v1/executions/82f3", "", 401, "sign in"},
		{"liveness without a token", "GET", "/livez", "", 204, ""},
		{"a forged token", "GET", "/v1/executions/82f3", reader[:len(reader)-20] + "AAAAAAAAAAAAAAAAAAAA", 401, "signed"},
		{"a reader reads", "GET", "/v1/executions/82f3", reader, 503, "Cosmos DB is unavailable"},
		{"a reader submits", "POST", "/v1/executions", reader, 403, "the role submit"},
		{"a submitter submits", "POST", "/v1/executions", submitter, 503, "Cosmos DB is unavailable"},
		{"a submitter cancels", "POST", "/v1/executions/82f3/cancel", submitter, 403, "the role operate"},
	} {
		status, challenge, body := c.request(test.method, test.path, "oneeffect.example", test.token)
		if status != test.status || !strings.Contains(body, test.body) || (challenge != "") != (status == 401 || status == 403) {
			t.Errorf("%s: %d %q, WWW-Authenticate %q; want %d about %q", test.name, status, body, challenge, test.status, test.body)
		}
	}
	log := c.stop()
	for _, token := range []string{reader, submitter} {
		for part := range strings.SplitSeq(token, ".") {
			if strings.Contains(log, part[:12]) {
				t.Errorf("a part of a token is in the log:\n%s", log)
			}
		}
	}
}

// Every API operation must reject a missing token (401), a token without a suitable role (403) and, if authentication
// is off, a Host header that is not local (421). openapi.json must list all three responses for the operation.
// The health probes need no token, so only 421 applies to them.
func TestAuth_ResponsesAreInOpenAPI(t *testing.T) {
	text, err := os.ReadFile("../../internal/ui/api/openapi.json")
	if err != nil {
		t.Fatal(err)
	}
	var document struct {
		Paths map[string]map[string]struct {
			Responses map[string]any `json:"responses"`
		} `json:"paths"`
	}
	if err := json.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	i := newIssuer(t)
	protected := start(t, []string{"SSL_CERT_FILE=" + i.caFile}, "-listen=0.0.0.0:0", "-oidc-issuer="+i.URL, "-oidc-audience=api")
	protected.waitForLog("the issuer's keys were read")
	open := start(t, nil, "-listen=127.0.0.1:0")
	noRole := i.token(t, "nothing")
	checked := 0
	for path, methods := range document.Paths {
		for method, o := range methods {
			for _, test := range []struct {
				server      *subprocess
				host, token string
				want        int
				problem     string
			}{
				{protected, "oneeffect.example", "", 401, "unauthenticated"}, {protected, "oneeffect.example", noRole, 403, "not-permitted"},
				{open, "evil.example", "", 421, "misdirected"},
			} {
				if (path == "/livez" || path == "/readyz") && test.server == protected {
					continue // health probes need no token
				}
				checked++
				status, _, body := test.server.request(strings.ToUpper(method), strings.Replace(path, "{id}", "82f3", 1), test.host, test.token)
				if _, documented := o.Responses[strconv.Itoa(status)]; status != test.want || !documented || !strings.Contains(body, `"urn:oneeffect:problem:`+test.problem+`"`) {
					t.Errorf("%s %s: %d %s, documented: %t; want %d %s", method, path, status, body, documented, test.want, test.problem)
				}
			}
		}
	}
	if checked < 30 {
		t.Errorf("only %d responses were checked", checked)
	}
	protected.stop()
	open.stop()
}

func TestAuth_LoopbackAcceptsOnlyLocalHosts(t *testing.T) {
	c := start(t, nil, "-listen=127.0.0.1:0")
	for host, want := range map[string]int{"": 204, "localhost": 204, "evil.example": 421} {
		if status, _, body := c.request("GET", "/livez", host, ""); status != want {
			t.Errorf("Host %q: %d %s, want %d", host, status, body, want)
		}
	}
	c.stop()
}
