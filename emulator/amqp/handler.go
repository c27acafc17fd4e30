package amqp

import (
	"context"
	"log/slog"
	"net"
	"time"
)

// Handler implements a server's application logic. Each connection's reader calls its methods one at a time; the
// writer may also call Credit concurrently. The methods must not block. Start slow work in the background and
// respond later from any goroutine.
type Handler interface {
	// Open is called when the peer, described by c.Peer, opens the connection. Return an error to reject it.
	Open(c *Conn) *Error

	// Attach is called when the peer requests the link described by l.Peer. Call l.Accept or l.Refuse, now or later. If
	// the link closes first (l.Done), they send nothing and return ErrGone.
	Attach(l *Link)

	// Credit is called when the peer grants credit on an outgoing link or requests a drain, or when the write queue has
	// room after Send returned ErrNoCredit. Check l.Credit and l.Draining. When draining, send the available messages
	// immediately and then call l.Drained. A call from the writer may arrive after the link has closed.
	Credit(l *Link)

	// Transfer is called when a complete message arrives on an incoming link. Call d.Settle unless d.Settled is true.
	Transfer(d *Delivery)

	// Disposition is called when the peer reports the state of an unsettled outgoing delivery. If settled is true, the
	// delivery is finished. Otherwise call d.Settle, possibly with a different state. state is nil if the peer sent
	// none.
	Disposition(d *Delivery, state State, settled bool)

	// Detached is called when the peer detaches the link, its session or connection closes, or the peer responds to
	// Link.Detach. err is the peer's error, if any. It is called once for every link passed to Attach that was not
	// rejected. The link's unsettled deliveries are discarded without a call to Disposition.
	Detached(l *Link, err *Error)

	// Closed is called once for every connection passed to Open, after the connection has closed and Detached has been
	// called for its links. err is nil if the peer closed cleanly.
	Closed(c *Conn, err error)
}

// Options configures a server connection. Zero fields use their defaults.
type Options struct {
	ContainerID string // container-id of the server's open frame; default "amqp"
	Properties  Map    // properties of the server's open frame

	MaxFrameSize   uint32 // largest frame accepted; default 65,536
	ChannelMax     uint16 // highest channel number (maximum sessions minus one); default 4,999
	HandleMax      uint32 // highest link handle of a session; default 4,999
	IncomingWindow uint32 // transfer frames the peer may send before its window is renewed; default 5,000
	MaxDelivery    uint64 // largest incoming message, even on links without a limit; default 100 MiB
	MaxQueued      int    // bytes queued for writing before Send returns ErrNoCredit; default 1 MiB

	IdleTimeout  time.Duration // close after this much silence; half the value is advertised to the peer; default none
	WriteTimeout time.Duration // timeout for one write, after which the connection is dropped; default 1 minute
	CloseTimeout time.Duration // timeout for the close handshake; default 1 second
	OpenTimeout  time.Duration // timeout from connecting until the peer's open frame; default 1 minute

	// Mechanisms lists the SASL mechanisms offered. The default is MSSBCBS, PLAIN, ANONYMOUS and EXTERNAL.
	Mechanisms []Symbol
	// Authenticate validates the peer's chosen mechanism and initial response. It must not block. If nil, only
	// ANONYMOUS is accepted.
	Authenticate func(mechanism Symbol, response []byte) error

	Log *slog.Logger // protocol errors of peers, at debug and info level; discarded if nil
}

// Serve handles one connection, starting with SASL, until it closes. It returns nil if the peer closed cleanly. If
// ctx is cancelled, Serve tries for CloseTimeout to send amqp:connection:forced and returns the context's cause. It
// always closes nc.
func Serve(ctx context.Context, nc net.Conn, h Handler, o Options) error {
	return serve(ctx, nc, h, o.withDefaults())
}
