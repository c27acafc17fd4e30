package amqp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"
)

// Conn is the handler's view of a connection.
type Conn struct {
	// Peer is the client's open frame, with its container-id, hostname and properties. Do not modify it.
	Peer Open
	// Data is for the handler's use. Set it in Handler.Open.
	Data any

	ctx    context.Context
	cancel context.CancelCauseFunc
	nc     net.Conn
	h      Handler
	o      Options
	log    *slog.Logger
	wake   chan struct{} // signals the writer goroutine that it has work; capacity 1
	space  chan struct{} // signals the reader goroutine that the write queue has shrunk; capacity 1
	opened time.Time     // when Serve was called

	// mu guards the fields below and the state of the connection's sessions, links and deliveries. It is never
	// held during I/O or a handler call.
	mu        sync.Mutex
	phase     phase
	cause     error               // why the connection ended; nil for a clean close
	broken    error               // the write error that stopped the writer
	closeBy   time.Time           // deadline for the peer's close frame, set when closing starts
	out       []byte              // the write queue: encoded frames that are not yet written
	spare     []byte              // becomes the write queue while the old queue is written; nil during that write
	busy      bool                // the writer or the reader is writing to the network
	writing   int                 // size in bytes of the write in progress
	reading   bool                // the reader is handling buffered frames, so Conn.nudge postpones waking the writer
	owed      bool                // Conn.nudge has postponed waking the writer, so queued frames still need a flush
	maxFrame  int                 // largest frame we may send
	heartbeat time.Duration       // longest we may go without sending a frame; 0 for no limit
	sessions  map[uint16]*session // by channel number, which is the same in both directions
	names     map[linkName]*Link  // open links, by name and role
	waiting   []*session          // sessions with deliveries blocked by the peer's window or a full queue
	starved   []*Link             // links that get a Handler.Credit call once the write queue has room
	flow      Flow                // reused by queueFlow to avoid an allocation per frame
	settled   settlement          // the most recently queued disposition
}

type phase int

const (
	handshaking phase = iota // our open frame is not yet queued
	running                  // open, and neither side has sent a close frame
	closing                  // our close frame is queued; only the peer's close is handled
	finishing                // the reader has exited; the writer flushes the queue and exits
)

type linkName struct {
	name string
	role Role
}

// Context returns a context that is cancelled when the connection closes. Its cause is the reason.
func (c *Conn) Context() context.Context { return c.ctx }

// Close sends a close frame with e, which may be nil, and closes the connection when the peer responds or
// CloseTimeout elapses. Frames that are already queued are still written.
func (c *Conn) Close(e *Error) {
	if e == nil {
		c.shut(nil, nil)
		return
	}
	c.shut(e, e)
}

// Cut drops the connection immediately without a close frame, like a network failure. Queued frames are lost.
func (c *Conn) Cut() { c.fail(errCut) }

var errCut = errors.New("the connection was cut")

// shut queues a close frame with e and records cause. During the handshake it drops the connection instead.
func (c *Conn) shut(e *Error, cause error) {
	c.mu.Lock()
	if c.phase == handshaking {
		c.mu.Unlock()
		c.fail(cause)
		return
	}
	defer c.mu.Unlock()
	if c.phase == running {
		if err := c.queue(0, &Close{Error: e}); err != nil {
			// Encoding failed because of a value in e.Info, so send only the condition and description.
			_ = c.queue(0, &Close{Error: Errorf(e.Condition, "%s", e.Description)})
		}
		c.phase = closing
		c.endLocked(cause)
		c.closeBy = time.Now().Add(c.o.CloseTimeout)
		_ = c.nc.SetReadDeadline(c.closeBy) // fails only if the connection is already closed
	}
}

// fail records cause and drops the connection without a close frame.
func (c *Conn) fail(cause error) {
	c.mu.Lock()
	c.endLocked(cause)
	c.mu.Unlock()
	c.sever()
}

// sever closes the network connection, which unblocks reads and writes. With TLS it closes the underlying
// socket, because tls.Conn.Close can block while it sends its close_notify alert.
func (c *Conn) sever() {
	nc := c.nc
	if t, ok := nc.(interface{ NetConn() net.Conn }); ok {
		nc = t.NetConn()
	}
	_ = nc.Close() // fails only if the connection is already closed
}

// endLocked records cause, cancels the connection's context and ends its sessions. Only the first call has an
// effect. The caller holds mu.
func (c *Conn) endLocked(cause error) {
	if c.ctx.Err() != nil {
		return
	}
	c.cause = cause
	if cause == nil {
		cause = ErrGone
	}
	c.cancel(cause)
	for _, s := range c.sessions {
		s.finish()
	}
	c.waiting, c.starved = nil, nil
}

// reason returns why the connection ended, or nil for a clean close.
func (c *Conn) reason() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cause
}

// alive reports whether frames can still be sent.
func (c *Conn) alive() bool { return c.phase == running && c.ctx.Err() == nil }

// queue appends a frame to the write queue. It returns ErrGone if a close frame is already queued. The caller
// holds mu.
func (c *Conn) queue(channel uint16, p Performative) error {
	if c.phase > running {
		return ErrGone
	}
	out, mark := beginFrame(c.out, frameAMQP, channel)
	out, err := p.appendTo(out)
	if err != nil {
		return fmt.Errorf("encode %T: %w", p, err)
	}
	if n := len(out) - mark; n > c.maxFrame {
		return fmt.Errorf("encode %T: %d bytes are more than the peer's max-frame-size of %d", p, n, c.maxFrame)
	}
	c.out = endFrame(out, mark)
	c.nudge()
	return nil
}

// gather is the queue size in bytes at which nudge stops batching responses and wakes the writer.
const gather = 16 << 10

// nudge wakes the goroutine that writes the queued frames. While the reader goroutine is handling frames that have
// already arrived, nudge postpones this so that the responses to them share one write. The caller holds mu.
func (c *Conn) nudge() {
	if c.reading && len(c.out) < gather {
		c.owed = true
		return
	}
	c.signal()
}

func (c *Conn) signal() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// full reports whether the write queue has reached Options.MaxQueued.
func (c *Conn) full() bool { return len(c.out)+c.writing >= c.o.MaxQueued }
