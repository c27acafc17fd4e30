package orchestratorsvc_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/ui/auth"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture/apitest"
)

// pipeListener accepts in-memory connections, so that a client can be slow in virtual time.
type pipeListener struct {
	dialled chan net.Conn
	closed  chan struct{}
}

func (p *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.dialled:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipeListener) Close() error {
	select {
	case <-p.closed:
	default:
		close(p.closed)
	}
	return nil
}

func (p *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8080} }

func (p *pipeListener) dial() net.Conn {
	client, server := net.Pipe()
	p.dialled <- server
	return client
}

// serve runs the API behind the authentication middleware and the process's HTTP server,
// with its real timeouts.
func serve(t *testing.T, test func(t *testing.T, p *pipeListener)) {
	t.Helper()
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		p := &pipeListener{dialled: make(chan net.Conn), closed: make(chan struct{})}
		middleware, err := auth.New(auth.Options{Address: p.Addr(), Log: env.Log, Transport: http.DefaultTransport})
		env.Fixture.Must(err)
		ctx, stop := context.WithCancel(t.Context())
		exited := make(chan error, 1)
		go func() { exited <- process.Serve(ctx, p, middleware.Handler(env.Handler()), 10*time.Second) }()
		test(t, p)
		stop()
		start := time.Now()
		err = <-exited
		if took := time.Since(start); took > 10*time.Second {
			t.Errorf("shutdown took %v, want at most the grace of 10s (%v)", took, err)
		}
		time.Sleep(time.Second) // net/http lingers on a connection whose request it has not read to the end
	})
}

// postHeader returns a submit request without its body.
func postHeader(length int, header ...string) string {
	return fmt.Sprintf("POST /v1/executions HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n%s\r\n", length, strings.Join(header, ""))
}

func TestHTTP_DisconnectsSlowClient(t *testing.T) {
	const body = `{"type":"t"}`
	for name, test := range map[string]struct {
		sends string
		drips string // sent afterwards, one byte per second
		after time.Duration
		want  string // a prefix of the response
	}{
		"nothing is sent":       {"", "", 5 * time.Second, ""},
		"the header stops":      {"GET /v1/executions HTTP/1.1\r\nHost: local", "", 5 * time.Second, ""},
		"the header drips":      {"GET /v1/executions HTTP/1.1\r\n", "X-Slow: " + strings.Repeat("z", 100), 5 * time.Second, "HTTP/1.1 400 "},
		"the body stops":        {postHeader(len(body)) + body[:5], "", 30 * time.Second, "HTTP/1.1 408 "},
		"the body drips":        {postHeader(100), strings.Repeat(" ", 100), 30 * time.Second, "HTTP/1.1 408 "},
		"idle after a response": {"GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n", "", 2 * time.Minute, "HTTP/1.1 204 "},
	} {
		t.Run(name, func(t *testing.T) {
			serve(t, func(t *testing.T, p *pipeListener) {
				start := time.Now()
				c := p.dial()
				var sending sync.WaitGroup
				defer sending.Wait()
				defer c.Close() // stops the sender
				sending.Go(func() {
					if _, err := io.WriteString(c, test.sends); err != nil {
						return
					}
					for _, b := range []byte(test.drips) {
						time.Sleep(time.Second)
						if _, err := c.Write([]byte{b}); err != nil {
							return
						}
					}
				})
				response, _ := io.ReadAll(c) // until the server closes the connection
				if took := time.Since(start); took < test.after || took > test.after+time.Second {
					t.Errorf("disconnected after %v, want %v", took, test.after)
				}
				if !strings.HasPrefix(string(response), test.want) || test.want == "" && len(response) > 0 {
					t.Errorf("response %q, want %q", response, test.want)
				}
			})
		})
	}
}

func TestHTTP_DisconnectsClientThatDoesNotRead(t *testing.T) {
	serve(t, func(t *testing.T, p *pipeListener) {
		c := p.dial()
		defer c.Close()
		start := time.Now()
		if _, err := io.WriteString(c, "GET /openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(61 * time.Second)
		synctest.Wait()
		text, err := io.ReadAll(c) // the server has closed the connection
		if err != nil || len(text) > 8<<10 {
			t.Errorf("%d bytes arrived after %v, %v: want a truncated response", len(text), time.Since(start), err)
		}
	})
}

// The assertion is in the helper serve, which checks how long the shutdown takes.
func TestHTTP_SlowClientDoesNotBlockShutdown(t *testing.T) {
	serve(t, func(t *testing.T, p *pipeListener) {
		c := p.dial()
		t.Cleanup(func() { _ = c.Close() })
		if _, err := io.WriteString(c, postHeader(100)+"{"); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	})
}

// Each request must get an error response that names the fault, and must create no execution.
func TestHTTP_RejectsMalformedRequests(t *testing.T) {
	const body = `{"executionId":"bad","type":"t"}`
	huge := strings.Repeat("x", 24<<10)
	get := func(path string) string { return "GET " + path + " HTTP/1.1\r\nHost: localhost\r\n\r\n" }
	as := func(method string) string {
		return method + " /v1/executions HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n"
	}
	typed := func(header string) string {
		return fmt.Sprintf("POST /v1/executions HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n%s\r\n\r\n%s", len(body), header, body)
	}
	for _, test := range []struct {
		name    string
		request string
		status  int
		problem string // the expected problem in the response; empty if net/http itself rejects the request
	}{
		{"a huge header", "GET /livez HTTP/1.1\r\nHost: localhost\r\nX-Huge: " + huge + "\r\n\r\n", 431, ""},
		{"a huge path", get("/v1/executions/" + huge), 431, ""},
		{"many headers", "GET /livez HTTP/1.1\r\nHost: localhost\r\n" + strings.Repeat("X-Many: y\r\n", 3000) + "\r\n", 431, ""},
		{"no protocol", "hello\r\n\r\n", 400, ""},
		{"no host", "GET /livez HTTP/1.1\r\n\r\n", 400, ""},
		{"a malformed header", "GET /livez HTTP/1.1\r\nHost: localhost\r\nbad header\r\n\r\n", 400, ""},
		{"two lengths", "POST /v1/executions HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\nContent-Length: 6\r\n\r\n", 400, ""},
		{"an unknown transfer coding", "POST /v1/executions HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: gzip\r\n\r\n", 501, ""},
		{"a malformed chunk", "POST /v1/executions HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n", 400, "invalid-request"},
		{"another host", "GET /v1/executions/82f3 HTTP/1.1\r\nHost: evil.example\r\n\r\n", 421, "misdirected"},

		{"a slash in an id", get("/v1/executions/a%2Fb"), 404, "no-such-resource"},
		{"path traversal", get("/v1/executions/..%2F..%2Fopenapi.json"), 404, "no-such-resource"},
		{"dots", get("/v1/executions/../../openapi.json"), 404, "no-such-resource"},
		{"escaped dots", get("/v1/%2e%2e/openapi.json"), 404, "no-such-resource"},
		{"two slashes", get("//v1//executions"), 404, "no-such-resource"},
		{"a NUL", get("/v1/executions/82f3%00"), 404, "no-such-resource"},
		{"a line break", get("/v1/executions/82f3%0d%0aX-Injected:%20y"), 404, "no-such-resource"},
		{"no UTF-8", get("/v1/executions/%ff%fe"), 404, "no-such-resource"},
		{"double escaping", get("/v1/executions/%252e"), 404, "no-such-resource"},
		{"an invalid escape", get("/v1/executions/%zz"), 400, ""},

		{"PUT", as("PUT"), 405, "no-such-method"},
		{"DELETE", as("DELETE"), 405, "no-such-method"},
		{"PATCH", as("PATCH"), 405, "no-such-method"},
		{"TRACE", as("TRACE"), 405, "no-such-method"},
		{"OPTIONS", as("OPTIONS"), 405, "no-such-method"},
		{"an unknown method", as("BREW"), 405, "no-such-method"},
		{"a form", typed("Content-Type: application/x-www-form-urlencoded"), 415, "not-json"},
		{"plain text", typed("Content-Type: text/plain"), 415, "not-json"},
		{"an unsupported charset", typed("Content-Type: application/json; charset=shift_jis"), 415, "not-json"},
		{"a malformed content type", typed("Content-Type: ///"), 415, "not-json"},
		{"compressed", typed("Content-Encoding: gzip"), 415, "not-json"},
		{"accepts only XML", typed("Accept: application/xml"), 406, "not-acceptable"},
		{"cross-origin", typed("Origin: http://evil.example"), 403, "cross-origin"},
	} {
		t.Run(test.name, func(t *testing.T) {
			serve(t, func(t *testing.T, p *pipeListener) {
				response, text := exchange(t, p, test.request)
				if response.StatusCode != test.status || test.problem != "" && !strings.Contains(text, `"urn:oneeffect:problem:`+test.problem+`"`) {
					t.Errorf("%d %s, want %d %s", response.StatusCode, text, test.status, test.problem)
				}
				if test.status == http.StatusMethodNotAllowed && response.Header.Get("Allow") != "GET, HEAD, POST" {
					t.Errorf("Allow is %q", response.Header.Get("Allow"))
				}
				if response.Header.Get("X-Injected") != "" || strings.Contains(text, "\r\nX-Injected") {
					t.Errorf("a header was injected: %v", response.Header)
				}
				if lookup, _ := exchange(t, p, get("/v1/executions/bad")); lookup.StatusCode != http.StatusNotFound {
					t.Errorf("an execution was created: %d", lookup.StatusCode)
				}
			})
		})
	}
}

func TestHTTP_AcceptsEquivalentEncodings(t *testing.T) {
	serve(t, func(t *testing.T, p *pipeListener) {
		const body = `{"executionId":"82f3","type":"t"}`
		chunked := fmt.Sprintf("POST /v1/executions HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", len(body), body)
		if response, text := exchange(t, p, chunked); response.StatusCode != http.StatusCreated {
			t.Errorf("%d %s", response.StatusCode, text)
		}
		if response, text := exchange(t, p, "GET /v1/executions/%38%32f3 HTTP/1.1\r\nHost: LOCALHOST:8080\r\n\r\n"); response.StatusCode != http.StatusOK || !strings.Contains(text, `"82f3"`) {
			t.Errorf("%d %s", response.StatusCode, text)
		}
	})
}

// exchange sends a request on a new connection and reads the whole response.
func exchange(t *testing.T, p *pipeListener, request string) (*http.Response, string) {
	t.Helper()
	c := p.dial()
	var sending sync.WaitGroup
	defer sending.Wait()
	defer c.Close()                                          // stops the sender
	sending.Go(func() { _, _ = io.WriteString(c, request) }) // the response may arrive before the request is sent in full
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response, string(text)
}
