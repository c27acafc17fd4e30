package handler

import (
	"encoding/json/jsontext"
	"fmt"
	"time"
	"unicode/utf8"

	"oneeffect/internal/message"
)

// Outcome is what a handler knows after one request. It reports facts; journal.Decide
// turns them into what happens next.
type Outcome struct {
	Kind Kind

	Result    Result    // set if Kind is Applied
	Operation Operation // if Accepted
	Retry     Retry     // if NotApplied or Unknown
	Cause     Cause     // if NotApplied or Unknown

	After time.Duration // Retry-After: the shortest wait before the next call or poll
	Err   error         // a Go handler's own error, for middleware
	Report

	// Sent is the downstream and the key that the call actually used, if known. It takes precedence over Step.Route.
	Sent Sent
	// Places has a hash for each place to which a Go handler's call has sent an idempotency key, up to MaxPlaces+1.
	Places []string
	// Moved, with NotSent, means that the call would have repeated an earlier one at another place (worker/W30).
	Moved bool
}

// Kind classifies an Outcome: Applied, NotApplied, Unknown or Accepted.
type Kind int

// The kinds of outcome of a call. The zero value is treated as Unknown.
const (
	_          Kind = iota
	Applied         // the effect exists, from this call or an earlier one with the same key
	NotApplied      // this call had no effect, and can no longer have one
	Unknown         // this call may have had an effect, or may still have one
	Accepted        // the downstream started an operation, whose result must be polled
)

func (k Kind) String() string {
	return [...]string{"undecided", "applied", "not applied", "unknown", "accepted"}[k]
}

// Result is what an applied call returned.
type Result struct {
	Ref     string         // where the result can be found
	Value   jsontext.Value // the response, if it is JSON and small
	Omitted string         // replaces a Value that is too large to store: "sha256:" and the response's hash
	Problem string         // why Value is absent although the response had one; never quotes it
}

// Operation identifies work that the downstream has accepted but not finished, so that Poll can query its status.
type Operation struct {
	Ref string // for example a URL; if Poll returns it empty, the stored Ref stays

	// Digest is stored with Ref. If a handler leaves secrets out of Ref, it sets Digest to a hash of the full value.
	// Before a poll, it puts the secrets back and compares the hashes, to detect a secret that has changed.
	Digest string
}

// Retry is the handler's advice on repeating a request that did not succeed.
type Retry int

// The values of Retry, which tells the worker whether to repeat a failed call.
const (
	Final   Retry = iota // a repeat would end the same way
	Counted              // a repeat may succeed, and this failure counts towards the retry limit
	Free                 // the downstream only asks to wait, which does not count towards the retry limit
)

// Cause identifies failures that the worker handles specially, such as a request that was never sent.
type Cause int

// The values of Cause. The zero value is an ordinary failure.
const (
	_ Cause = iota

	// NotSent, with NotApplied, means that no request was attempted, for example because no access token was
	// available. Even a non-idempotent step may then be retried.
	NotSent
	// Stored means that the downstream has stored this response, and returns it for every call with the same
	// idempotency key.
	Stored
	// Conflict is a rejection that may also mean "an earlier call is still running", such as a 409 whose meaning the
	// handler does not declare. That call may be an earlier attempt's, or a gateway's (worker/W19).
	Conflict
	// Inconclusive marks a lookup that has not found the effect, in a response that may be an error instead of "none".
	Inconclusive
	// NeverApplied, with NotApplied, means that no earlier call with the same idempotency key was applied either, and
	// that none can still be.
	NeverApplied
	// Unproven, with Unknown, marks a 2xx that does not show the effect: an HTML page, or an operation that was only
	// accepted. It may be how the API responds to every call, so an at-least-once call is not repeated (worker/W18).
	Unproven
	// Obstructed, with Unknown and Final, means that the downstream has a record under the idempotency key which neither
	// proves nor rules out this task's effect, and which every call with that key would find (worker/W35).
	Obstructed
)

// Report describes a request for operators and for the circuit breaker.
type Report struct {
	Status      int                  // HTTP status, or 0 without a response
	Class       message.FailureClass // set if the failure concerns the downstream and not this task
	Description string               // logged and traced, so it never quotes the payload
	Warning     string               // a problem with the result of a call that was applied; logged
	Detail      string               // may quote the payload, so it is stored but not logged
	Excerpt     string               // the start of an error body; stored but not logged
	Lacks       string               // the finished step whose unavailable value has prevented the request
}

// NoReader is the Result.Problem of a large value that was dropped because of Step.Unread.
const NoReader = "it is large, and no step read it then"

// Lacking returns the report of a request that needs the unavailable value of a finished step.
func Lacking(step, problem string) Report {
	return Report{Lacks: step, Description: fmt.Sprintf("step %q succeeded, but its result cannot be used, because %s: resolve that step with a value that has what later steps read", step, problem)}
}

// Text returns the description with its detail, for the claim, the event and the dead letter.
func (r Report) Text() string {
	if r.Description == "" || r.Detail == "" {
		return r.Description + r.Detail
	}
	return message.Line(r.Description + ": " + r.Detail)
}

// Definite reports whether the downstream itself has responded that nothing was applied, and a retry cannot help.
func (o Outcome) Definite() bool {
	return o.Kind == NotApplied && o.Retry == Final && o.Cause != NotSent
}

// Storable returns the outcome in a form that fits in a claim. It drops fields that are too large instead of
// failing, because an applied call must be recorded even if its details cannot be.
func (o Outcome) Storable(step Step) Outcome {
	o.Description, o.Detail, o.Warning = message.Line(o.Description), message.Line(o.Detail), message.Line(o.Warning)
	if !fits(o.Result.Ref, message.MaxRef) {
		o.Result.Ref = ""
	}
	switch o.Kind {
	case Applied, NotApplied:
	case Accepted:
		if step.Poll == nil || !fits(o.Operation.Ref+o.Operation.Digest, message.MaxOperation) {
			o.Kind, o.Retry = Unknown, Final
			o.Description = "the downstream accepted the call, but the handler declares no poll or returned an operation that cannot be stored"
		}
	default:
		o.Kind = Unknown
	}
	if o.Cause == NotSent && o.Kind != NotApplied {
		o.Cause = 0
	}
	return o
}

func fits(text string, limit int) bool { return len(text) <= limit && utf8.ValidString(text) }
