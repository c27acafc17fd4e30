package yamlhandler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"oneeffect/internal/httpcall"
	"oneeffect/internal/jq"
	"oneeffect/internal/message"
)

// Classify applies the status rules to the result of http.Client.Do, and reads and
// closes the body. An error is an unknown outcome unless httpcall marked it: even a
// dial error can follow a redirect, or net/http's resend of an applied request.
func Classify(raw *http.Response, err error) message.Outcome {
	if err != nil {
		unsent := httpcall.Unsent(err)
		o := noResponse(context.Background(), "the request", withoutURL(err), unsent)
		o.Free = unsent || httpcall.IsDialError(err)
		return o
	}
	if raw.Body != nil {
		defer raw.Body.Close()
	}
	var hidden secrets
	if raw.Request != nil && raw.Request.URL != nil {
		hidden.addQuery(raw.Request.URL)
		if path := raw.Request.URL.EscapedPath(); len(path) >= minMaskedInResult { // before the excerpt is cut within it
			hidden.suspects = append(hidden.suspects, path)
		}
		for name := range raw.Request.Header {
			if credentialName.MatchString(name) {
				hidden = hidden.with(raw.Request.Header.Get(name))
			}
		}
	}
	d := Request{Keyed: true, ReplayedHeader: "Idempotent-Replayed"}
	r := readResponse(raw, "", nil)
	o := d.byStatus(r, httpcall.StatusText(r.status))
	if redirected := raw.Request != nil && raw.Request.Response != nil; redirected && o.Effect == message.EffectNotApplied {
		o.Effect = message.EffectUnknown // the status is not that of the original request
	}
	o.Status = r.status
	return hidden.clean(o)
}

// noResponse classifies a transport error.
func noResponse(ctx context.Context, name string, err error, unsent bool) message.Outcome {
	o := again.outcome(name + " received no response: " + reason(ctx, err))
	if unsent {
		o = notYet.outcome("nothing sent: " + reason(ctx, err))
	}
	o.Class = httpcall.ErrorClass(ctx, err, !unsent)
	return o
}

// reason puts the cause of a cancellation before the error that resulted from it.
func reason(ctx context.Context, err error) string {
	if cause := context.Cause(ctx); cause != nil && !errors.Is(err, cause) {
		return fmt.Sprintf("%v (%v)", cause, err)
	}
	return err.Error()
}

// classify applies the declared rules to the response of a call, then the status rules.
func (h *caller) classify(ctx context.Context, x *exchange, r *response, sent *url.URL, in input) message.Outcome {
	d, description := &h.declared, h.target+": "+httpcall.StatusText(r.status)
	if d.rules == nil && d.poll == nil {
		return d.byStatus(r, description)
	}
	ctx = context.WithoutCancel(ctx) // the response has arrived, and must not be lost
	r.addTo(in)
	polls := d.poll != nil && r.startsOperation()
	matched, err := d.match(ctx, r, in, polls)
	switch {
	case err != nil:
		return r.unevaluated(description, "response."+matched, err)
	case matched == ruleSuccess:
		return d.succeeded(r, description)
	case matched == ruleRejected:
		o := r.failed(permanent, description+": response.rejected matched")
		o.StoredRejection = d.storedRejection(r)
		return o
	case matched == ruleRetry:
		o := r.failed(notYet, description+": response.retry matched")
		if o.Class == "" && o.After > 0 {
			o.Class = message.FailureThrottled
		}
		return o
	case polls:
		return h.accepted(ctx, x, r, sent, in, description)
	case r.successful() && d.rules != nil && d.rules[0].name == ruleSuccess:
		return r.failed(again, description+": the response matches no rule, and response.success is declared")
	}
	return d.byStatus(r, description)
}

func (d Request) byStatus(r *response, description string) message.Outcome {
	m := d.meaningOf(r.status, d.replayed(r))
	if m == applied {
		return d.succeeded(r, description)
	}
	o := r.failed(m, description)
	switch m {
	case permanent:
		o.Conflict = r.status == http.StatusConflict && !d.replayed(r)
		o.StoredRejection = !o.Conflict && d.storedRejection(r)
	case final:
		o.StoredRejection = d.replayed(r)
	}
	return o
}

func (d Request) replayed(r *response) bool {
	value := r.header.Get(d.ReplayedHeader)
	return value != "" && !strings.EqualFold(value, "false")
}

func (d Request) storedRejection(r *response) bool {
	return d.replayed(r) || d.Scheme == Repeatability && strings.EqualFold(r.header.Get(repeatabilityResult), "accepted")
}

func (d Request) succeeded(r *response, description string) message.Outcome {
	ref := cmp.Or(usableRef(r.header.Get("Location")), r.found)
	if ref == "" && d.Result != "" && r.successful() && r.isHTML() {
		return r.failed(again, description+": the response is an HTML page, not the result "+d.Result)
	}
	o := r.applied(description, ref, d.Result)
	if r.startsOperation() && r.monitor() != "" {
		o.Warning = strings.TrimSuffix("the downstream only accepted the operation, which may still fail: declare poll to wait for its result; "+o.Warning, "; ")
	}
	return o
}

func usableRef(ref string) string {
	if len(ref) > message.MaxRef {
		return ""
	}
	return strings.ToValidUTF8(ref, "")
}

// applied returns a success, with a warning if the declared result is missing.
func (r *response) applied(description, ref, pointer string) message.Outcome {
	o := applied.outcome(description)
	var problem string
	if o.Value, o.Omitted, problem = r.value(); problem != "" {
		o.Description += ", response not stored: " + problem
	}
	switch o.Ref = usableRef(ref); {
	case o.Ref != "" || pointer == "":
	case ref != "":
		o.Warning = fmt.Sprintf("result %s is longer than %d bytes: point it at an identifier", pointer, message.MaxRef)
	case o.Value != nil:
		o.Warning = "result " + pointer + " found nothing in the response: check the field's name and case"
	default:
		o.Warning = "result " + pointer + " found nothing in the response: " + cmp.Or(problem, "the body is not JSON")
	}
	return o
}

// failed describes a response that is not a success. Only a problem's title goes
// into the description, which is logged: it is the same for all problems of its kind
// (RFC 9457, section 3.1.3), while the rest of the body may repeat the payload.
func (r *response) failed(m meaning, description string) message.Outcome {
	o := m.outcome(description)
	o.Excerpt = strings.Join(strings.Fields(string(r.body[:min(len(r.body), maxStored)])), " ")
	o.Detail = o.Excerpt
	var problem struct {
		Title  string `json:"title"`
		Detail string `json:"detail"`
	}
	if r.status >= 300 && json.Unmarshal(r.body, &problem) == nil {
		if problem.Title != "" {
			o.Description += ": " + problem.Title
		}
		o.Detail = cmp.Or(problem.Detail, o.Detail)
	}
	if m.retry {
		o.Class = httpcall.StatusClass(r.status)
	}
	if m.retry || r.status == http.StatusConflict {
		o.After = httpcall.RetryAfter(r.header, time.Now())
	}
	return o
}

// unevaluated is the outcome of an expression that failed on a response.
func (r *response) unevaluated(description, name string, err error) message.Outcome {
	o := r.failed(again, description+": cannot evaluate "+name)
	// Only the description is logged and stored with each attempt. A limit quotes no data.
	if _, tooLarge := errors.AsType[bodyTooLarge](err); tooLarge {
		o.Description += ": " + err.Error() + ": request a smaller response, or use only .status and .headers"
	} else if errors.Is(err, jq.ErrLimit) {
		_, limit, _ := strings.Cut(err.Error(), jq.ErrLimit.Error())
		o.Description += fmt.Sprintf(": %v%s: simplify the expression, or request a smaller response", jq.ErrLimit, limit)
	} else {
		// gojq quotes a shortened value, in which a secret could no longer be recognised.
		o.Detail, _, _ = strings.Cut(err.Error(), " (")
	}
	return o
}
