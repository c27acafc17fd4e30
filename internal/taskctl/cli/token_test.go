package cli

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json/v2"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/support/prose"

	"github.com/go-jose/go-jose/v4"
)

// issuer is an OpenID Connect issuer over TLS.
type issuer struct {
	*httptest.Server
	t        *testing.T
	certFile string
	signer   jose.Signer
}

func newIssuer(t *testing.T) *issuer {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	i := &issuer{t: t, certFile: filepath.Join(t.TempDir(), "authority.pem")}
	if i.signer, err = jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: private, KeyID: "1"}}, nil); err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /.well-known/openid-configuration", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.MarshalWrite(w, map[string]string{"issuer": i.URL, "jwks_uri": i.URL + "/keys"})
	})
	mux.HandleFunc("GET /keys", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.MarshalWrite(w, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: private.Public(), KeyID: "1", Algorithm: "ES256", Use: "sig"}}})
	})
	i.Server = httptest.NewTLSServer(mux)
	t.Cleanup(i.Close)
	if err := os.WriteFile(i.certFile, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: i.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	return i
}

// token issues an access token. A negative lifetime makes it expired.
func (i *issuer) token(lifetime time.Duration, audience string, roles ...string) string {
	i.t.Helper()
	claims, err := json.Marshal(map[string]any{"iss": i.URL, "aud": audience, "sub": "ada", "roles": roles, "exp": time.Now().Add(lifetime).Unix()})
	if err != nil {
		i.t.Fatal(err)
	}
	object, err := i.signer.Sign(claims)
	if err != nil {
		i.t.Fatal(err)
	}
	token, err := object.CompactSerialize()
	if err != nil {
		i.t.Fatal(err)
	}
	return token
}

// authenticate checks that a token's roles decide which commands are allowed, including taskctl watch. For a
// missing or invalid token, taskctl must print advice.
func (p *binaries) authenticate(t *testing.T) {
	i := newIssuer(t)
	trusting := *p
	trusting.t, trusting.env = t, append(trusting.env[:len(trusting.env):len(trusting.env)], "SSL_CERT_FILE="+i.certFile)
	secured := trusting.launch("orchestrator", "-cosmos-endpoint=http://"+p.emulator.Cosmos, "-log-level=error", "-id=guarded", "-listen=127.0.0.1:0", "-follow-period=100ms",
		"-oidc-issuer="+i.URL, "-oidc-audience=api")
	at := "--orchestrator-url=http://" + secured.HTTP
	with := func(token string) process.Environment {
		return append(p.env[:len(p.env):len(p.env)], tokenVariable+"="+token)
	}
	// The API responds with 503 until it has the issuer's keys, and taskctl retries.
	everything := with(i.token(time.Hour, "api", "read", "submit", "operate"))
	if got := taskctl(t, everything, "submit", "customer.create", "--execution-id=by-token", "--watch", at); got.code != command.ExitOK || !got.names("RUNNING & ada | COMPLETED") {
		t.Fatalf("%+v", got)
	}
	for name, test := range map[string]struct {
		token string
		args  []string
		code  int
		want  string
		next  string
	}{
		"no token":         {"", []string{"get", "by-token"}, command.ExitUsage, "401 & bearer", "--orchestrator-audience"},
		"expired":          {i.token(-time.Hour, "api", "read"), []string{"get", "by-token"}, command.ExitUsage, "401 & expired", tokenVariable},
		"expired, watched": {i.token(-time.Hour, "api", "read"), []string{"watch", "by-token"}, command.ExitUsage, "401 & expired", tokenVariable},
		"another audience": {i.token(time.Hour, "another", "read"), []string{"list"}, command.ExitUsage, "401 & audience", tokenVariable},
		"not a JWT":        {"not-a-token", []string{"list"}, command.ExitUsage, "401 & JWT", tokenVariable},
		"may read":         {i.token(time.Hour, "api", "read"), []string{"get", "by-token"}, command.ExitOK, "COMPLETED", ""},
		"may watch":        {i.token(time.Hour, "api", "read"), []string{"watch", "by-token"}, command.ExitOK, "COMPLETED", ""},
		"may not submit":   {i.token(time.Hour, "api", "read"), []string{"submit", "customer.create"}, command.ExitFailed, "403 & submit", "next: & role"},
		"may not cancel":   {i.token(time.Hour, "api", "read", "submit"), []string{"cancel", "by-token", "--reason=r"}, command.ExitFailed, "403 & operate", "next: & role"},
		"may not replay":   {i.token(time.Hour, "api", "read"), []string{"dead-letters", "replay", "by-token", "--reason=r"}, command.ExitFailed, "operate", "next: "},
	} {
		t.Run(name, func(t *testing.T) {
			got := taskctl(t, with(test.token), append(test.args, at)...)
			text := got.out + got.errOut
			if got.code != test.code || !got.names(test.want) || !prose.Names(got.errOut, test.next) {
				t.Errorf("exit %d, want %d; output:\n%s\nwant %q and %q", got.code, test.code, text, test.want, test.next)
			}
			for part := range strings.SplitSeq(test.token, ".") {
				if len(part) > 12 && strings.Contains(text, part) {
					t.Error("a part of the token is printed")
				}
			}
		})
	}
}

// The timeline shows the trace id of the submission.
func (p *binaries) showTraceID(t *testing.T) {
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	r, err := http.NewRequestWithContext(p.ctx, http.MethodPost, p.env.Get("ONEEFFECT_TASKCTL_ORCHESTRATOR_URL")+"/v1/executions", strings.NewReader(`{"executionId":"traced","type":"customer.create"}`))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Traceparent", "00-"+trace+"-00f067aa0ba902b7-01")
	w, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if err := w.Body.Close(); err != nil || w.StatusCode != http.StatusCreated {
		t.Fatalf("%s (%v)", w.Status, err)
	}
	if got := taskctl(t, p.env, "watch", "traced"); got.code != command.ExitOK {
		t.Fatalf("%+v", got)
	}
	if got := taskctl(t, p.env, "timeline", "traced"); got.code != command.ExitOK || !got.names(trace) {
		t.Errorf("%+v", got)
	}
	if got := taskctl(t, p.env, "timeline", "traced", "-o=json"); got.code != command.ExitOK || !strings.Contains(got.out, `"traceId": "`+trace+`"`) {
		t.Errorf("%+v", got)
	}
}
