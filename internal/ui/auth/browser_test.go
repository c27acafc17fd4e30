package auth

import (
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"oneeffect/internal/ui/api"
)

// finishSignIn returns from the issuer, which grants a token with the given claims.
func (a *testAuth) finishSignIn(query url.Values, jar map[string]*http.Cookie, change map[string]any) *httptest.ResponseRecorder {
	endpoint := a.tokenEndpoint(change)
	a.set(func() { a.token = endpoint })
	return a.browse(http.MethodGet, callbackPath+"?code=c&state="+query.Get("state"), jar)
}

// signInLink returns the path to which a page's sign-in link returns, or "".
func signInLink(w *httptest.ResponseRecorder) string {
	link := regexp.MustCompile(`href="/sign-in\?to=([^"]*)"`).FindStringSubmatch(w.Body.String())
	if link == nil {
		return ""
	}
	to, _ := url.QueryUnescape(html.UnescapeString(link[1]))
	return to
}

func TestSignIn_EachTabReturnsToItsPage(t *testing.T) {
	b, jar := startWithSignIn(t), map[string]*http.Cookie{}
	pages := []string{"/find?key=1", "/find?key=2"}
	for n, query := range []url.Values{b.startSignIn(pages[0], jar), b.startSignIn(pages[1], jar)} {
		if w := b.finishSignIn(query, jar, nil); w.Header().Get("Location") != pages[n] {
			t.Errorf("tab %d: %d to %q", n, w.Code, w.Header().Get("Location"))
		}
	}
	if len(jar) != 1 {
		t.Errorf("%d cookies remain, want the token", len(jar))
	}
}

func TestStoreFlow_KeepsTheNewestWithinItsLimits(t *testing.T) {
	for length, want := range map[int]int{1: maxFlows, maxReturnPath: 2} {
		var jar []*http.Cookie // the oldest first
		for n := range 30 {
			r, w := httptest.NewRequest(http.MethodGet, signInPath, nil), httptest.NewRecorder()
			for _, c := range jar {
				r.AddCookie(c)
			}
			storeFlow(w, r, flow{state: strconv.Itoa(n), verifier: strings.Repeat("v", 43), to: strings.Repeat("/", length)})
			for _, c := range w.Result().Cookies() {
				jar = slices.DeleteFunc(jar, func(old *http.Cookie) bool { return old.Name == c.Name })
				if c.MaxAge > 0 {
					jar = append(jar, c)
				}
			}
		}
		if len(jar) != want || jar[0].Name != flowPrefix+strconv.Itoa(30-want) {
			t.Errorf("paths of %d bytes: %d cookies from %s, want the last %d", length, len(jar), jar[0].Name, want)
		}
	}
}

func TestSignIn_StoresATokenWithGroups(t *testing.T) {
	b, jar := startWithSignIn(t), map[string]*http.Cookie{}
	signIn := func(groups int) *httptest.ResponseRecorder {
		at, err := url.Parse(b.browse(http.MethodGet, signInPath+"?to=/find", jar).Header().Get("Location"))
		if err != nil {
			t.Fatal(err)
		}
		// The filler stands for the other claims and the longer signature of a token from Entra ID.
		return b.finishSignIn(at.Query(), jar, map[string]any{"filler": strings.Repeat("x", 1300), "groups": slices.Repeat([]string{strings.Repeat("0", 36)}, groups)})
	}
	w := signIn(150)
	if text := w.Body.String(); len(jar) != 0 || !strings.Contains(text, strconv.Itoa(maxBrowserToken)) || !strings.Contains(text, "groups claim") || signInLink(w) != "/find" {
		t.Errorf("150 groups: %d cookies, %d %s", len(jar), w.Code, text)
	}
	for _, step := range []struct{ groups, cookies int }{{100, 2}, {0, 1}, {100, 2}} {
		signIn(step.groups)
		if w := b.browse(http.MethodGet, "/", jar); w.Code != http.StatusOK || len(jar) != step.cookies {
			t.Errorf("%d groups: %d with %d cookies", step.groups, w.Code, len(jar))
		}
	}
	b.browse(http.MethodPost, SignOut, jar)
	if jar[tokenCookie] != nil || jar[tokenRestCookie] != nil {
		t.Error("a part of the token remains after the sign-out")
	}
}

func TestSignOut_MakesTheIssuerPromptUntilASignIn(t *testing.T) {
	b, jar := startWithSignIn(t), map[string]*http.Cookie{}
	earlier := b.startSignIn("/", jar)
	b.browse(http.MethodPost, SignOut, jar)
	if w := b.finishSignIn(earlier, jar, nil); earlier.Has("prompt") || w.Code != http.StatusUnauthorized {
		t.Errorf("a sign-in from before the sign-out: prompt %q, status %d", earlier.Get("prompt"), w.Code)
	}
	b.startSignIn("/", jar) // abandoned
	query := b.startSignIn("/", jar)
	if query.Get("prompt") != "login" {
		t.Errorf("after the sign-out, prompt is %q", query.Get("prompt"))
	}
	b.finishSignIn(query, jar, nil)
	delete(jar, tokenCookie) // it expires
	if b.startSignIn("/", jar).Has("prompt") {
		t.Error("an expired session prompts")
	}
}

func TestSignIn_DoesNotRedirectAFormToTheIssuer(t *testing.T) {
	b := startWithSignIn(t)
	w := b.browse(http.MethodGet, signInPath, map[string]*http.Cookie{}, "Sec-Fetch-Site", "same-origin")
	if w.Code != http.StatusOK || !strings.HasPrefix(w.Header().Get("Refresh"), "0; url="+b.url+"/authorize?") {
		t.Errorf("%d with Refresh %q", w.Code, w.Header().Get("Refresh"))
	}
}

func TestPage_RejectedActionLeadsBackToItsForm(t *testing.T) {
	b := startWithSignIn(t)
	for referer, want := range map[string]string{
		"https://tasks.example/find?key=a%26b&x=1":  "/find?key=a%26b&x=1",
		"https://tasks.example/dead-letters/replay": "/",
		"https://tasks.example//evil.example":       "/",
		"":                                          "/",
	} {
		w := b.browse(http.MethodPost, "/dead-letters/replay", nil, "Referer", referer)
		if w.Code != http.StatusUnauthorized || !strings.Contains(w.Body.String(), "Nothing was done") || signInLink(w) != want {
			t.Errorf("from %q: %d, want a link to %q: %s", referer, w.Code, want, w.Body)
		}
	}
}

func TestPage_ReplacesAProblemOnlyForABrowser(t *testing.T) {
	b := startWithSignIn(t)
	handler := b.middleware.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		api.WriteProblem(w, api.NoSuchResource, "no <b>")
	}))
	for _, test := range []struct {
		path, accept, role string
		status             int
		text               string // empty for a problem document
	}{
		{"/typo", "text/html", "read", 404, "no &lt;b&gt;"},
		{"/", "text/html", "operate", 403, `action="/sign-out"`},
		{"/typo", "*/*", "read", 404, ""},
		{"/v1/typo", "text/html", "read", 404, ""},
		{"/v1/task", "text/html", "operate", 403, ""},
		{"/readyz", "text/html", "read", 404, ""},
	} {
		r, w := httptest.NewRequest(http.MethodGet, test.path, nil), httptest.NewRecorder()
		r.Header.Set("Accept", test.accept)
		r.AddCookie(&http.Cookie{Name: tokenCookie, Value: b.ec.token(t, b.url, map[string]any{"roles": test.role})})
		handler.ServeHTTP(w, r)
		isProblem := w.Header().Get("Content-Type") == "application/problem+json"
		if w.Code != test.status || isProblem != (test.text == "") || !strings.Contains(w.Body.String(), test.text) {
			t.Errorf("%+v: %d %s", test, w.Code, w.Body)
		}
		if policy := w.Header().Get("Content-Security-Policy"); !isProblem && !strings.Contains(policy, "default-src 'none'") {
			t.Errorf("%+v: the page's policy is %q", test, policy)
		}
	}
}
