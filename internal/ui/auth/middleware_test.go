package auth

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect/internal/ui/api"
	"oneeffect/test/fixture"

	"github.com/go-jose/go-jose/v4"
)

// A valid token identifies the caller, and is not passed on to the next handler (auth/A1, A4).
func TestToken_IdentifiesCallerAndIsNotForwarded(t *testing.T) {
	b := startWithTLSIssuer(t)
	for name, test := range map[string]struct {
		by     key
		change map[string]any
	}{
		"RSA":                       {b.rsa, nil},
		"EC":                        {b.ec, nil},
		"without a kid":             {key{"", jose.ES256, b.ec.private}, nil},
		"RSA with PSS":              {key{"rsa-1", jose.PS256, b.rsa.private}, nil},
		"one of several audiences":  {b.rsa, map[string]any{"aud": []string{"other", audience}}},
		"space-separated roles":     {b.rsa, map[string]any{"roles": "operate read submit"}},
		"unknown roles":             {b.rsa, map[string]any{"roles": []string{"admin", "read", "submit", "operate", "Read"}}},
		"expired within the skew":   {b.rsa, map[string]any{"exp": time.Now().Add(-30 * time.Second).Unix()}},
		"from a clock that is fast": {b.rsa, map[string]any{"nbf": time.Now().Add(30 * time.Second).Unix(), "iat": time.Now().Add(30 * time.Second).Unix()}},
	} {
		token := test.by.token(t, b.url, test.change)
		w := b.getWithToken(token)
		var got struct {
			Name, Authorization string
			Roles               []api.Role
		}
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
			continue
		}
		if got.Name != "ada" || len(got.Roles) != 3 || got.Authorization != "" {
			t.Errorf("%s: reached the handler as %+v", name, got)
		}
		b.assertNoLeak(token, w)
	}
}

func TestToken_UserNameMayUseAnyScript(t *testing.T) {
	b := startWithTLSIssuer(t)
	for userName, want := range map[string]string{
		"zoë@example.com": "zoë@example.com (ada)", "田中": "田中 (ada)",
		"two\nlines": "ada", "right\u202eto left": "ada", strings.Repeat("x", maxSubject+1): "ada",
	} {
		var got struct{ Label string }
		w := b.getWithToken(b.rsa.token(t, b.url, map[string]any{"preferred_username": userName}))
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || got.Label != want {
			t.Errorf("%q: got %q and %v, want %q", userName, got.Label, err, want)
		}
	}
}

// An invalid token is rejected, and no part of it appears in the log or the response (auth/A1, A4).
func TestToken_InvalidIsRejectedWithoutLeaking(t *testing.T) {
	b := startWithTLSIssuer(t)
	foreign, now := key{id: "rsa-1", alg: jose.RS256}, time.Now()
	var err error
	if foreign.private, err = rsa.GenerateKey(rand.Reader, 2048); err != nil {
		t.Fatal(err)
	}
	public, err := x509.MarshalPKIXPublicKey(b.rsa.private.Public())
	if err != nil {
		t.Fatal(err)
	}
	secret := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})
	good := b.rsa.token(t, b.url, nil)
	head, rest, _ := strings.Cut(good, ".")
	payload, signature, _ := strings.Cut(rest, ".")
	unsigned := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none","typ":"JWT"}`))
	other := base64.RawURLEncoding.EncodeToString(claims(t, b.url, map[string]any{"sub": "bob"}))
	for name, test := range map[string]struct{ token, detail string }{
		"expired":                  {b.rsa.token(t, b.url, map[string]any{"exp": now.Add(-2 * time.Minute).Unix()}), "has expired"},
		"without exp":              {b.rsa.token(t, b.url, map[string]any{"exp": nil}), "has expired"},
		"not yet valid":            {b.rsa.token(t, b.url, map[string]any{"nbf": now.Add(2 * time.Minute).Unix()}), "not valid yet"},
		"valid in an hour":         {b.rsa.token(t, b.url, map[string]any{"nbf": now.Add(time.Hour).Unix()}), "not valid"},
		"issued in the future":     {b.rsa.token(t, b.url, map[string]any{"iat": now.Add(2 * time.Minute).Unix()}), "not valid yet"},
		"of another issuer":        {b.rsa.token(t, "https://evil.example", nil), "another issuer"},
		"of no issuer":             {b.rsa.token(t, b.url, map[string]any{"iss": nil}), "another issuer"},
		"of an issuer with slash":  {b.rsa.token(t, b.url+"/", nil), "another issuer"},
		"for another audience":     {b.rsa.token(t, b.url, map[string]any{"aud": "https://graph.microsoft.com"}), "another audience"},
		"for no audience":          {b.rsa.token(t, b.url, map[string]any{"aud": nil}), "another audience"},
		"for part of the audience": {b.rsa.token(t, b.url, map[string]any{"aud": "api"}), "another audience"},
		"unsigned":                 {unsigned + "." + payload + ".", "JWT signed"},
		"unsigned, with signature": {unsigned + "." + payload + "." + signature, "JWT signed"},
		"signature removed":        {head + "." + payload + ".", "JWT signed"},
		"claims replaced":          {head + "." + other + "." + signature, "JWT signed"},
		"HS256 with the public key": {
			signToken(t, jose.SigningKey{Algorithm: jose.HS256, Key: jose.JSONWebKey{Key: secret, KeyID: "rsa-1"}}, b.url, nil), "JWT signed"},
		"a foreign key, known kid": {foreign.token(t, b.url, nil), "JWT signed"},
		"unknown kid":              {ecKey(t, "ec-2").token(t, b.url, nil), "JWT signed"},
		"no JWT":                   {"c2VjcmV0LXNlY3JldC1zZWNyZXQ", "JWT signed"},
		"five parts":               {good + "." + payload + "." + payload, "JWT signed"},
		"no subject":               {b.rsa.token(t, b.url, map[string]any{"sub": nil}), "no usable subject"},
		"subject too long":         {b.rsa.token(t, b.url, map[string]any{"sub": strings.Repeat("a", 256)}), "no usable subject"},
		"subject with NUL":         {b.rsa.token(t, b.url, map[string]any{"sub": "ada\x00key"}), "no usable subject"},
		"roles of another type":    {b.rsa.token(t, b.url, map[string]any{"roles": map[string]any{"read": true}}), "roles"},
		"nbf is not a time":        {b.rsa.token(t, b.url, map[string]any{"nbf": "soon"}), "not valid"},
	} {
		w := b.getWithToken(test.token)
		if detail := b.problemOf(w); w.Code != http.StatusUnauthorized || !strings.Contains(detail, test.detail) {
			t.Errorf("%s: %d %q, want 401 about %q", name, w.Code, detail, test.detail)
		}
		if got := w.Header().Get("WWW-Authenticate"); got != `Bearer realm="oneeffect", error="invalid_token"` {
			t.Errorf("%s: WWW-Authenticate %q", name, got)
		}
		b.assertNoLeak(test.token, w)
	}
	if got := strings.Count(b.log.String(), `"msg":"request refused"`); got != 25 {
		t.Errorf("%d rejections logged, want 25", got)
	}
}

func TestToken_RequiresOneAuthorizationHeader(t *testing.T) {
	a := startWithTLSIssuer(t)
	token := a.rsa.token(t, a.url, nil)
	huge := strings.Repeat(token, 1+maxToken/len(token))
	for name, test := range map[string]struct {
		path      string
		headers   []string
		challenge string
	}{
		"none":                {"/v1/executions", nil, ""},
		"in the query":        {"/v1/executions?access_token=" + token, nil, ""},
		"in the query, twice": {"/v1/executions?token=" + token + "&Authorization=Bearer%20" + token, nil, ""},
		"empty header":        {"/v1/executions", []string{""}, "invalid_request"},
		"no scheme":           {"/v1/executions", []string{token}, "invalid_request"},
		"no token":            {"/v1/executions", []string{"Bearer "}, "invalid_request"},
		"scheme alone":        {"/v1/executions", []string{"Bearer"}, "invalid_request"},
		"another scheme":      {"/v1/executions", []string{"Basic " + token}, "invalid_request"},
		"two tokens":          {"/v1/executions", []string{"Bearer " + token + " " + token}, "invalid_request"},
		"two headers":         {"/v1/executions", []string{"Bearer " + token, "Bearer " + token}, "invalid_request"},
		"trailing comma":      {"/v1/executions", []string{"Bearer " + token + ","}, "invalid_request"},
		"JSON instead":        {"/v1/executions", []string{`Bearer {"payload":"` + token + `"}`}, "invalid_request"},
		"too large":           {"/v1/executions", []string{"Bearer " + huge}, "invalid_token"},
		"too many dots":       {"/v1/executions", []string{"Bearer " + strings.Repeat(".", maxToken+1)}, "invalid_token"},
		"full of dots":        {"/v1/executions", []string{"Bearer " + strings.Repeat(".", maxToken)}, "invalid_token"},
	} {
		want := `Bearer realm="oneeffect"`
		if test.challenge != "" {
			want += `, error="` + test.challenge + `"`
		}
		w := a.do(http.MethodGet, test.path, test.headers...)
		if w.Code != http.StatusUnauthorized || w.Header().Get("WWW-Authenticate") != want {
			t.Errorf("%s: %d, WWW-Authenticate %q, want 401 and %q", name, w.Code, w.Header().Get("WWW-Authenticate"), want)
		}
		a.problemOf(w)
		a.assertNoLeak(token, w)
	}
	for _, header := range []string{"bearer " + token, "BEARER  " + token} {
		if w := a.do(http.MethodGet, "/v1/executions", header); w.Code != http.StatusOK {
			t.Errorf("%.8s: %d %s", header, w.Code, w.Body)
		}
	}
}

func TestRoles_NoneImpliesAnother(t *testing.T) {
	a := startWithTLSIssuer(t)
	routes := map[api.Role][2]string{
		api.Read:    {http.MethodGet, "/v1/executions/82f3"},
		api.Submit:  {http.MethodPost, "/v1/executions"},
		api.Operate: {http.MethodPost, "/v1/executions/82f3/replay"},
	}
	for has := range routes {
		token := a.ec.token(t, a.url, map[string]any{"roles": []string{string(has)}})
		for needs, route := range routes {
			w := a.do(route[0], route[1], "Bearer "+token)
			if has == needs {
				if w.Code != http.StatusOK {
					t.Errorf("%s with %s: %d %s", route, has, w.Code, w.Body)
				}
				continue
			}
			want := `Bearer realm="oneeffect", error="insufficient_scope", scope="` + string(needs) + `"`
			if w.Code != http.StatusForbidden || w.Header().Get("WWW-Authenticate") != want || !strings.Contains(a.problemOf(w), "the role "+string(needs)) {
				t.Errorf("%s with %s: %d, %q", route, has, w.Code, w.Header().Get("WWW-Authenticate"))
			}
			a.assertNoLeak(token, w)
		}
	}
	for name, roles := range map[string]any{"no claim": nil, "no role": []string{}, "unknown roles": []string{"admin", "READ"}, "empty string": ""} {
		if w := a.getWithToken(a.ec.token(t, a.url, map[string]any{"roles": roles})); w.Code != http.StatusForbidden {
			t.Errorf("%s: %d, want 403", name, w.Code)
		}
	}
}

func TestRoles_ClaimNameIsConfigurable(t *testing.T) {
	a := startWithTLSIssuer(t)
	a.middleware.opts.RolesClaim = "scp"
	if w := a.getWithToken(a.rsa.token(t, a.url, map[string]any{"roles": nil, "scp": "read submit"})); w.Code != http.StatusOK {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if w := a.getWithToken(a.rsa.token(t, a.url, nil)); w.Code != http.StatusForbidden {
		t.Errorf("roles in the default claim: %d", w.Code)
	}
}

func TestToken_ConcurrentCallersStaySeparate(t *testing.T) {
	inBubble(t, func(t *testing.T, a *testAuth) {
		forged := ecKey(t, "ec-1")
		before := a.keyRequests()
		var wg sync.WaitGroup
		for n := range 64 {
			wg.Go(func() {
				name := fmt.Sprintf("caller-%d", n)
				good := a.ec.token(t, a.url, map[string]any{"sub": name})
				if w := a.getWithToken(good); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"`+name+`"`) {
					t.Errorf("%s: %d %s", name, w.Code, w.Body)
				}
				if w := a.getWithToken(forged.token(t, a.url, map[string]any{"sub": name})); w.Code != http.StatusUnauthorized {
					t.Errorf("a forged token of %s: %d", name, w.Code)
				}
			})
		}
		wg.Wait()
		if got := a.keyRequests() - before; got > 0 {
			t.Errorf("64 forged tokens caused %d refreshes right after the first", got)
		}
	})
}

func TestMiddleware_OnlyProbesArePublic(t *testing.T) {
	a := startWithTLSIssuer(t)
	for path, want := range map[string]int{
		"/livez": 200, "/readyz": 200, "/": 401, "/openapi.json": 401, "/v1/executions": 401, "/livez/": 401, "//livez": 401, "/nowhere": 401,
	} {
		if w := a.do(http.MethodGet, path); w.Code != want {
			t.Errorf("GET %s: %d, want %d", path, w.Code, want)
		}
	}
	if w := a.do(http.MethodGet, "/livez"); !strings.Contains(w.Body.String(), `"name":"","roles":null`) {
		t.Errorf("the caller of /livez reached the handler as %s", w.Body)
	}
}

func TestMiddleware_OpenAPIIsPublicOnLoopback(t *testing.T) {
	i := &issuer{url: "https://issuer.example"}
	a := newTestAuth(t, i, nil, &net.TCPAddr{IP: net.IPv6loopback, Port: 8080})
	for request, want := range map[[2]string]int{
		{http.MethodGet, "/openapi.json"}: 200, {http.MethodPost, "/openapi.json"}: 401, {http.MethodGet, "/v1/executions"}: 401,
	} {
		if w := a.do(request[0], request[1]); w.Code != want {
			t.Errorf("%v: %d, want %d", request, w.Code, want)
		}
	}
}

// Without authentication, the Host header must name loopback, which prevents DNS rebinding (auth/A5).
func TestMiddleware_WithoutIssuerRequiresLoopbackHost(t *testing.T) {
	log := &fixture.Log{}
	middleware, err := New(Options{Address: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080}, Log: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	if err := middleware.Run(t.Context()); err != nil {
		t.Error(err)
	}
	for host, want := range map[string]int{
		"localhost": 200, "localhost:8080": 200, "LocalHost:8080": 200, "127.0.0.1:8080": 200, "127.0.0.1": 200, "127.1.2.3:1": 200,
		"[::1]:8080": 200, "[::1]": 200, "[::ffff:127.0.0.1]:8080": 200,
		"": 421, "evil.example": 421, "evil.example:8080": 421, "127.0.0.1.evil.example:8080": 421, "localhost.evil.example": 421,
		"127.0.0.1:8080:8080": 421, "0.0.0.0:8080": 421, "10.0.0.4:8080": 421, "[::1": 421, "::1]": 421, "[::]:8080": 421, "[]": 421, "[": 421, ":8080": 421,
		"127.1:8080": 421, "2130706433:8080": 421, "localhost.:8080": 421,
	} {
		r := httptest.NewRequest(http.MethodPost, "/v1/executions", nil)
		r.Host = host
		w := httptest.NewRecorder()
		middleware.Handler(echoCaller).ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("Host %q: %d, want %d", host, w.Code, want)
		}
		if want == 200 && !strings.Contains(w.Body.String(), `"name":"anonymous"`) {
			t.Errorf("Host %q reached the handler as %s", host, w.Body)
		}
		if want != 200 {
			(&testAuth{t: t}).problemOf(w)
		}
	}
	if !strings.Contains(log.String(), "Host header") {
		t.Errorf("the rejection is not logged: %s", log)
	}
}

// BenchmarkVerifyToken measures what authentication adds to a request.
func BenchmarkVerifyToken(b *testing.B) {
	for _, alg := range []jose.SignatureAlgorithm{jose.RS256, jose.ES256} {
		b.Run(string(alg), func(b *testing.B) {
			pair := rsaKey(b, "1")
			if alg == jose.ES256 {
				pair = ecKey(b, "1")
			}
			a := newTestAuth(b, &issuer{url: "https://issuer.example"}, nil, offLoopback)
			set := keySet{}
			set.add("1", pair.private.Public())
			set.add("", pair.private.Public())
			a.middleware.keys.publish(b.Context(), set, nil, time.Now(), refreshInterval)
			r := httptest.NewRequest(http.MethodGet, "/v1/executions", nil)
			r.Header.Set("Authorization", "Bearer "+pair.token(b, a.url, nil))
			handler := a.middleware.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }))
			b.ReportAllocs()
			for b.Loop() {
				w := httptest.NewRecorder()
				if handler.ServeHTTP(w, r); w.Code != http.StatusNoContent {
					b.Fatalf("%d %s", w.Code, w.Body)
				}
			}
		})
	}
}
