package yamlhandler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// receive reads a response. Set "evaluated" if jq expressions will read the response: receive then adds it to "in",
// the input of those expressions. If "evaluated" is false, "in" may be nil.
//
// If the response matches the YAML condition response.throttled or response.unauthorized, receive may change its status
// to 429 or 401. c is the condition that matched or could not be evaluated.
func (h *caller) receive(ctx context.Context, x *exchange, raw *http.Response, name, pointer string, in input, evaluated bool) (r *response, c *condition, err error) {
	r = readResponse(raw, pointer, x.buffers, evaluated, h.valueRead)
	r.description = name + ": " + httpcall.StatusText(r.Status)
	if evaluated {
		r.addTo(in)
		if c, err = h.declared.rules.translate(ctx, r, in); c != nil && err == nil {
			r.description += ": " + c.name + " matched"
		}
	}
	if r.Status == http.StatusUnauthorized && h.oauth2 != nil {
		h.oauth2.invalidate(x.token)
	}
	return r, c, err
}

// classify converts a call's HTTP response to an outcome. It first tries the handler's YAML conditions, such as
// response.success and response.rejected. If none matches, the HTTP status decides.
func (h *caller) classify(ctx context.Context, x *exchange, raw *http.Response, sent *url.URL, in input) (o handler.Outcome) {
	d, rules := &h.declared, h.declared.rules
	ctx = context.WithoutCancel(ctx) // a cancellation must not discard a response that has already arrived
	r, matched, err := h.receive(ctx, x, raw, h.target, d.Result, in, rules.declared() || d.poll != nil)
	defer func() {
		if o.Kind == handler.Unknown && r.successful() && r.IsHTML() { // also if a condition has failed on the page
			o.Cause = handler.Unproven
		}
	}()
	polls := d.poll != nil && r.startsOperation()
	if polls {
		rules.success = nil // the poll decides whether the operation succeeded
	}
	if matched == nil {
		matched, err = r.first(ctx, in, rules.success, rules.rejected, rules.retry)
	}
	switch {
	case err != nil:
		return r.unevaluated(r.description, matched.name, err)
	case matched == nil:
	case matched == rules.success:
		return d.succeeded(ctx, r, in)
	case matched == rules.rejected:
		o := r.Failed(httpcall.Rejected, r.description+": response.rejected matched")
		if d.Statuses.Stored(&r.Response) {
			o.Cause = handler.Stored
		}
		return o
	case matched == rules.retry:
		rules.setRetryAfter(ctx, r, in)
		o := r.Failed(httpcall.Deferred, r.description+": response.retry matched")
		if o.Class == "" && o.After > 0 {
			o.Class = message.FailureThrottled
		}
		return o
	}
	switch {
	case polls:
		return h.accepted(ctx, x, r, sent, in, r.description)
	case !r.successful():
		return d.Statuses.Failure(&r.Response, r.description+r.disbelief())
	case r.unproven != nil:
		return r.Failed(httpcall.UnknownRetry, r.description+r.disbelief())
	case rules.success != nil:
		return r.Failed(httpcall.UnknownRetry, r.description+": the response matches no rule, and response.success is declared")
	}
	return d.succeeded(ctx, r, in)
}

// disbelief explains why a YAML condition, such as response.success, matched the response but was not trusted. It
// returns "" if there is no such condition.
func (r *response) disbelief() string {
	if r.unproven == nil {
		return ""
	}
	return " (" + r.unproven.name + " is ignored: a gateway may have written this response, and the condition does not name its status)"
}

// succeeded returns the outcome of a response that response.success matches, or of a 2xx if that is not declared. Such
// a response may still prove nothing (yamlhandler/D10).
func (d Request) succeeded(ctx context.Context, r *response, in input) handler.Outcome {
	if r.startsOperation() && r.monitor() != "" && !d.rules.success.matchesByStatus(ctx, r, in) {
		o := r.Failed(httpcall.UnknownFinal, fmt.Sprintf("%s: the operation was only accepted, and may still fail: declare poll, or response.success: '.status == %d' if that is enough; "+
			"a task that has already failed this way needs a resolve, once you have checked that its operation succeeded",
			r.description, r.Status))
		o.Cause = handler.Unproven
		return o
	}
	page := r.IsHTML() && !d.rules.success.recognisesPage(ctx, r, in)
	if page && r.successful() {
		return r.UnprovenPage(r.description, "if the API itself sends it, make response.success test for its text")
	}
	ref := cmp.Or(usableRef(r.Header.Get("Location")), r.found)
	o := r.applied(r.description, ref, d.Result)
	if page {
		o.Warning = httpcall.PageWarning + ": check the downstream, and make response.success test for what only the API's body contains"
	}
	return o
}

func usableRef(ref string) string {
	if len(ref) > message.MaxRef {
		return ""
	}
	return strings.ToValidUTF8(ref, "")
}

// applied returns the outcome of a successful call. It adds a warning if the handler's "result:" pointer found no
// usable value in the response.
func (r *response) applied(description, ref, pointer string) handler.Outcome {
	o := httpcall.Succeeded.Outcome(description)
	var problem string
	if o.Result.Value, o.Result.Omitted, problem = r.value(); problem != "" {
		o.Description += ", response not stored: " + problem
		o.Result.Problem = r.problem(o.Result.Omitted, problem)
	}
	switch o.Result.Ref = usableRef(ref); {
	case o.Result.Ref != "" || pointer == "":
	case ref != "":
		o.Warning = fmt.Sprintf("result %s is longer than %d bytes: point it at an identifier", pointer, message.MaxRef)
	case o.Result.Value != nil:
		o.Warning = "result " + pointer + " found nothing in the response: check the field's name and case"
	default:
		o.Warning = "result " + pointer + " found nothing in the response: " + cmp.Or(problem, "the body is not JSON")
	}
	return o
}

// unevaluated returns an unknown outcome for a response on which the named jq expression failed with err.
func (r *response) unevaluated(description, name string, err error) handler.Outcome {
	o := r.Failed(httpcall.UnknownRetry, description+": cannot evaluate "+name)
	// Description is logged and stored with each attempt, so it must not quote the response. An error about an
	// exceeded limit quotes no data, so it may be added to Description.
	if _, tooLarge := errors.AsType[bodyTooLarge](err); tooLarge {
		o.Description += ": " + err.Error() + ": request a smaller response, or use only .status and .headers"
	} else if errors.Is(err, jq.ErrLimit) {
		_, limit, _ := strings.Cut(err.Error(), jq.ErrLimit.Error())
		o.Description += fmt.Sprintf(": %v%s: simplify the expression, or request a smaller response", jq.ErrLimit, limit)
	} else if errors.Is(err, jq.ErrInternal) {
		o.Description += ": " + jq.ErrInternal.Error()
	} else {
		// Remove the value that gojq quotes in its error. gojq truncates that value, so a secret in it might not be
		// recognised and masked.
		o.Detail, _, _ = strings.Cut(err.Error(), " (")
	}
	return o
}
