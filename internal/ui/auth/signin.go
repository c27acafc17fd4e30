package auth

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"oneeffect/internal/ui/api"

	"golang.org/x/oauth2"
)

// The paths of the browser sign-in flow.
const (
	signInPath   = "/sign-in"
	callbackPath = "/signed-in" // the redirect URI
	SignOut      = "/sign-out"
)

const exchangeTimeout = 10 * time.Second

// signIn starts the authorization code flow with PKCE (A6). The flow stores the issuer's
// access token in a cookie, so a browser's requests are checked like any other.
func (m *Middleware) signIn(w http.ResponseWriter, r *http.Request) {
	config, ok := m.oauthConfig()
	if !ok {
		m.reject(w, r, errNoKeys)
		return
	}
	f := flow{state: rand.Text(), verifier: oauth2.GenerateVerifier(), to: localPath(r.URL.Query().Get("to"))}
	storeFlow(w, r, f)
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(f.verifier)}
	if cookieValue(r, signedOutCookie) != "" {
		// The issuer still has its own session, and would otherwise sign the user in without a question.
		options = append(options, oauth2.SetAuthURLParam("prompt", "login"))
	}
	issuer := config.AuthCodeURL(f.state, options...)
	if r.Header.Get("Sec-Fetch-Site") == "same-origin" {
		// This may be a search form, whose policy form-action 'self' also applies to its redirects. A refresh is a new
		// navigation.
		w.Header().Set("Refresh", "0; url="+issuer)
		page{Title: "Sign in", Text: "Opening the sign-in page.", Continue: issuer}.write(w, http.StatusOK)
		return
	}
	w.Header().Set("Cache-Control", "no-store")
	http.Redirect(w, r, issuer, http.StatusSeeOther)
}

// callback exchanges the authorization code for a token and stores it in cookies.
func (m *Middleware) callback(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	w.Header().Set("Cache-Control", "no-store")
	f, ok := storedFlow(r)
	if !ok {
		m.reject(w, r, errNoFlow)
		return
	}
	deleteCookie(w, flowPrefix+f.state)
	if query.Get("code") == "" {
		m.reject(w, r, errDenied)
		return
	}
	config, ok := m.oauthConfig()
	if !ok {
		m.reject(w, r, errNoKeys)
		return
	}
	ctx, cancel := context.WithTimeout(context.WithValue(r.Context(), oauth2.HTTPClient, m.keys.client), exchangeTimeout)
	defer cancel()
	token, err := config.Exchange(ctx, query.Get("code"), oauth2.VerifierOption(f.verifier))
	if err != nil {
		m.reject(w, r, errExchange) // err is not reported, because it may quote a token (A4)
		return
	}
	if len(token.AccessToken) > maxBrowserToken {
		m.reject(w, r, errTooLargeForBrowser)
		return
	}
	_, expiry, err := m.verifyToken(r.Context(), token.AccessToken)
	if err != nil {
		m.reject(w, r, err)
		return
	}
	storeToken(w, token.AccessToken, time.Until(expiry))
	if cookieValue(r, signedOutCookie) != "" {
		deleteCookie(w, signedOutCookie)
	}
	http.Redirect(w, r, f.to, http.StatusSeeOther)
}

// signOut deletes the token and the unfinished sign-ins, and makes the next sign-in prompt the user. It requires a
// same-origin POST, so that another site cannot sign a user out.
func (m *Middleware) signOut(w http.ResponseWriter, r *http.Request) {
	storeToken(w, "", 0)
	for _, c := range flowCookies(r) {
		deleteCookie(w, c.Name)
	}
	setCookie(w, signedOutCookie, "1", signedOutLife)
	page{Title: "Signed out", Text: "You are signed out here. Your other applications stay signed in.", SignIn: "/"}.write(w, http.StatusOK)
}

// Reasons for a failed sign-in.
var (
	errNoFlow   = errors.New("this sign-in has expired or was not started in this browser: sign in again")
	errDenied   = errors.New("the issuer denied the sign-in; see its sign-in page for the reason")
	errExchange = errors.New("cannot exchange the authorization code for a token: sign in again; if that fails, check -oidc-client, -oidc-scope and -page-url")

	errTooLargeForBrowser = fmt.Errorf("your token has more than the %d bytes that a browser's sign-in can store, usually because it lists your groups: "+
		"ask an administrator to remove the groups claim from the app registration, or to limit it to the groups assigned to the application", maxBrowserToken)
)

// oauthConfig returns the dashboard's client configuration. It returns false until discovery
// has found the issuer's HTTPS endpoints.
func (m *Middleware) oauthConfig() (*oauth2.Config, bool) {
	m.keys.mu.Lock()
	endpoint := m.keys.endpoint
	m.keys.mu.Unlock()
	if !strings.HasPrefix(endpoint.AuthURL, "https://") || !strings.HasPrefix(endpoint.TokenURL, "https://") {
		return nil, false
	}
	return &oauth2.Config{
		ClientID: m.opts.Client, ClientSecret: m.opts.Secret, Endpoint: endpoint,
		RedirectURL: strings.TrimSuffix(m.opts.PageURL, "/") + callbackPath, Scopes: strings.Fields(m.opts.Scope),
	}, true
}

// localPath returns path if it is on this site and fits in a cookie, and otherwise "/". It prevents open redirects.
func localPath(path string) string {
	u, err := url.Parse(path)
	if err != nil || len(path) > maxReturnPath || u.Scheme != "" || u.Host != "" || !strings.HasPrefix(path, "/") || strings.HasPrefix(path, "//") || strings.ContainsAny(path, "\\\r\n") {
		return "/"
	}
	return path
}

// shouldSignIn reports whether to redirect to the sign-in page instead of returning err: the
// request is a browser's page load, and signing in can fix the error.
func (m *Middleware) shouldSignIn(r *http.Request, err error) bool {
	if _, missingRole := errors.AsType[*missingRoleError](err); missingRole || errors.Is(err, errNoKeys) || m.opts.Client == "" {
		return false
	}
	return r.Method == http.MethodGet && wantsPage(r)
}

// serveSignIn serves the paths of the sign-in flow. It reports whether r was for one of them.
func (m *Middleware) serveSignIn(w http.ResponseWriter, r *http.Request) bool {
	switch {
	case m.opts.Client == "":
		return false
	case r.URL.Path == signInPath && r.Method == http.MethodGet:
		m.signIn(w, r)
	case r.URL.Path == callbackPath && r.Method == http.MethodGet:
		m.callback(w, r)
	case r.URL.Path == SignOut && r.Method == http.MethodPost:
		api.OwnOrigin(http.HandlerFunc(m.signOut)).ServeHTTP(w, r)
	default:
		return false
	}
	return true
}
