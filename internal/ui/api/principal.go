package api

import (
	"context"
	"net/http"
	"slices"
	"strings"
)

// Role permits a group of requests. No role implies another.
type Role string

// The roles that a caller of the API can have.
const (
	Read    Role = "read"    // see executions and dead letters
	Submit  Role = "submit"  // create and signal executions and tasks
	Operate Role = "operate" // signal, cancel, replay, resolve, discard, erase, pause and resume
)

// The dashboard's forms that start a task, and so require Submit.
const (
	StartFormPath       = "/sources/start"
	SkippedTimeFormPath = "/sources/schedules/start"
)

// Needs returns the role that a request requires, or "" for the health probes. By default, GET and HEAD need Read, and
// every other HTTP method needs Operate. So a new route is protected without being listed here.
func Needs(r *http.Request) Role {
	read := r.Method == http.MethodGet || r.Method == http.MethodHead
	switch {
	case read && (r.URL.Path == "/livez" || r.URL.Path == "/readyz"):
		return "" // health probes send no bearer token
	case read, postedAction(r) == "replay/dry-run":
		return Read
	case r.Method == http.MethodPost && (r.URL.Path == "/v1/executions" || r.URL.Path == "/v1/batches" || r.URL.Path == TaskPath+"/start"), isSignal(r),
		r.Method == http.MethodPost && (r.URL.EscapedPath() == StartFormPath || r.URL.EscapedPath() == SkippedTimeFormPath):
		return Submit
	}
	return Operate
}

// postedAction returns the part of a POST's path that follows the execution's id, such as "cancel", or "". Like
// http.ServeMux, it does not treat an escaped slash as a separator.
func postedAction(r *http.Request) (action string) {
	if rest, ok := strings.CutPrefix(r.URL.EscapedPath(), "/v1/executions/"); ok && r.Method == http.MethodPost {
		_, action, _ = strings.Cut(rest, "/")
	}
	return action
}

func isSignal(r *http.Request) bool {
	name, ok := strings.CutPrefix(postedAction(r), "signals/")
	return ok && !strings.Contains(name, "/") || r.Method == http.MethodPost && r.URL.EscapedPath() == TaskPath+"/signal"
}

// Principal is the API's caller. Idempotency keys are scoped to its name, and execution histories record the
// name. The name must therefore be stable, like a token's subject, and not differ between sessions.
type Principal struct {
	Name  string
	Roles []Role

	UserName string // optional; for people only, because it can change
}

// Label names the principal for people. Name alone may not, because a subject of Entra ID is opaque.
func (p Principal) Label() string {
	if p.UserName == "" || p.UserName == p.Name {
		return p.Name
	}
	return p.UserName + " (" + p.Name + ")"
}

// May reports whether the principal has a role.
func (p Principal) May(r Role) bool { return slices.Contains(p.Roles, r) }

// MaySend reports whether the principal has the role that [Needs] returns for the request. Operators send
// signals too, so a signal is permitted by Operate as well as by Submit.
func (p Principal) MaySend(r *http.Request) bool {
	return p.May(Needs(r)) || isSignal(r) && p.May(Operate)
}

// Anonymous is the name of every caller while authentication is off, which is allowed only on a loopback address.
// That caller has every role.
const Anonymous = "anonymous"

type principalKey struct{}

// WithPrincipal returns a context that carries the authenticated caller.
func WithPrincipal(ctx context.Context, p Principal) context.Context {
	return context.WithValue(ctx, principalKey{}, p)
}

// PrincipalOf returns the caller, which defaults to Anonymous.
func PrincipalOf(ctx context.Context) Principal {
	if p, ok := ctx.Value(principalKey{}).(Principal); ok {
		return p
	}
	return Principal{Name: Anonymous, Roles: []Role{Read, Submit, Operate}}
}
