package httpcall

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"oneeffect/internal/core/handler"
)

// Meaning classifies an HTTP response: whether the call was applied, and whether to retry it.
type Meaning struct {
	Kind  handler.Kind
	Retry handler.Retry
}

// The meanings of a response or an error.
var (
	Succeeded    = Meaning{Kind: handler.Applied}
	Rejected     = Meaning{handler.NotApplied, handler.Final}
	Deferred     = Meaning{handler.NotApplied, handler.Free}
	UnknownFinal = Meaning{handler.Unknown, handler.Final}
	UnknownRetry = Meaning{handler.Unknown, handler.Counted}
	unknownWait  = Meaning{handler.Unknown, handler.Free}
)

// Outcome returns a handler.Outcome with the Kind and Retry of m, and the given description.
func (m Meaning) Outcome(description string) handler.Outcome {
	return handler.Outcome{Kind: m.Kind, Retry: m.Retry, Report: handler.Report{Description: description}}
}

// Rules adapt the classification of HTTP statuses to one downstream.
type Rules struct {
	InProgress     int    // the status that means "an earlier call with this key is still running", or 0
	ReplayedHeader string // the header, if any, that marks a response as replayed for a repeated key
	Repeatability  bool   // the downstream implements OASIS Repeatable Requests
}

// goRules are the rules for the requests of Go handlers.
var goRules = Rules{ReplayedHeader: "Idempotent-Replayed"}

// meaning classifies a status other than 2xx. replayed is true if the downstream repeated a response that it
// had stored under the idempotency key.
func (rules Rules) meaning(status int, replayed bool) Meaning {
	switch {
	case rules.InProgress != 0 && status == rules.InProgress:
		return unknownWait // the first call with this key is still running
	case status >= 500 && replayed:
		return UnknownFinal // a retry would get the same stored response
	case status == http.StatusTooEarly, status == http.StatusTooManyRequests:
		return Deferred // rejected before processing
	case status == http.StatusUnauthorized && !replayed:
		return Deferred // wait for a valid credential
	case status == http.StatusServiceUnavailable:
		return unknownWait // A 503 usually means that the request was not processed, but a proxy can also send one after processing.
	case status == http.StatusRequestTimeout, status >= 500 && status <= 599:
		return UnknownRetry
	case status == http.StatusTemporaryRedirect, status == http.StatusPermanentRedirect:
		return Rejected // not processed, and redirects are not followed
	case status >= 400 && status <= 499:
		return Rejected // includes the error for an idempotency key that was reused for another request
	}
	return UnknownFinal // other redirects (303 often follows a success) and undefined statuses
}

// Failure classifies a response that is not a 2xx.
func (rules Rules) Failure(r *Response, description string) handler.Outcome {
	replayed := rules.replayed(r)
	m := rules.meaning(r.Status, replayed)
	if m == Rejected && r.IsErrorPage() && !rules.Stored(r) {
		m, description = UnknownRetry, description+ErrorPageNote
	}
	o := r.Failed(m, description)
	switch {
	case m == Rejected && r.Status == http.StatusConflict && !replayed:
		o.Cause = handler.Conflict
	case m == Rejected && rules.Stored(r), m == UnknownFinal && replayed:
		o.Cause = handler.Stored
	}
	return o
}

func (rules Rules) replayed(r *Response) bool {
	value := r.Header.Get(rules.ReplayedHeader)
	return value != "" && !strings.EqualFold(value, "false")
}

// Stored reports whether the headers of r show that the downstream has stored this response, and will return it
// for every call with the same idempotency key.
func (rules Rules) Stored(r *Response) bool {
	return rules.replayed(r) || rules.Repeatability && strings.EqualFold(r.Header.Get("Repeatability-Result"), "accepted")
}

// Classify returns the outcome of an http.Client.Do that failed or got a status other than 2xx. It also returns the
// response body, and closes it. An error is an unknown outcome unless a [Transport] marked the request as unsent. Even
// a dial error is no proof: net/http may have been following a redirect, or resending a request that was already
// applied.
func Classify(raw *http.Response, err error) (_ handler.Outcome, body []byte) {
	if err != nil {
		o := NoResponse(context.Background(), "the request", WithoutURL(err))
		if isDialError(err) {
			o.Retry = handler.Free
		}
		return o, nil
	}
	if raw.Body != nil {
		defer raw.Body.Close()
	}
	r, _, _ := ReadResponse(raw, maxErrorBody, nil) // an unreadable body does not change what the status means
	o := goRules.Failure(&r, StatusText(r.Status))
	if redirected := raw.Request != nil && raw.Request.Response != nil; redirected && o.Kind == handler.NotApplied {
		o.Kind = handler.Unknown // the status is from the redirect's target; the original request may have been applied
	}
	o.Status = r.Status
	o.Report = Clean(o.Report, secretsOf(raw.Request).redact)
	return o, r.Body[:min(len(r.Body), maxErrorBody)]
}

// NoResponse classifies a transport error.
func NoResponse(ctx context.Context, name string, err error) handler.Outcome {
	sent := !unsent(err)
	o := Deferred.Outcome("nothing sent: " + Reason(ctx, err))
	if sent {
		o = UnknownRetry.Outcome(name + " received no response: " + Reason(ctx, err))
	}
	o.Class = errorClass(ctx, err, sent)
	return o
}

// Reason returns the text of err. If ctx was cancelled with a different cause, it returns "cause (err)".
func Reason(ctx context.Context, err error) string {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return fmt.Sprintf("%v (%v)", cause, err)
	}
	return err.Error()
}

// maxErrorBody limits how much of an error body is examined.
const maxErrorBody = 64 << 10

// Failed returns the outcome of an unsuccessful response. The description is logged, and the body may repeat the
// payload. So the description quotes only the title of a problem details body, which is the same for all errors
// of its kind (RFC 9457, section 3.1.3).
func (r *Response) Failed(m Meaning, description string) handler.Outcome {
	o := m.Outcome(description)
	o.Excerpt = strings.Join(strings.Fields(string(r.Body[:min(len(r.Body), maxErrorBody)])), " ")
	o.Detail = o.Excerpt
	var problem struct {
		Title  string `json:"title"`
		Detail string `json:"detail"`
	}
	if r.Status >= 300 && json.Unmarshal(r.Body, &problem) == nil {
		if problem.Title != "" {
			o.Description += ": " + problem.Title
		}
		o.Detail = cmp.Or(problem.Detail, o.Detail)
	}
	if m.Retry != handler.Final {
		o.Class = StatusClass(r.Status)
	}
	if m.Retry != handler.Final || r.Status == http.StatusConflict {
		o.After = RetryAfter(r.Header, time.Now())
	}
	return o
}
