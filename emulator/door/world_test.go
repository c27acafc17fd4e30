package door_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/authority"
	"oneeffect/emulator/door"
)

// pipes is an in-memory listener, so that tests can run in a synctest bubble, which provides virtual time and
// detects leaked goroutines.
type pipes struct {
	waiting chan net.Conn
	closed  chan struct{}
	close   func()
	fails   chan error // errors for Accept to return before any connection
}

func newPipes() *pipes {
	closed := make(chan struct{})
	return &pipes{
		waiting: make(chan net.Conn), closed: closed, close: sync.OnceFunc(func() { close(closed) }),
		fails: make(chan error, 8),
	}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case err := <-p.fails:
		return nil, err
	default:
	}
	select {
	case c := <-p.waiting:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error   { p.close(); return nil }
func (p *pipes) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 5672} }

// dial returns the client's end of a new connection, blocking until the server accepts it.
func (p *pipes) dial() net.Conn {
	here, there := net.Pipe()
	select {
	case p.waiting <- there:
	case <-p.closed:
		_ = there.Close()
	}
	return here
}

// world is a running Door with helpers for connecting to it.
type world struct {
	t     *testing.T
	dial  func() net.Conn
	trust *tls.Config // client configuration that trusts the server
	shut  func()      // stops the server and waits for Serve to return
}

// served returns the Door used by the tests and a TLS configuration that trusts it. Its AMQP handler echoes its
// input. Its HTTP handler responds with a description of the request, including whether it used TLS.
func served(t *testing.T) (door.Door, *tls.Config) {
	t.Helper()
	certificates, err := authority.New(nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(certificates.PEM())
	mux := http.NewServeMux()
	mux.Handle("/socket", door.WebSocket(echo))
	mux.HandleFunc("/abort", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	mux.HandleFunc("/held", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		over := "plainly"
		if r.TLS != nil {
			over = "over TLS"
		}
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(w, r.Proto+" "+r.Method+" "+r.URL.Path+" "+string(body)+" "+over)
	})
	return door.Door{AMQP: echo, HTTP: mux, TLS: certificates.Server(), Log: slog.New(slog.DiscardHandler)},
		&tls.Config{RootCAs: trusted, ServerName: "localhost", NextProtos: []string{"h2", "http/1.1"}}
}

// echo writes back what it reads until the peer disconnects or ctx is cancelled.
func echo(ctx context.Context, c net.Conn) {
	defer c.Close()
	socket := c.(interface{ NetConn() net.Conn }).NetConn() // every connection from a Door has NetConn
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	_, _ = io.Copy(c, c)
}

// inBubble runs test against a running Door in a synctest bubble.
func inBubble(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		d, trust := served(t)
		w := start(t, d, newPipes())
		w.trust = trust
		test(t, w)
	})
}

// start serves d on l until the test ends or world.shut is called.
func start(t *testing.T, d door.Door, l *pipes) *world {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		d.Serve(ctx, l, func(err error) { t.Errorf("the listener broke: %v", err) })
	}()
	shut := func() {
		cancel()
		<-ended
	}
	t.Cleanup(shut)
	return &world{t: t, dial: l.dial, shut: shut}
}

// roads names the two ways to connect: without and with TLS.
var roads = []string{"plainly", "over TLS"}

// come connects to the server, "plainly" or "over TLS". The returned function closes the underlying connection
// directly, because sending the TLS close_notify alert could block on an unbuffered pipe.
func (w *world) come(road string) (c net.Conn, cut func()) {
	w.t.Helper()
	c = w.dial()
	cut = func() { _ = c.Close() }
	if road == "over TLS" {
		socket, layer := c, tls.Client(c, w.trust)
		cut = func() { _ = socket.Close() }
		if err := layer.Handshake(); err != nil {
			w.t.Fatal(err)
		}
		c = layer
	}
	w.t.Cleanup(cut)
	return c, cut
}

// client returns an HTTP client. The road argument selects whether it connects "plainly" or "over TLS".
func (w *world) client(road string) *http.Client {
	dial := func(context.Context, string, string) (net.Conn, error) {
		c, _ := w.come(road)
		return c, nil
	}
	transport := &http.Transport{DialContext: dial, DialTLSContext: dial}
	w.t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// send writes in the background, because a pipe is unbuffered and the server may never read the data.
func (w *world) send(c net.Conn, bytes string) {
	w.t.Helper()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = io.WriteString(c, bytes)
	}()
	w.t.Cleanup(func() { _ = c.SetDeadline(time.Now()); <-sent })
}

// read returns the next n bytes from c, or fails the test.
func (w *world) read(c net.Conn, n int) string {
	w.t.Helper()
	text := make([]byte, n)
	if _, err := io.ReadFull(c, text); err != nil {
		w.t.Fatalf("read %d bytes: %v", n, err)
	}
	return string(text)
}

// wantCut reads until the server closes the connection, and returns the data received.
func (w *world) wantCut(c net.Conn) string {
	w.t.Helper()
	var got bytes.Buffer
	_, err := io.Copy(&got, c)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		w.t.Fatalf("the connection did not end but: %v", err)
	}
	return got.String()
}
