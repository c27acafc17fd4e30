package downstream

import (
	"context"
	"net/url"

	"oneeffect/internal/message"
)

// Rendered is a request with its secrets masked.
type Rendered struct {
	Step    string            `json:"step,omitzero"`
	Method  string            `json:"method"`
	URL     string            `json:"url"`
	Headers map[string]string `json:"headers"`
	Body    string            `json:"body"`
}

// Render builds the request for a call without sending it or getting a token.
func (d Request) Render(ctx context.Context, c message.Call) (Rendered, error) {
	origin, err := url.Parse(d.URL)
	if err != nil {
		return Rendered{}, withoutURL(err)
	}
	r, err := (&caller{declared: d, origin: origin}).build(ctx, c, d.input(c))
	if err != nil {
		return Rendered{}, lineError{d.line, d.secrets.redact(err.Error())}
	}
	shown := Rendered{Step: d.Step, Method: r.method, Headers: map[string]string{}, Body: d.secrets.redact(string(r.body))}
	// The host stays visible, so that an operator can confirm the target.
	root := origin.Scheme + "://" + origin.Host
	if shown.URL = d.secrets.redact(r.url.String()); !completeHost.MatchString(shown.URL + "/") {
		shown.URL = root + "/" + shown.URL
	}
	for name := range r.header {
		if value := r.header.Get(name); value != "" {
			shown.Headers[name] = d.secrets.redact(value)
		}
	}
	for _, h := range d.headers {
		if credentialName.MatchString(h.name) {
			shown.Headers[h.name] = mask
		}
	}
	if d.Auth.methods() > 0 {
		shown.Headers[d.Auth.header()] = d.Auth.prefix() + mask
	}
	return shown, nil
}
