// Package auth authenticates requests to the orchestrator's API and dashboard, and to the console.
//
//	without an issuer   loopback only; every caller is anonymous and has every role
//	with an issuer      every path except /livez and /readyz requires a bearer token
//	taskctl console     without an issuer, also requires the token of a Launch
//
// Package api defines the role that each route requires. This package reads the caller's roles
// from a claim in the token.
//
//	A1  A token is accepted only if it is signed with an issuer's key and an asymmetric
//	    algorithm, has the configured audience, and is within its validity period,
//	    allowing one minute of clock skew.
//	A2  A key that the issuer no longer publishes is usually trusted for up to an hour,
//	    and never for more than a day. A token that matches no key triggers a key
//	    refresh, at most once every ten seconds.
//	A3  While the issuer's keys are unknown, requests with a token and /readyz get 503
//	    with Retry-After. An issuer outage neither stops the process nor prevents it from
//	    starting.
//	A4  No log or response contains a token, or any data from a rejected token. Tokens
//	    never leave this package.
//	A5  An unauthenticated API requires a loopback name or address in the Host header,
//	    which prevents DNS rebinding.
//	A6  If a client is configured, browsers sign in by the authorization code flow with
//	    PKCE. They then send the issuer's access token in a cookie that scripts cannot
//	    read and cross-site forms do not send. The same rules apply to that token.
package auth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"oneeffect/internal/ui/api"
)

// Options configures a Middleware.
type Options struct {
	Settings
	Address   net.Addr          // the address that the API listens on
	Transport http.RoundTripper // for requests to the OpenID Connect issuer
	Log       *slog.Logger
}

// Middleware rejects requests that are not authenticated or lack the required role.
type Middleware struct {
	opts       Options
	onLoopback bool
	keys       *keyCache // nil if authentication is off
}

// New returns a Middleware. It validates the actual listening address, because a name such as
// localhost may resolve to one that is not loopback.
func New(o Options) (*Middleware, error) {
	address := o.Address.String()
	if err := o.Check(address); err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(address) // Check has validated the address
	m := &Middleware{opts: o, onLoopback: loopback(host)}
	if o.Required() {
		m.keys = newKeyCache(o.Issuer, o.Transport, o.Log)
	}
	return m, nil
}

// Run refreshes the issuer's keys until ctx is cancelled.
func (m *Middleware) Run(ctx context.Context) error {
	if m.keys != nil {
		m.keys.run(ctx)
	}
	return nil
}

// Handler wraps next with authentication. A browser gets the errors of both as pages.
func (m *Middleware) Handler(next http.Handler) http.Handler {
	if m.keys == nil {
		return m.problemsAsPages(m.requireLoopbackHost(next))
	}
	return m.problemsAsPages(m.requireToken(next))
}

func (m *Middleware) requireToken(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.serveSignIn(w, r) {
			return
		}
		caller, err := m.authorize(r)
		if err != nil {
			if m.shouldSignIn(r, err) {
				w.Header().Set("Cache-Control", "no-store")
				http.Redirect(w, r, signInPath+"?to="+url.QueryEscape(r.URL.RequestURI()), http.StatusSeeOther)
				return
			}
			m.reject(w, r, err)
			return
		}
		authorized := r.WithContext(api.WithPrincipal(r.Context(), caller))
		authorized.Header = r.Header.Clone()
		authorized.Header.Del("Authorization")
		authorized.Header.Del("Cookie")
		next.ServeHTTP(w, authorized)
	})
}

// authorize returns the caller, or the reason to reject the request.
func (m *Middleware) authorize(r *http.Request) (api.Principal, error) {
	role := api.Needs(r)
	switch {
	case role == "" && r.URL.Path == "/readyz" && !m.keys.ready():
		return api.Principal{}, errNoKeys
	case role == "":
		return api.Principal{}, nil
	case role == api.Read && m.onLoopback && r.URL.Path == "/openapi.json":
		return api.Principal{Name: api.Anonymous, Roles: []api.Role{role}}, nil
	}
	caller, err := m.authenticate(r)
	if err == nil && !caller.MaySend(r) {
		err = &missingRoleError{role}
	}
	return caller, err
}

// requireLoopbackHost prevents DNS rebinding (auth/A5). If a site points its own name at 127.0.0.1, the browser lets
// the site's scripts call this API. Their Host header still has the site's name, so those requests are rejected.
func (m *Middleware) requireLoopbackHost(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !loopbackHost(r.Host) {
			w.Header().Set("Cache-Control", "no-store")
			m.logRejection(r, api.Misdirected, "the Host header is not a loopback name")
			api.WriteProblem(w, api.Misdirected, "this API accepts only local requests: call it as localhost, 127.0.0.1 or [::1]")
			return
		}
		next.ServeHTTP(w, r)
	})
}

// loopbackHost reports whether a Host header, with or without a port, names loopback.
func loopbackHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return loopback(strings.ToLower(name))
	}
	if inner, ok := strings.CutPrefix(host, "["); ok {
		host, ok = strings.CutSuffix(inner, "]")
		if !ok {
			return false
		}
	}
	return loopback(strings.ToLower(host))
}

// missingRoleError means that an authenticated caller lacks a role.
type missingRoleError struct{ role api.Role }

func (e *missingRoleError) Error() string {
	return fmt.Sprintf("this request requires the role %s, which the token does not have", e.role)
}

// realm starts every WWW-Authenticate challenge.
const realm = `Bearer realm="oneeffect"`

// reject writes the error response for err. No error contains data from the token (auth/A4).
func (m *Middleware) reject(w http.ResponseWriter, r *http.Request, err error) {
	problem, h := api.Unauthenticated, w.Header()
	h.Set("Cache-Control", "no-store")
	missingRole, isMissing := errors.AsType[*missingRoleError](err)
	switch {
	case errors.Is(err, errNoKeys):
		problem = api.Unavailable
		h.Set("Retry-After", strconv.Itoa(int(minRefreshGap/time.Second)))
	case isMissing:
		problem = api.NotPermitted
		h.Set("WWW-Authenticate", realm+`, error="insufficient_scope", scope="`+string(missingRole.role)+`"`)
	case errors.Is(err, errNoToken):
		h.Set("WWW-Authenticate", realm)
	case errors.Is(err, errMalformed):
		h.Set("WWW-Authenticate", realm+`, error="invalid_request"`)
	default:
		h.Set("WWW-Authenticate", realm+`, error="invalid_token"`)
	}
	m.logRejection(r, problem, err.Error())
	detail := err.Error()
	if r.Method == http.MethodPost && wantsPage(r) {
		if problem == api.Unauthenticated && m.opts.Client != "" {
			detail = "your session has ended. Sign in again, and repeat the action."
		}
		detail = "Nothing was done: " + detail
	}
	api.WriteProblem(w, problem, detail)
}

// logRejection logs a rejected request. It omits the query string, because a caller may have put a token there.
func (m *Middleware) logRejection(r *http.Request, p api.Problem, reason string) {
	m.opts.Log.LogAttrs(r.Context(), slog.LevelInfo, "request refused", slog.String("method", r.Method),
		slog.String("path", r.URL.Path), slog.Int("status", p.Status()), slog.String("reason", reason))
}
