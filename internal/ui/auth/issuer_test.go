package auth

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/internal/ui/api"
	"oneeffect/test/fixture"

	"github.com/go-jose/go-jose/v4"
)

const audience = "api://oneeffect"

// issuer is a fake OpenID Connect issuer.
type issuer struct {
	url string

	mu        sync.Mutex
	published []any  // JSON Web Keys, or invalid entries
	status    int    // the status of every response; 0 for the normal status
	claimed   string // the issuer in the discovery document; defaults to url
	keysURL   string // jwks_uri; defaults to url/keys
	hold      chan struct{}
	discovery int // counts the requests for the discovery document
	keys      int
	token     func(form url.Values) (status int, body any) // its token endpoint
}

func (i *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	status, hold := i.status, i.hold
	claimed, keysAt := i.claimed, i.keysURL
	var body any
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		i.discovery++
		if claimed == "" {
			claimed = i.url
		}
		if keysAt == "" {
			keysAt = i.url + "/keys"
		}
		body = map[string]any{"issuer": claimed, "jwks_uri": keysAt, "authorization_endpoint": i.url + "/authorize?tenant=t", "token_endpoint": i.url + "/token", "id_token_signing_alg_values_supported": []string{"none", "HS256", "RS256"}}
	case "/keys":
		i.keys++
		body = map[string]any{"keys": i.published}
	case "/token":
		if err := r.ParseForm(); err == nil && i.token != nil {
			status, body = i.token(r.PostForm)
		}
	default:
		status = http.StatusNotFound
	}
	i.mu.Unlock()
	if hold != nil {
		select {
		case <-hold:
		case <-r.Context().Done():
			return
		}
	}
	w.Header().Set("Content-Type", "application/json")
	if status != 0 {
		w.WriteHeader(status)
		if body == nil || status != http.StatusOK {
			return
		}
	}
	_ = json.NewEncoder(w).Encode(body)
}

// set changes the issuer under its lock.
func (i *issuer) set(change func()) {
	i.mu.Lock()
	defer i.mu.Unlock()
	change()
}

// keyRequests returns how often the keys were fetched.
func (i *issuer) keyRequests() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.keys
}

// RoundTrip serves a request without a network, for tests in virtual time.
func (i *issuer) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	i.ServeHTTP(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

// key is a key pair with an ID.
type key struct {
	id      string
	alg     jose.SignatureAlgorithm
	private crypto.Signer
}

func (k key) public() jose.JSONWebKey {
	return jose.JSONWebKey{Key: k.private.Public(), KeyID: k.id, Algorithm: string(k.alg), Use: "sig"}
}

// sharedRSAKey is generated once, because generating it is slow.
var sharedRSAKey = sync.OnceValues(func() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, 2048) })

func rsaKey(t testing.TB, id string) key {
	t.Helper()
	private, err := sharedRSAKey()
	if err != nil {
		t.Fatal(err)
	}
	return key{id, jose.RS256, private}
}

func ecKey(t testing.TB, id string) key {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return key{id, jose.ES256, private}
}

// token returns a signed JWT with valid claims, overridden by change. A nil value in change removes that JWT claim.
func (k key) token(t testing.TB, iss string, change map[string]any) string {
	t.Helper()
	return signToken(t, jose.SigningKey{Algorithm: k.alg, Key: jose.JSONWebKey{Key: k.private, KeyID: k.id}}, iss, change)
}

func signToken(t testing.TB, by jose.SigningKey, iss string, change map[string]any) string {
	t.Helper()
	signer, err := jose.NewSigner(by, nil)
	if err != nil {
		t.Fatal(err)
	}
	object, err := signer.Sign(claims(t, iss, change))
	if err != nil {
		t.Fatal(err)
	}
	compact, err := object.CompactSerialize()
	if err != nil {
		t.Fatal(err)
	}
	return compact
}

func claims(t testing.TB, iss string, change map[string]any) []byte {
	t.Helper()
	now := time.Now()
	all := map[string]any{
		"iss": iss, "aud": audience, "sub": "ada", "roles": []string{"read", "submit", "operate"},
		"iat": now.Unix(), "nbf": now.Unix(), "exp": now.Add(time.Hour).Unix(),
	}
	maps.Copy(all, change)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	text, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// testAuth is a Middleware that protects the handler echoCaller, together with a fake token issuer.
type testAuth struct {
	*issuer
	t          testing.TB
	middleware *Middleware
	rsa        key
	ec         key
	log        *fixture.Log
}

var offLoopback = &net.TCPAddr{IP: net.IPv4(10, 0, 0, 4), Port: 8080}

// newTestAuth returns a Middleware that reaches the issuer through transport, or in memory if
// transport is nil.
func newTestAuth(t testing.TB, i *issuer, transport http.RoundTripper, address net.Addr) *testAuth {
	t.Helper()
	a := &testAuth{issuer: i, t: t, rsa: rsaKey(t, "rsa-1"), ec: ecKey(t, "ec-1"), log: &fixture.Log{}}
	i.set(func() { i.published = []any{a.rsa.public(), a.ec.public()} })
	if transport == nil {
		transport = i
	}
	middleware, err := New(Options{
		Settings: Settings{Issuer: i.url, Audience: audience, RolesClaim: "roles"}, Address: address,
		Transport: transport, Log: slog.New(slog.NewJSONHandler(a.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	if err != nil {
		t.Fatal(err)
	}
	a.middleware = middleware
	return a
}

// run keeps the issuer's token signing keys up to date until stop is called.
func (a *testAuth) run() (stop func()) {
	ctx, cancel := context.WithCancel(a.t.Context())
	done := make(chan error, 1)
	go func() { done <- a.middleware.Run(ctx) }()
	return func() {
		cancel()
		if err := <-done; err != nil {
			a.t.Error(err)
		}
	}
}

// startWithTLSIssuer starts authentication with a fake issuer that is served over TLS. It returns once the
// issuer's signing keys have been fetched.
func startWithTLSIssuer(t *testing.T) *testAuth {
	t.Helper()
	i := &issuer{}
	server := httptest.NewTLSServer(i)
	t.Cleanup(server.Close)
	i.url = server.URL
	a := newTestAuth(t, i, server.Client().Transport, offLoopback)
	t.Cleanup(a.run())
	a.middleware.keys.mu.Lock()
	first := a.middleware.keys.refreshed
	known := a.middleware.keys.set != nil
	a.middleware.keys.mu.Unlock()
	if !known {
		<-first
	}
	return a
}

// echoCaller responds with the caller and the Authorization header that it received.
var echoCaller = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	p := api.PrincipalOf(r.Context())
	_ = json.NewEncoder(w).Encode(map[string]any{"name": p.Name, "label": p.Label(), "roles": p.Roles, "authorization": r.Header.Get("Authorization")})
})

func (a *testAuth) do(method, path string, authorization ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(a.t.Context(), method, path, nil)
	for _, value := range authorization {
		r.Header.Add("Authorization", value)
	}
	w := httptest.NewRecorder()
	a.middleware.Handler(echoCaller).ServeHTTP(w, r)
	return w
}

// getWithToken lists the executions with a bearer token.
func (a *testAuth) getWithToken(token string) *httptest.ResponseRecorder {
	return a.do(http.MethodGet, "/v1/executions", "Bearer "+token)
}

// assertNoLeak fails if part of the token is in the log or the response.
func (a *testAuth) assertNoLeak(token string, w *httptest.ResponseRecorder) {
	a.t.Helper()
	response := w.Body.String()
	for _, values := range w.Header() {
		response += strings.Join(values, "\n")
	}
	for part := range strings.SplitSeq(token, ".") {
		if len(part) < 12 {
			continue
		}
		if strings.Contains(a.log.String(), part[:12]) || strings.Contains(response, part[:12]) {
			a.t.Errorf("a part of the token is in the log or in the response:\n%s\n%s", a.log, response)
		}
	}
}

// problemOf decodes an error response in the problem+json format, and returns its detail field.
func (a *testAuth) problemOf(w *httptest.ResponseRecorder) (detail string) {
	a.t.Helper()
	var p struct {
		Type, Title, Detail string
		Status              int
	}
	body, _ := io.ReadAll(w.Result().Body)
	kind := map[int]string{401: "unauthenticated", 403: "not-permitted", 421: "misdirected", 503: "unavailable"}[w.Code]
	if err := json.Unmarshal(body, &p); err != nil || p.Type != "urn:oneeffect:problem:"+kind || w.Header().Get("Content-Type") != "application/problem+json" || p.Status != w.Code {
		a.t.Errorf("%d %s is not a problem document: %s (%v)", w.Code, w.Header().Get("Content-Type"), body, err)
	}
	return p.Detail
}
