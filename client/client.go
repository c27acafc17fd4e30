package client

import (
	"context"
	"net/http"
	"time"

	"oneeffect/internal/tasks/apiclient"
)

// Options configures a Client. All fields are optional.
type Options struct {
	Transport http.RoundTripper
	// Token returns the bearer token for a request. It requires HTTPS or a loopback address.
	Token func(context.Context) (string, error)
	// Header is sent with every request, for example to set User-Agent.
	Header http.Header
	// Timeout limits each try of a request. The default is three minutes. Set it above 30 seconds for [Client.Wait],
	// whose requests are long polls of that length. A bulk action may take two minutes.
	Timeout time.Duration
	// Retry replaces the default retry policy for all requests, including operator actions.
	// It is called after each try that fails with [ErrUnavailable].
	Retry func(tries int, err error) (wait time.Duration, retry bool)
}

// Response is the HTTP response from which a result was decoded. Body also has any JSON fields that this package's
// types do not declare.
type Response struct {
	Status int
	ETag   string
	Body   []byte
}

// Client calls the orchestrator's HTTP API. It is safe for concurrent use.
type Client struct{ conn *apiclient.Conn }

// New returns a client for the orchestrator at baseURL.
func New(baseURL string, o Options) (*Client, error) {
	conn, err := apiclient.New(baseURL, apiclient.Options(o))
	if err != nil {
		return nil, err
	}
	return &Client{conn}, nil
}

type request = apiclient.Request

func call[T any](ctx context.Context, c *Client, r request) (result T, err error) {
	_, err = c.do(ctx, r, &result)
	return result, err
}

func (c *Client) do(ctx context.Context, r request, result any) (Response, error) {
	resp, err := c.conn.Do(ctx, r, result)
	return Response(resp), err
}
