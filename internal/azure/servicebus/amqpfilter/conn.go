// Package amqpfilter sits between go-amqp and the network, so that go-amqp can decode every message.
//
// On some legal AMQP values, go-amqp closes the link or panics, which also affects the other messages on that
// link. The filter replaces each such value on the way in with a stand-in: a string that contains the value's
// encoding. It restores the value on the way out. Other messages pass unchanged.
//
// The filter also hides two things from the SDK: three error conditions that make it loop, and a link's size limit for
// batches. On request, it turns an abandon into an AMQP release, which gives the message back without raising its
// delivery count. It also reports releases that fail. See package amqpvalue and docs/internals/adr/amqp-filter.md.
package amqpfilter

import "net"

// Wrap returns a connection that filters the AMQP frames of c. c must carry plain AMQP bytes, with TLS or WebSocket
// already decoded. Only one goroutine may read, and only one may write. observer may be nil.
func Wrap(c net.Conn, observer Observer) net.Conn {
	counts := newTransferCounts()
	filtered := &conn{Conn: c, in: stream{rewrite: escapeTransfer, inbound: true, counts: counts}, out: stream{rewrite: restoreTransfer, counts: counts}}
	if observer != nil {
		r := newReleases(observer)
		filtered.in.observe, filtered.out.releases = r.received, r.sent
	}
	return filtered
}

type conn struct {
	net.Conn
	in, out stream
	unread  []byte // filtered, and not yet returned by Read
	readErr error  // returned by Read after the last unread byte
}

// Read reads from the network at most once, and returns 0, nil if a message is still incomplete. go-amqp renews its
// idle deadline only between calls of Read, so waiting here for the whole message could exceed that deadline.
func (c *conn) Read(p []byte) (n int, err error) {
	if len(c.unread) == 0 {
		n, c.readErr = c.Conn.Read(p)
		c.unread = c.in.filter(p[:n])
	}
	n = copy(p, c.unread)
	if c.unread = c.unread[n:]; len(c.unread) > 0 {
		return n, nil
	}
	c.unread = nil
	return n, c.readErr
}

func (c *conn) Write(p []byte) (int, error) {
	if filtered := c.out.filter(p); len(filtered) > 0 {
		if _, err := c.Conn.Write(filtered); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}
