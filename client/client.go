package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
)

const (
	maxTries       = 4
	maxResponse    = 16 << 20
	requestTimeout = 3 * time.Minute // a bulk action may take two
)

// Options configures a Client. All fields are optional.
type Options struct {
	Transport http.RoundTripper
	// Token returns the bearer token for a request. It requires HTTPS or a loopback address.
	Token func(context.Context) (string, error)
}

// Client is safe for concurrent use.
type Client struct {
	base  string
	http  http.Client
	token func(context.Context) (string, error)
}

// New returns a client for the orchestrator at baseURL.
func New(baseURL string, o Options) (*Client, error) {
	u, err := url.Parse(baseURL)
	if err != nil || u.Host == "" || (u.Scheme != "http" && u.Scheme != "https") {
		return nil, errors.New("invalid orchestrator URL: use http://host:port or https://host")
	}
	if o.Token != nil && u.Scheme != "https" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback() {
		return nil, errors.New("a token requires an https URL or a loopback address")
	}
	return &Client{base: strings.TrimRight(baseURL, "/"), token: o.Token, http: http.Client{
		Transport: o.Transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

type request struct {
	path   string
	body   any // nil for GET
	header http.Header
	retry  bool
}

func call[T any](ctx context.Context, c *Client, r request) (result T, err error) {
	for try := 1; ; try++ {
		body, err := c.send(ctx, r)
		if err == nil {
			err = json.Unmarshal(body, &result)
			return result, err
		}
		if !r.retry || try == maxTries || !errors.Is(err, ErrUnavailable) {
			return result, err
		}
		delay := 250 * time.Millisecond << try
		if problem, ok := errors.AsType[*Error](err); ok {
			delay = max(delay, problem.retryAfter)
		}
		if stopped := sleep(ctx, delay); stopped != nil {
			return result, errors.Join(stopped, err)
		}
	}
}

func (c *Client) send(ctx context.Context, r request) (body []byte, err error) {
	method := http.MethodGet
	if r.body != nil {
		method = http.MethodPost
		if body, err = json.Marshal(r.body); err != nil {
			return nil, fmt.Errorf("encode request: %w", err)
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+r.path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if r.header != nil {
		req.Header = r.header.Clone()
	}
	req.Header.Set("Accept", "application/json")
	req.Header.Set("Content-Type", "application/json")
	if c.token != nil {
		token, err := c.token(ctx)
		if err != nil {
			return nil, fmt.Errorf("get token: %w", err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := c.http.Do(req)
	if err == nil {
		defer resp.Body.Close()
		body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	}
	switch {
	case err != nil:
		return nil, cmp.Or(ctx.Err(), fmt.Errorf("%w: %w", ErrUnavailable, err))
	case len(body) > maxResponse:
		return nil, fmt.Errorf("response exceeds %d bytes", maxResponse)
	case resp.StatusCode < http.StatusMultipleChoices:
		return body, nil
	}
	problem := &Error{}
	_ = json.Unmarshal(body, problem) // a proxy's error page has only a status
	seconds, _ := strconv.Atoi(resp.Header.Get("Retry-After"))
	problem.Status, problem.retryAfter = resp.StatusCode, time.Duration(min(seconds, 60))*time.Second
	return nil, problem
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
