package door

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"
)

// protocol is the protocol detected from a connection's first bytes.
type protocol int

const (
	unknown protocol = iota
	speaksAMQP
	speaksTLS
	speaksHTTP
)

// openings lists the bytes that each protocol starts with. No entry is a prefix of another.
var openings = []struct {
	bytes  string
	spoken protocol
}{
	{"AMQP", speaksAMQP},
	{"\x16\x03", speaksTLS}, // a handshake record of SSL 3.0 or any TLS version
	{http.MethodGet + " ", speaksHTTP},
	{http.MethodHead + " ", speaksHTTP},
	{http.MethodPost + " ", speaksHTTP},
	{http.MethodPut + " ", speaksHTTP},
	{http.MethodPatch + " ", speaksHTTP},
	{http.MethodDelete + " ", speaksHTTP},
	{http.MethodConnect + " ", speaksHTTP},
	{http.MethodOptions + " ", speaksHTTP},
	{http.MethodTrace + " ", speaksHTTP},
	{"PRI ", speaksHTTP}, // the HTTP/2 connection preface; the server responds with HTTP/1.1
}

// longestOpening is the maximum number of bytes needed to detect a protocol.
const longestOpening = len("OPTIONS ")

// classify detects the protocol from a connection's first bytes, or reports that more bytes are needed to decide.
func classify(first []byte) (spoken protocol, more bool) {
	for _, o := range openings {
		switch {
		case strings.HasPrefix(string(first), o.bytes):
			return o.spoken, false
		case strings.HasPrefix(o.bytes, string(first)):
			more = true
		}
	}
	return unknown, more
}

// conn is a connection whose Read first returns the bytes that protocol detection consumed.
type conn struct {
	net.Conn          // the socket, or a TLS connection over it
	socket   net.Conn // the underlying socket
	first    []byte   // bytes that protocol detection consumed and Read has not returned yet
	closed   func()   // frees the connection's place in the Connections limit; idempotent
	trial    *trial   // created by the first TryRead or TryWrite
}

// sniff reads until it has enough bytes to detect the protocol.
func (c *conn) sniff() (protocol, error) {
	buffer := make([]byte, longestOpening)
	for {
		n, err := c.Conn.Read(buffer[len(c.first):])
		c.first = buffer[:len(c.first)+n]
		if spoken, more := classify(c.first); !more {
			return spoken, nil
		}
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return unknown, fmt.Errorf("read the first bytes, %d so far: %w", len(c.first), err)
		}
	}
}

func (c *conn) Read(p []byte) (int, error) {
	if len(c.first) > 0 {
		n := copy(p, c.first)
		c.first = c.first[n:]
		return n, nil
	}
	return c.Conn.Read(p)
}

func (c *conn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

// NetConn returns the underlying socket. Closing it drops the connection without a TLS close_notify alert.
func (c *conn) NetConn() net.Conn { return c.socket }

// CloseWrite half-closes the connection, so that the remaining input can still be read. Calling Close with unread input
// resets a TCP connection, and the peer may then lose the last data that was sent to it.
func (c *conn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

// secure is a conn over TLS. net/http uses its ConnectionState method to set Request.TLS.
type secure struct {
	*conn
	layer *tls.Conn
}

func (s *secure) ConnectionState() tls.ConnectionState { return s.layer.ConnectionState() }

const (
	farewellTime  = time.Second
	farewellBytes = 64 << 10
)

// refuse responds to an unknown or disabled protocol and closes the connection. The response is an HTTP 400
// with a plain-text body, which is readable whatever the client is.
func (d *Door) refuse(ctx context.Context, nc net.Conn) {
	defer nc.Close()
	first := make([]byte, longestOpening)
	n, _ := nc.Read(first) // does not block: it returns the bytes that protocol detection buffered
	spoken := "HTTP/1.1"
	if d.TLS != nil {
		spoken = "TLS and " + spoken
	}
	if d.AMQP != nil {
		spoken = "AMQP 1.0, " + spoken
	}
	text := fmt.Sprintf("Unknown protocol. This port accepts %s, but the connection started with % x.\n", spoken, first[:n])
	d.Log.LogAttrs(ctx, slog.LevelInfo, "connection rejected: unknown protocol",
		slog.String("peer", peer(nc)), slog.String("speaks", spoken), slog.String("got", fmt.Sprintf("% x", first[:n])))
	_ = nc.SetDeadline(time.Now().Add(farewellTime)) // so that a peer that neither reads nor disconnects cannot block this goroutine
	defer context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Now()) })()
	_, err := fmt.Fprintf(nc, "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s",
		len(text), text)
	if w, ok := nc.(interface{ CloseWrite() error }); ok && err == nil && w.CloseWrite() == nil {
		_, _ = io.CopyN(io.Discard, nc, farewellBytes) // drain input until the peer closes or the deadline passes
	}
}
