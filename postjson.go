package oneeffect

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
)

// maxResponse limits the body that PostJSON decodes.
const maxResponse = 8 << 20

// PostJSON posts body as JSON, with the task's key in the Idempotency-Key header, and decodes the response into R.
// Return its error from the handler: it is classified like that of [CheckResponse]. A URL without a host, as after a
// missing variable, is treated like a refused connection.
//
// An empty response gives the zero R. One that does not decode is an unknown outcome, because the call may have been
// applied. If you need no result, use PostJSON[struct{}], which also accepts text such as "ok". An HTML page is always
// an unknown outcome, because a gateway may have sent it, and an [AtLeastOnce] call is then not repeated.
//
// To send your own key, set t.IdempotencyKey first. Do not put it in headers, where the task's key replaces it, with a
// warning. Two charges to one URL would then have the same key, and the API would drop the second. PostJSON returns an
// error instead of sending that second request, unless the first has failed.
func PostJSON[R, P, B any](ctx context.Context, t Task[P], url string, body B, headers ...http.Header) (result R, err error) {
	if t.HTTPClient == nil {
		return result, Permanent(errors.New("PostJSON needs Task.HTTPClient: in a unit test, set it to oneeffecttest.HTTPClient(downstream)"))
	}
	call := httpcall.CallOf(ctx, t.HTTPClient)
	req, err := newPost(ctx, url, body, headers)
	if err == nil {
		err = t.setKey(req, call)
	}
	if err != nil {
		call.NoteUnsent()
		return result, err
	}
	if !strings.Contains(strings.ToLower(req.Header.Get("Content-Type")), "json") {
		t.warn(ctx, call, "PostJSON sends JSON, but Content-Type declares another type: remove the header, or send the body through Task.HTTPClient")
	}
	resp, err := t.HTTPClient.Do(req)
	if err != nil || resp.StatusCode/100 != 2 {
		call.ForgetKey(req.URL.String(), t.IdempotencyKey)
		return result, CheckResponse(resp, err)
	}
	defer resp.Body.Close()
	text, err := httpcall.ReadText(resp, maxResponse)
	if text = bytes.TrimSpace(text); err == nil && len(text) > 0 {
		err = decodeResponse(&httpcall.Response{Status: resp.StatusCode, Header: resp.Header, Body: text}, &result)
	}
	if err != nil {
		return result, fmt.Errorf("decode the %d response: %w", resp.StatusCode, err)
	}
	return result, nil
}

func newPost[B any](ctx context.Context, address string, body B, headers []http.Header) (*http.Request, error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, Permanent(fmt.Errorf("encode the request: %w", err))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(text))
	// A stray % after the scheme comes from the task's data, so no deployment would correct it.
	if _, stray := errors.AsType[url.EscapeError](err); stray && strings.Contains(address, "://") {
		return nil, Permanent(errors.New("the URL of PostJSON has an invalid % escape: insert values with url.PathEscape"))
	}
	if err != nil || req.URL.Host == "" {
		err = errors.New("PostJSON needs an absolute URL, with a scheme and host and no line break: check the variable that holds it")
		return nil, &CallError{err: err, outcome: httpcall.Unsendable(err)}
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Accept", "application/json")
	for _, header := range headers {
		for name, values := range header {
			req.Header[http.CanonicalHeaderKey(name)] = slices.Clone(values)
		}
	}
	httpcall.TrimLineBreaks(req.Header)
	req.Host = cmp.Or(req.Header.Get("Host"), req.Host) // net/http ignores the header
	return req, nil
}

// setKey puts the task's key into req. It fails if the downstream would then take req for a repeat of a request to
// which the handler gave another key (httpcall/H8).
func (t Task[P]) setKey(req *http.Request, call *httpcall.Call) error {
	if t.IdempotencyKey == "" {
		return nil
	}
	asked := req.Header.Get("Idempotency-Key")
	req.Header.Set("Idempotency-Key", t.IdempotencyKey)
	if asked == "" {
		return nil
	}
	if asked != t.IdempotencyKey {
		t.warn(req.Context(), call, "PostJSON has replaced the Idempotency-Key header with the task's key: remove the header; "+httpcall.OwnKeyFix)
	}
	if call.MergesKeys(req.URL.String(), t.IdempotencyKey, asked) {
		// No retry: a corrected handler would repeat the first request under another key, so an operator must decide.
		err := errors.New("PostJSON did not send a second request to one URL, because the task's key replaces both Idempotency-Key headers: " +
			httpcall.OwnKeyFix + ". The first request was sent with the task's key, so a replay with other keys would repeat it")
		return &CallError{err: err, outcome: httpcall.UnknownFinal.Outcome(err.Error())}
	}
	return nil
}

// warn reports a likely error in a request. In a unit test, call is nil.
func (t Task[P]) warn(ctx context.Context, call *httpcall.Call, text string) {
	if call == nil {
		logRequestWarning(ctx, t.Logger(), text)
	} else {
		call.Warn(text)
	}
}

func decodeResponse[R any](r *httpcall.Response, into *R) error {
	if r.IsHTML() && !json.Valid(r.Body) {
		o := httpcall.UnknownRetry.Outcome(httpcall.PageWarning)
		o.Status, o.Cause = r.Status, handler.Unproven
		return &CallError{err: errors.New(o.Description), outcome: o}
	}
	t := reflect.TypeFor[R]()
	_, custom := any(into).(json.Unmarshaler)
	if compressed := r.Header.Get("Content-Encoding") != ""; t.Kind() == reflect.Struct && t.NumField() == 0 && !custom && !compressed {
		return nil
	}
	return decode(r.Body, into)
}
