package httpcall

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"oneeffect/internal/handler"
)

// Classify applies the status rules to a result of http.Client.Do that is not a 2xx, and
// reads and closes the body. An error is an unknown outcome unless a [Transport] marked it:
// even a dial error can follow a redirect, or net/http's resend of an applied request.
func Classify(raw *http.Response, err error) handler.Outcome {
	if err != nil {
		o := NoResponse(context.Background(), "the request", WithoutURL(err))
		if isDialError(err) {
			o.Retry = handler.Free
		}
		return o
	}
	if raw.Body != nil {
		defer raw.Body.Close()
	}
	r, _, _ := ReadResponse(raw, maxErrorBody, nil) // an unreadable body does not change what the status means
	o := Rules{ReplayedHeader: "Idempotent-Replayed"}.Failure(&r, StatusText(r.Status))
	if redirected := raw.Request != nil && raw.Request.Response != nil; redirected && o.Kind == handler.NotApplied {
		o.Kind = handler.Unknown // the status is not that of the original request
	}
	o.Status = r.Status
	o.Report = Clean(o.Report, secretsOf(raw.Request).redact)
	return o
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

// Reason puts the cause of a cancellation before the error that resulted from it.
func Reason(ctx context.Context, err error) string {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return fmt.Sprintf("%v (%v)", cause, err)
	}
	return err.Error()
}

// maxErrorBody limits how much of an error body is examined.
const maxErrorBody = 64 << 10

// Failed describes a response that is not a success. Only a problem's title goes
// into the description, which is logged: it is the same for all problems of its kind
// (RFC 9457, section 3.1.3), while the rest of the body may repeat the payload.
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
