package yamlhandler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"oneeffect/internal/handler"
	"oneeffect/internal/httpcall"
	"oneeffect/internal/jq"
	"oneeffect/internal/message"
)

// classify applies the declared rules to the response of a call, then the status rules.
func (h *caller) classify(ctx context.Context, x *exchange, r *response, sent *url.URL, in input) handler.Outcome {
	d, description := &h.declared, h.target+": "+httpcall.StatusText(r.Status)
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
		o := r.Failed(httpcall.Rejected, description+": response.rejected matched")
		if d.Statuses.Stored(&r.Response) {
			o.Cause = handler.Stored
		}
		return o
	case matched == ruleRetry:
		o := r.Failed(httpcall.Deferred, description+": response.retry matched")
		if o.Class == "" && o.After > 0 {
			o.Class = message.FailureThrottled
		}
		return o
	case polls:
		return h.accepted(ctx, x, r, sent, in, description)
	case r.successful() && d.rules != nil && d.rules[0].name == ruleSuccess:
		return r.Failed(httpcall.UnknownRetry, description+": the response matches no rule, and response.success is declared")
	}
	return d.byStatus(r, description)
}

func (d Request) byStatus(r *response, description string) handler.Outcome {
	if r.successful() {
		return d.succeeded(r, description)
	}
	return d.Statuses.Failure(&r.Response, description)
}

func (d Request) succeeded(r *response, description string) handler.Outcome {
	ref := cmp.Or(usableRef(r.Header.Get("Location")), r.found)
	if ref == "" && d.Result != "" && r.successful() && r.isHTML() {
		return r.Failed(httpcall.UnknownRetry, description+": the response is an HTML page, not the result "+d.Result)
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
func (r *response) applied(description, ref, pointer string) handler.Outcome {
	o := httpcall.Succeeded.Outcome(description)
	var problem string
	if o.Result.Value, o.Result.Omitted, problem = r.value(); problem != "" {
		o.Description += ", response not stored: " + problem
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

// unevaluated is the outcome of an expression that failed on a response.
func (r *response) unevaluated(description, name string, err error) handler.Outcome {
	o := r.Failed(httpcall.UnknownRetry, description+": cannot evaluate "+name)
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
