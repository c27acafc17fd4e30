package api

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"oneeffect/internal/deadletter"
	"oneeffect/internal/orchestrator"

	"oneeffect/internal/message"

	"github.com/go-json-experiment/json"
)

// Problem is a kind of problem (RFC 9457). Its name ends the URI that a problem
// document has as its type, and never changes: callers decide by it. The detail is
// for people.
type Problem string

// The kinds of problem.
const (
	InvalidRequest       Problem = "invalid-request"       // 400: it cannot be read
	Unauthenticated      Problem = "unauthenticated"       // 401: no valid token
	NotPermitted         Problem = "not-permitted"         // 403: the caller lacks the role
	CrossOrigin          Problem = "cross-origin"          // 403: a web page of another origin asks
	NoSuchResource       Problem = "no-such-resource"      // 404
	NoSuchMethod         Problem = "no-such-method"        // 405
	NotAcceptable        Problem = "not-acceptable"        // 406: there is only JSON
	SlowBody             Problem = "slow-body"             // 408
	NotPossible          Problem = "not-possible"          // 409: not in the current state
	UpgradeRequired      Problem = "upgrade-required"      // 409: the feature needs database format 2
	Changed              Problem = "changed"               // 412: If-Match names another version
	BodyTooLarge         Problem = "body-too-large"        // 413
	NotJSON              Problem = "not-json"              // 415
	Misdirected          Problem = "misdirected"           // 421: an open API by another name than loopback's
	InvalidExecution     Problem = "invalid-execution"     // 422: it can be read, and not be executed
	KeyReused            Problem = "key-reused"            // 422: the key stands for another request
	PreconditionRequired Problem = "precondition-required" // 428: no If-Match
	StoreRefused         Problem = "store-refused"         // 500: and will again until an operator removes the cause
	Unavailable          Problem = "unavailable"           // 503: try again
)

// problemType begins every problem's type.
const problemType = "urn:oneeffect:problem:"

// Status is the HTTP status that a kind of problem is answered with.
func (p Problem) Status() int {
	switch p {
	case InvalidRequest:
		return http.StatusBadRequest
	case Unauthenticated:
		return http.StatusUnauthorized
	case NotPermitted, CrossOrigin:
		return http.StatusForbidden
	case NoSuchResource:
		return http.StatusNotFound
	case NoSuchMethod:
		return http.StatusMethodNotAllowed
	case NotAcceptable:
		return http.StatusNotAcceptable
	case SlowBody:
		return http.StatusRequestTimeout
	case NotPossible, UpgradeRequired:
		return http.StatusConflict
	case Changed:
		return http.StatusPreconditionFailed
	case BodyTooLarge:
		return http.StatusRequestEntityTooLarge
	case NotJSON:
		return http.StatusUnsupportedMediaType
	case Misdirected:
		return http.StatusMisdirectedRequest
	case InvalidExecution, KeyReused:
		return http.StatusUnprocessableEntity
	case PreconditionRequired:
		return http.StatusPreconditionRequired
	case Unavailable:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// ProblemDocument is the body of an error response.
type ProblemDocument struct {
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	Detail string `json:"detail"`
}

// WriteProblem responds with a problem document.
func WriteProblem(w http.ResponseWriter, p Problem, detail string) {
	body, err := json.Marshal(problem{p, detail}.document(), jsonAnyText)
	if err != nil {
		body = []byte(`{}`)
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(p.Status())
	_, _ = w.Write(append(body, '\n')) // the peer may be gone: nothing to do about it
}

// problem is an error that says with which kind of problem it is answered.
type problem struct {
	kind   Problem
	detail string
}

func (p problem) Error() string { return p.detail }

func (p problem) document() ProblemDocument {
	return ProblemDocument{problemType + string(p.kind), http.StatusText(p.kind.Status()), p.kind.Status(), p.detail}
}

var rejectionProblems = map[orchestrator.RejectionKind]Problem{
	orchestrator.InvalidArgument: InvalidRequest,
	orchestrator.InvalidTask:     InvalidExecution,
	orchestrator.TaskTooLarge:    BodyTooLarge,
	orchestrator.IDReused:        KeyReused,
	orchestrator.StaleVersion:    Changed,
	orchestrator.WrongState:      NotPossible,
	orchestrator.Incomplete:      Unavailable,
}

// asProblem returns the problem of an error whose text is written for the caller.
func asProblem(err error) (problem, bool) {
	if p, ok := errors.AsType[problem](err); ok {
		return p, true
	}
	if empty, ok := errors.AsType[deadletter.EmptyFieldError](err); ok {
		return problem{InvalidRequest, empty.Error()}, true
	}
	r, ok := errors.AsType[orchestrator.Rejection](err)
	return problem{rejectionProblems[r.Kind], r.Detail}, ok
}

// fail responds with the problem for an error.
func (o *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	p := o.problemFor(r.Context(), r.URL.Path, err)
	if p.kind == Unavailable {
		w.Header().Set("Retry-After", "1")
	}
	WriteProblem(w, p.kind, p.detail)
}

// problemFor names the service that failed and whether a retry can help. The details go
// to the log, not to the caller.
func (o *Server) problemFor(ctx context.Context, path string, err error) problem {
	if p, ok := asProblem(err); ok {
		return p
	}
	if errors.Is(err, message.ErrUpgradeRequired) {
		return problem{UpgradeRequired, err.Error()}
	}
	o.Orchestrator.Log.LogAttrs(ctx, slog.LevelWarn, "request failed", slog.String("path", path), slog.Any("err", err))
	service := "Cosmos DB"
	if _, ok := errors.AsType[orchestrator.BrokerError](err); ok {
		service = "Service Bus"
	} else if errors.Is(err, message.ErrNotFound) {
		return problem{NoSuchResource, "no execution has this id"}
	}
	if errors.Is(err, message.ErrNotFound) || errors.Is(err, message.ErrRefused) && !errors.Is(err, message.ErrUnknown) {
		return problem{StoreRefused, service + " rejected the operation, and a retry will not help: the orchestrator's log names the cause"}
	}
	return problem{Unavailable, service + " is unavailable or busy: retry the request; with the same Idempotency-Key or executionId, a submission is never repeated"}
}
