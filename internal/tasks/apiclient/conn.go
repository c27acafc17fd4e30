package apiclient

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"oneeffect/internal/core/backoff"
	"oneeffect/internal/message"
)

// Errors of a request that gets no usable response.
var (
	ErrInvalidHeader   = errors.New("invalid request header") // the request was not sent
	ErrInvalidResponse = errors.New("invalid response from the orchestrator")
)

// Options has the fields of client.Options, which describes them.
type Options struct {
	Transport http.RoundTripper
	Token     func(context.Context) (string, error)
	Header    http.Header
	Timeout   time.Duration
	Retry     func(tries int, err error) (wait time.Duration, retry bool)
}

// Response is the HTTP response from which a result was decoded.
type Response struct {
	Status int
	ETag   string
	Body   []byte
}

// Conn sends requests to the orchestrator's HTTP API. It is safe for concurrent use.
type Conn struct {
	HTTP   http.Client
	base   string
	header http.Header
	token  func(context.Context) (string, error)
	retry  func(int, error) (time.Duration, bool)
}

// ExecutionPath returns the path of an execution.
func ExecutionPath(id string) string { return "/v1/executions/" + url.PathEscape(id) }

// New returns a connection to the orchestrator at baseURL.
func New(baseURL string, o Options) (*Conn, error) {
	baseURL = trimLine(baseURL)
	u, err := url.Parse(baseURL)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, errors.New("invalid orchestrator URL: use http://host:port or https://host")
	}
	if o.Token != nil && u.Scheme != "https" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback() {
		return nil, errors.New("a token requires an https URL or a loopback address")
	}
	return &Conn{base: strings.TrimRight(baseURL, "/"), header: o.Header.Clone(), token: o.Token, retry: o.Retry, HTTP: http.Client{
		Transport: o.Transport, Timeout: cmp.Or(o.Timeout, requestTimeout),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

const (
	maxTries       = 4
	maxResponse    = 16 << 20
	requestTimeout = 3 * time.Minute // longer than the two minutes that a bulk action, such as a replay, may take
)

var retryBackoff = backoff.Policy{Min: 500 * time.Millisecond, Max: 2 * time.Second}

// trimLine removes the line break that an address or a token has if it was read from a file.
func trimLine(text string) string { return strings.TrimRight(text, "\r\n") }

// Request is one request to the API.
type Request struct {
	Method string // if empty, GET or POST
	Path   string
	Body   any // nil for GET
	Header http.Header
	Retry  bool // safe to repeat after a lost response
}

// OptionalHeader returns a header with one field, or nil if value is empty.
func OptionalHeader(name, value string) http.Header {
	if value == "" {
		return nil
	}
	return http.Header{name: {value}}
}

// Do sends a request, with retries, and decodes the response into result.
func (c *Conn) Do(ctx context.Context, r Request, result any) (Response, error) {
	for tries := 1; ; tries++ {
		resp, err := c.send(ctx, r)
		if err == nil {
			if err := json.Unmarshal(resp.Body, result); err != nil {
				return resp, fmt.Errorf("%w: %w", ErrInvalidResponse, err)
			}
			return resp, nil
		}
		wait, retry := c.retryDelay(r, tries, err)
		if !retry {
			return Response{}, err
		}
		if stopped := Sleep(ctx, wait); stopped != nil {
			return Response{}, errors.Join(stopped, err)
		}
	}
}

func (c *Conn) retryDelay(r Request, tries int, err error) (wait time.Duration, retry bool) {
	if !errors.Is(err, ErrUnavailable) {
		return 0, false
	}
	if c.retry != nil {
		return c.retry(tries, err)
	}
	wait = retryBackoff.Delay(tries - 1)
	if problem, ok := errors.AsType[*Error](err); ok {
		wait = max(wait, problem.RetryAfter())
	}
	return wait, r.Retry && tries < maxTries
}

// NewRequest builds the HTTP request, with the connection's headers and token.
func (c *Conn) NewRequest(ctx context.Context, r Request) (req *http.Request, err error) {
	var body []byte
	method := http.MethodGet
	if r.Body != nil {
		method = http.MethodPost
		if body, err = json.Marshal(r.Body); err != nil {
			return nil, fmt.Errorf("encode request: %w", err)
		}
	}
	if req, err = http.NewRequestWithContext(ctx, cmp.Or(r.Method, method), c.base+r.Path, bytes.NewReader(body)); err != nil {
		return nil, err
	}
	maps.Copy(req.Header, c.header.Clone())
	req.Header.Set("Accept", "application/json")
	req.Header.Set("Content-Type", "application/json")
	maps.Copy(req.Header, r.Header)
	if c.token != nil {
		token, err := c.token(ctx)
		if err != nil {
			return nil, fmt.Errorf("get token: %w", err)
		}
		req.Header.Set("Authorization", "Bearer "+trimLine(token))
	}
	return req, checkHeader(req.Header)
}

// checkHeader rejects a header that contains a control character. net/http would reject it too, but Conn.send reports
// errors from net/http as ErrUnavailable, which looks like an outage. The error omits the header's value, which may be
// a token.
func checkHeader(h http.Header) error {
	for name, values := range h {
		for _, c := range []byte(strings.Join(values, "")) {
			if c < ' ' && c != '\t' || c == 0x7f {
				return fmt.Errorf("%w: %s contains the control character %q", ErrInvalidHeader, name, c)
			}
		}
	}
	return nil
}

func (c *Conn) send(ctx context.Context, r Request) (Response, error) {
	req, err := c.NewRequest(ctx, r)
	if err != nil {
		return Response{}, err
	}
	var body []byte
	resp, err := c.HTTP.Do(req)
	if err == nil {
		defer resp.Body.Close()
		body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	}
	switch {
	case err != nil:
		return Response{}, cmp.Or(ctx.Err(), fmt.Errorf("%w: %w", ErrUnavailable, err))
	case len(body) > maxResponse:
		return Response{}, fmt.Errorf("%w: it exceeds %d bytes", ErrInvalidResponse, maxResponse)
	case resp.StatusCode < http.StatusMultipleChoices:
		return Response{Status: resp.StatusCode, ETag: resp.Header.Get("ETag"), Body: body}, nil
	}
	return Response{}, Of(resp, body)
}

// Sleep waits for d, or returns the error of ctx.
func Sleep(ctx context.Context, d time.Duration) error {
	if message.Pause(ctx, d) != nil {
		return ctx.Err()
	}
	return nil
}
