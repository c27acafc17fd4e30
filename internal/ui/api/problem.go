package api

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"log/slog"
	"net/http"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
)

// Problem is a problem type (RFC 9457). Its value is the end of the type URI. Clients
// branch on it, so it never changes; the detail text is for people.
type Problem string

// The problem types.
const (
	InvalidRequest       Problem = "invalid-request"
	Unauthenticated      Problem = "unauthenticated"
	NotPermitted         Problem = "not-permitted" // the caller lacks the role
	CrossOrigin          Problem = "cross-origin"
	NoSuchResource       Problem = "no-such-resource"
	NoSuchMethod         Problem = "no-such-method"
	NotAcceptable        Problem = "not-acceptable"
	SlowBody             Problem = "slow-body"
	NotPossible          Problem = "not-possible" // the action is not possible in the current state
	Changed              Problem = "changed"      // the ETag in If-Match is not the current one
	BodyTooLarge         Problem = "body-too-large"
	NotJSON              Problem = "not-json"
	Misdirected          Problem = "misdirected"       // the API has no authentication, and the request's host is not a loopback name
	InvalidExecution     Problem = "invalid-execution" // the request is well-formed, but its task is invalid
	KeyReused            Problem = "key-reused"        // the idempotency key was used with a different request
	UnexpectedValue      Problem = "unexpected-value"  // a signal's value fails the check that its sender requested
	PreconditionRequired Problem = "precondition-required"
	StoreRefused         Problem = "store-refused" // a retry fails until an operator removes the cause
	Unavailable          Problem = "unavailable"   // the caller should retry
)

var problemStatuses = map[Problem]int{
	InvalidRequest:       http.StatusBadRequest,
	Unauthenticated:      http.StatusUnauthorized,
	NotPermitted:         http.StatusForbidden,
	CrossOrigin:          http.StatusForbidden,
	NoSuchResource:       http.StatusNotFound,
	NoSuchMethod:         http.StatusMethodNotAllowed,
	NotAcceptable:        http.StatusNotAcceptable,
	SlowBody:             http.StatusRequestTimeout,
	NotPossible:          http.StatusConflict,
	Changed:              http.StatusPreconditionFailed,
	BodyTooLarge:         http.StatusRequestEntityTooLarge,
	NotJSON:              http.StatusUnsupportedMediaType,
	Misdirected:          http.StatusMisdirectedRequest,
	InvalidExecution:     http.StatusUnprocessableEntity,
	KeyReused:            http.StatusUnprocessableEntity,
	UnexpectedValue:      http.StatusUnprocessableEntity,
	PreconditionRequired: http.StatusPreconditionRequired,
	Unavailable:          http.StatusServiceUnavailable,
}

// Status returns the HTTP status of a problem type.
func (p Problem) Status() int { return cmp.Or(problemStatuses[p], http.StatusInternalServerError) }

// WriteProblem writes an error response in the problem details format (RFC 9457).
func WriteProblem(w http.ResponseWriter, p Problem, detail string) {
	writeProblem(w, problem{p, detail}.document())
}

func writeProblem(w http.ResponseWriter, document apiclient.Error) {
	body, _ := json.Marshal(document, jsonAnyText) // cannot fail: every field can be encoded
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(document.Status)
	_, _ = w.Write(append(body, '\n')) // fails only if the client has disconnected
}

// problem is an error that determines the API's error response: its problem type and its detail text.
type problem struct {
	kind   Problem
	detail string
}

func (p problem) Error() string { return p.detail }

func (p problem) document() apiclient.Error {
	return apiclient.Error{Type: apiclient.TypePrefix + string(p.kind), Title: http.StatusText(p.kind.Status()), Status: p.kind.Status(), Detail: p.detail}
}

var kindProblems = map[tasks.Kind]Problem{
	tasks.Invalid:         InvalidRequest,
	tasks.InvalidTask:     InvalidExecution,
	tasks.TooLarge:        BodyTooLarge,
	tasks.UnexpectedValue: UnexpectedValue,
	tasks.KeyReused:       KeyReused,
	tasks.NotPermitted:    NotPermitted,
	tasks.NotFound:        NoSuchResource,
	tasks.Ambiguous:       NotPossible,
	tasks.Refused:         NotPossible,
	tasks.Changed:         Changed,
	tasks.Later:           Unavailable,
	tasks.Incomplete:      Unavailable,
}

// asProblem returns the error response for err, if err's text is meant to be shown to the API's caller.
func asProblem(err error) (problem, bool) {
	if p, ok := errors.AsType[problem](err); ok {
		return p, true
	}
	if e := tasks.ErrorOf(err); e.Kind != 0 && e.State == "" {
		return problem{kindProblems[e.Kind], e.Error()}, true
	}
	return problem{}, false
}

// fail writes the error response (a problem document) for err.
func (srv *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	p := srv.problemFor(r.Context(), r.URL.Path, err)
	if p.kind == Unavailable {
		w.Header().Set("Retry-After", "1")
	}
	document := p.document()
	document.Fix = wire.FixOf(err)
	writeProblem(w, document)
}

// problemFor returns the error response for err. It names the service that failed, and whether a retry can help.
// The details go to the log, not to the caller.
func (srv *Server) problemFor(ctx context.Context, path string, err error) problem {
	if p, ok := asProblem(err); ok {
		return p
	}
	service := "Cosmos DB"
	if _, ok := errors.AsType[orchestrator.BrokerError](err); ok {
		service = "Service Bus"
	} else if errors.Is(err, message.ErrNotFound) {
		// This is too common to log: taskctl first tries an operator's argument as an id, and only then as a key.
		return problem{NoSuchResource, "no execution has this id"}
	}
	srv.Orchestrator.Log.LogAttrs(ctx, slog.LevelWarn, "request failed", slog.String("path", path), slog.Any("err", err))
	if errors.Is(err, delivery.ErrDeadLettersForwarded) {
		return problem{StoreRefused, "cannot read the task queue's dead letters: " + delivery.ErrDeadLettersForwarded.Error()}
	}
	if errors.Is(err, message.ErrNotFound) || errors.Is(err, message.ErrRefused) && !errors.Is(err, message.ErrUnknown) {
		return problem{StoreRefused, service + " rejected the operation, and a retry will not help: the orchestrator's log names the cause"}
	}
	return problem{Unavailable, service + " is unavailable or busy: retry the request; with the same Idempotency-Key or executionId, a submission or signal is never repeated"}
}
