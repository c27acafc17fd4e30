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
	"sync"
	"syscall"
	"time"
)

// Connections is the maximum number of open connections per listener.
const Connections = 1024

// defaultPatience is the timeout for protocol detection if Door.Patience is zero.
const defaultPatience = 10 * time.Second

// Door contains the protocol handlers for one listener. Do not modify its fields while it is serving.
type Door struct {
	// HTTP handles HTTP and HTTPS requests.
	HTTP http.Handler
	// AMQP serves a connection until the client disconnects or the context is cancelled, and must then close it. If
	// nil, AMQP is disabled.
	AMQP func(context.Context, net.Conn)
	// TLS provides the server certificate. If nil, TLS is disabled.
	TLS *tls.Config
	// Patience is the timeout for protocol detection. Zero means ten seconds.
	Patience time.Duration
	Log      *slog.Logger
}

// Serve accepts connections on l until ctx is cancelled, then closes l and waits for its goroutines. If the
// listener fails, Serve immediately passes the error to the callback, which must cancel ctx so that Serve can return.
func (d *Door) Serve(ctx context.Context, l net.Listener, broke func(error)) {
	var work sync.WaitGroup
	defer work.Wait()
	defer l.Close()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })() // unblocks Accept
	requests := newHandover(l.Addr())
	work.Go(func() { d.serveHTTP(ctx, requests, &work) })
	slots := make(chan struct{}, Connections)
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		socket, err := accept(ctx, l)
		switch {
		case ctx.Err() != nil:
			if err == nil {
				_ = socket.Close() // accepted during shutdown
			}
			return
		case err != nil:
			broke(err)
			return
		}
		c := &conn{Conn: socket, socket: socket, closed: sync.OnceFunc(func() { <-slots })}
		work.Go(func() { d.meet(ctx, c, requests) })
	}
}

// accept returns the next connection. It retries with backoff after a temporary error, such as running out of
// file descriptors.
func accept(ctx context.Context, l net.Listener) (net.Conn, error) {
	for pause := 5 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		c, err := l.Accept()
		if !passes(err) {
			return c, err
		}
		wait := time.NewTimer(pause)
		select {
		case <-wait.C:
		case <-ctx.Done():
			wait.Stop()
			return nil, context.Cause(ctx)
		}
	}
}

func passes(err error) bool {
	for _, e := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// meet detects the protocol of a new connection and passes the connection to that protocol's handler.
func (d *Door) meet(ctx context.Context, c *conn, requests *handover) {
	patience := d.Patience
	if patience == 0 {
		patience = defaultPatience
	}
	// Ignore the error: if the deadline cannot be set, the read in greet fails too.
	_ = c.SetDeadline(time.Now().Add(patience))
	stop := context.AfterFunc(ctx, func() { _ = c.socket.Close() })
	nc, spoken, err := d.greet(ctx, c)
	if !stop() || err != nil {
		_ = nc.Close()
		if err != nil && ctx.Err() == nil {
			level := slog.LevelInfo
			if errors.Is(err, io.ErrUnexpectedEOF) { // for example, a probe that only checks that the port is open
				level = slog.LevelDebug
			}
			d.Log.LogAttrs(ctx, level, "connection failed during protocol detection", slog.String("peer", peer(c)), slog.Any("err", err))
		}
		return
	}
	_ = nc.SetDeadline(time.Time{})
	switch {
	case spoken == speaksAMQP && d.AMQP != nil:
		d.AMQP(ctx, nc)
	case spoken == speaksHTTP:
		requests.give(nc)
	default:
		d.refuse(ctx, nc)
	}
}

// greet detects the connection's protocol. For TLS, it completes the handshake and detects the protocol inside.
// The caller must close the returned connection, even after an error.
func (d *Door) greet(ctx context.Context, c *conn) (net.Conn, protocol, error) {
	spoken, err := c.sniff()
	if err != nil || spoken != speaksTLS || d.TLS == nil {
		return c, spoken, err
	}
	layer := tls.Server(c, d.TLS)
	if err := layer.HandshakeContext(ctx); err != nil {
		return c, unknown, fmt.Errorf("TLS handshake: %w", err)
	}
	inner := &secure{conn: &conn{Conn: layer, socket: c.socket, closed: c.closed}, layer: layer}
	spoken, err = inner.sniff()
	return inner, spoken, err
}

func peer(c net.Conn) string { return c.RemoteAddr().String() }
