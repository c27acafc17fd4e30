package auth

import (
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
)

// startWithSignIn returns a Middleware with browser sign-in configured.
func startWithSignIn(t *testing.T) *testAuth {
	t.Helper()
	a := startWithTLSIssuer(t)
	a.middleware.opts.Client, a.middleware.opts.Scope, a.middleware.opts.PageURL, a.middleware.opts.Secret = "page", "api://oneeffect/.default", "https://tasks.example/", "secret"
	return a
}

// browse sends a request as a browser would, and updates its cookie jar.
func (a *testAuth) browse(method, path string, jar map[string]*http.Cookie, header ...string) *httptest.ResponseRecorder {
	a.t.Helper()
	r := httptest.NewRequestWithContext(a.t.Context(), method, path, nil)
	r.Header.Set("Accept", "text/html")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	for _, c := range jar {
		r.AddCookie(c)
	}
	w := httptest.NewRecorder()
	a.middleware.Handler(echoCaller).ServeHTTP(w, r)
	for _, c := range w.Result().Cookies() {
		if !c.Secure || !c.HttpOnly || c.SameSite != http.SameSiteLaxMode || c.Path != "/" || c.Domain != "" || !strings.HasPrefix(c.Name, "__Host-") {
			a.t.Errorf("insecure cookie: %s", c.Name)
		}
		if len(c.String()) > 4096 {
			a.t.Errorf("a browser may drop the cookie %s, of %d bytes", c.Name, len(c.String()))
		}
		if delete(jar, c.Name); c.MaxAge > 0 {
			jar[c.Name] = c
		}
	}
	return w
}

// startSignIn opens a page, follows the redirects and returns the authorization request's
// query.
func (a *testAuth) startSignIn(path string, jar map[string]*http.Cookie) url.Values {
	a.t.Helper()
	w := a.browse(http.MethodGet, path, jar)
	if w.Code != http.StatusSeeOther || !strings.HasPrefix(w.Header().Get("Location"), signInPath+"?to=") {
		a.t.Fatalf("%s: %d to %q", path, w.Code, w.Header().Get("Location"))
	}
	w = a.browse(http.MethodGet, w.Header().Get("Location"), jar)
	at, err := url.Parse(w.Header().Get("Location"))
	if err != nil || w.Code != http.StatusSeeOther || !strings.HasPrefix(at.String(), a.url+"/authorize") {
		a.t.Fatalf("%d to %q (%v)", w.Code, at, err)
	}
	return at.Query()
}

// A browser signs in by the authorization code flow with PKCE, and then sends its token in a cookie (auth/A6).
func TestSignIn_UsesAuthorizationCodeWithPKCE(t *testing.T) {
	b, jar := startWithSignIn(t), map[string]*http.Cookie{}
	query := b.startSignIn("/executions/82f3?x=1", jar)
	for name, want := range map[string]string{"client_id": "page", "response_type": "code", "redirect_uri": "https://tasks.example/signed-in", "scope": "api://oneeffect/.default", "code_challenge_method": "S256", "tenant": "t"} {
		if query.Get(name) != want {
			t.Errorf("%s is %q, want %q", name, query.Get(name), want)
		}
	}
	token := b.ec.token(t, b.url, nil)
	b.set(func() {
		b.token = func(form url.Values) (int, any) {
			digest := sha256.Sum256([]byte(form.Get("code_verifier")))
			if form.Get("code") != "c0de" || base64.RawURLEncoding.EncodeToString(digest[:]) != query.Get("code_challenge") || form.Get("redirect_uri") != "https://tasks.example/signed-in" {
				return http.StatusBadRequest, nil
			}
			return http.StatusOK, map[string]any{"access_token": token, "token_type": "Bearer", "expires_in": 3600}
		}
	})
	w := b.browse(http.MethodGet, callbackPath+"?code=c0de&state="+query.Get("state"), jar)
	if w.Code != http.StatusSeeOther || w.Header().Get("Location") != "/executions/82f3?x=1" || len(jar) != 1 {
		t.Fatalf("%d to %q with %d cookies: %s", w.Code, w.Header().Get("Location"), len(jar), w.Body)
	}
	if life := time.Duration(jar[tokenCookie].MaxAge) * time.Second; life > time.Hour || life < 58*time.Minute {
		t.Errorf("cookie lifetime = %v, want the token's hour", life)
	}
	if w := b.browse(http.MethodGet, "/", jar); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"name":"ada"`) {
		t.Errorf("signed in: %d %s", w.Code, w.Body)
	}
	b.assertNoLeak(token, b.browse(http.MethodGet, "/", jar))
	// Reusing the OAuth code and state fails, because the cookie of that sign-in attempt has been deleted.
	if w := b.browse(http.MethodGet, callbackPath+"?code=c0de&state="+query.Get("state"), jar); w.Code != http.StatusUnauthorized {
		t.Errorf("again: %d", w.Code)
	}
	if w := b.browse(http.MethodPost, SignOut, jar, "Origin", "https://evil.example"); w.Code != http.StatusForbidden || len(jar) != 1 {
		t.Errorf("signed out by another site: %d", w.Code)
	}
	if w := b.browse(http.MethodPost, SignOut, jar, "Sec-Fetch-Site", "same-origin"); w.Code != http.StatusOK || len(jar) != 1 || jar[signedOutCookie] == nil {
		t.Errorf("signed out: %d, %d cookies", w.Code, len(jar))
	}
}

// An invalid redirect back from the issuer does not sign the browser in (auth/A6).
func TestSignIn_RejectsAnInvalidCallback(t *testing.T) {
	b := startWithSignIn(t)
	for name, test := range map[string]struct {
		token func(form url.Values) (int, any)
		query func(state string) string
		jar   bool
	}{
		"another state":            {nil, func(string) string { return "code=c&state=other" }, true},
		"no state":                 {nil, func(string) string { return "code=c" }, true},
		"another browser":          {nil, func(state string) string { return "code=c&state=" + state }, false},
		"denied":                   {nil, func(state string) string { return "error=access_denied&state=" + state }, true},
		"the code is rejected":     {func(url.Values) (int, any) { return http.StatusBadRequest, nil }, func(state string) string { return "code=c&state=" + state }, true},
		"a token for another API":  {b.tokenEndpoint(map[string]any{"aud": "other"}), func(state string) string { return "code=c&state=" + state }, true},
		"a token that has expired": {b.tokenEndpoint(map[string]any{"exp": time.Now().Add(-time.Hour).Unix()}), func(state string) string { return "code=c&state=" + state }, true},
		"no token": {func(url.Values) (int, any) {
			return http.StatusOK, map[string]any{"access_token": "x", "token_type": "Bearer"}
		}, func(state string) string { return "code=c&state=" + state }, true},
		"a token too long for a browser": {b.tokenEndpoint(map[string]any{"filler": strings.Repeat("x", 5600)}), func(state string) string { return "code=c&state=" + state }, true},
	} {
		jar := map[string]*http.Cookie{}
		query := b.startSignIn("/", jar)
		b.set(func() { b.token = test.token })
		if !test.jar {
			jar = map[string]*http.Cookie{}
		}
		w := b.browse(http.MethodGet, callbackPath+"?"+test.query(query.Get("state")), jar)
		if !strings.Contains(test.query("own"), "state=own") {
			delete(jar, flowPrefix+query.Get("state")) // a callback ends only its own sign-in
		}
		if w.Code != http.StatusUnauthorized || len(jar) != 0 || signInLink(w) != "/" {
			t.Errorf("%s: %d, %d cookies: %s", name, w.Code, len(jar), w.Body)
		}
	}
}

func (a *testAuth) tokenEndpoint(change map[string]any) func(url.Values) (int, any) {
	token := a.ec.token(a.t, a.url, change)
	return func(url.Values) (int, any) {
		return http.StatusOK, map[string]any{"access_token": token, "token_type": "Bearer"}
	}
}

// A token in the cookie must pass the same checks as a token in the Authorization header (auth/A1, A6).
func TestCookie_IsCheckedLikeABearerToken(t *testing.T) {
	b := startWithSignIn(t)
	cookieJar := func(token string) map[string]*http.Cookie {
		return map[string]*http.Cookie{tokenCookie: {Name: tokenCookie, Value: token}}
	}
	readerToken := b.ec.token(t, b.url, map[string]any{"roles": []string{"read"}})
	for name, test := range map[string]struct {
		method, path, token string
		header              []string
		want                int
	}{
		"reads":                                  {http.MethodGet, "/", readerToken, nil, http.StatusOK},
		"may not cancel":                         {http.MethodPost, "/executions/82f3/cancel", readerToken, nil, http.StatusForbidden},
		"a missing role causes no redirect loop": {http.MethodGet, "/", b.ec.token(t, b.url, map[string]any{"roles": []string{"submit"}}), nil, http.StatusForbidden},
		"an expired one is renewed":              {http.MethodGet, "/", b.ec.token(t, b.url, map[string]any{"exp": time.Now().Add(-time.Hour).Unix()}), nil, http.StatusSeeOther},
		"the header takes precedence":            {http.MethodGet, "/", readerToken, []string{"Authorization", "Bearer x.y.z"}, http.StatusSeeOther},
		"a JSON client is not redirected":        {http.MethodGet, "/", "", []string{"Accept", "application/json"}, http.StatusUnauthorized},
		"the API does not redirect":              {http.MethodGet, "/v1/executions", "", nil, http.StatusUnauthorized},
		"the stream does not redirect":           {http.MethodGet, "/live", "", []string{"Accept", "text/event-stream"}, http.StatusUnauthorized},
	} {
		if w := b.browse(test.method, test.path, cookieJar(test.token), test.header...); w.Code != test.want {
			t.Errorf("%s: %d, want %d", name, w.Code, test.want)
		}
	}
	for _, to := range []string{"//evil.example", "https://evil.example", "/\\evil.example", "x", "/" + strings.Repeat("x", maxReturnPath)} {
		if got := localPath(to); got != "/" {
			t.Errorf("%q leads to %q", to, got)
		}
	}
	b.middleware.opts.Client = ""
	if w := b.browse(http.MethodGet, "/", cookieJar(readerToken)); w.Code != http.StatusUnauthorized {
		t.Errorf("a cookie without sign-in configured: %d", w.Code)
	}
}

func TestSettings_ValidateBrowserSignIn(t *testing.T) {
	good := Settings{Issuer: "https://i.example", Audience: "a", RolesClaim: "roles", Client: "c", Scope: "s", PageURL: "https://tasks.example"}
	for name, test := range map[string]struct {
		change func(*Settings)
		want   string
	}{
		"valid":        {func(*Settings) {}, ""},
		"on loopback":  {func(s *Settings) { s.PageURL = "http://localhost:8080/" }, ""},
		"not over TLS": {func(s *Settings) { s.PageURL = "http://tasks.example" }, "-page-url"},
		"with a path":  {func(s *Settings) { s.PageURL = "https://tasks.example/page" }, "-page-url"},
		"no URL":       {func(s *Settings) { s.PageURL = "" }, "-page-url"},
		"no scope":     {func(s *Settings) { s.Scope = "" }, "-oidc-scope"},
		"no issuer":    {func(s *Settings) { s.Issuer, s.Audience = "", "" }, "-oidc-issuer"},
	} {
		s := good
		test.change(&s)
		err := s.Check("127.0.0.1:8080")
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}
