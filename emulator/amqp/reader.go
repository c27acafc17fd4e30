package amqp

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
)

// frameReader reads frames from the connection. A frame aliases the read buffer, so it is valid only until it is
// passed to frameReader.discard.
type frameReader struct {
	br  *bufio.Reader
	max uint32
}

type frame struct {
	size    int
	channel uint16
	payload []byte
}

func newFrameReader(c *Conn) *frameReader {
	more, _ := c.nc.(tryReader)
	return &frameReader{br: bufio.NewReaderSize(&armedReader{c: c, more: more}, int(c.o.MaxFrameSize)), max: c.o.MaxFrameSize}
}

// armedReader reads from the network. While it has input, responses collect in the write queue so that they can share
// one write (see Conn.nudge). Before each read that may block, it flushes them and sets the read deadline.
type armedReader struct {
	c      *Conn
	more   tryReader // nil if the connection has no non-blocking read
	putOff int       // bytes read since responses were last flushed
}

// tryReader is a connection with a non-blocking read. TryRead returns 0 if no data is available.
type tryReader interface {
	TryRead(p []byte) int
}

func (r *armedReader) Read(p []byte) (int, error) {
	if n := r.readOn(p); n > 0 {
		return n, nil
	}
	r.c.arm()
	n, err := r.c.nc.Read(p)
	r.putOff = n
	r.c.mu.Lock()
	r.c.reading = true
	r.c.mu.Unlock()
	return n, err
}

// readOn tries a non-blocking read if responses are waiting in the write queue. If more frames have arrived, their
// responses can then go out in the same write. That delays the waiting responses, so readOn returns 0 once MaxFrameSize
// bytes have been read since the last flush.
func (r *armedReader) readOn(p []byte) int {
	if r.more == nil || r.putOff >= int(r.c.o.MaxFrameSize) {
		return 0
	}
	r.c.mu.Lock()
	owed := r.c.owed && r.c.phase == running
	r.c.mu.Unlock()
	if !owed {
		return 0
	}
	n := r.more.TryRead(p)
	r.putOff += n
	return n
}

// arm prepares for a blocking read. It flushes the responses that are waiting in the write queue (see Conn.nudge). It
// also sets the read deadline, which depends on whether the connection is opening, open or closing.
func (c *Conn) arm() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reading = false
	if c.owed {
		c.owed = false
		if !c.writeNow() {
			c.signal()
		}
	}
	var deadline time.Time
	switch {
	case c.phase == handshaking:
		deadline = c.opened.Add(c.o.OpenTimeout)
	case c.phase == closing:
		deadline = c.closeBy
	case c.o.IdleTimeout > 0:
		deadline = time.Now().Add(c.o.IdleTimeout)
	}
	_ = c.nc.SetReadDeadline(deadline) // if this fails, the next read fails too and reports the error
}

func (r *frameReader) header() (h [8]byte, err error) {
	if _, err := io.ReadFull(r.br, h[:]); err != nil {
		return h, fmt.Errorf("read a protocol header: %w", err)
	}
	return h, nil
}

// next blocks until a complete frame is buffered. The caller must release the frame with r.discard.
func (r *frameReader) next(kind byte) (frame, error) {
	head, err := r.br.Peek(4)
	if err != nil {
		return frame{}, fmt.Errorf("read a frame: %w", eof(err, len(head)))
	}
	size := binary.BigEndian.Uint32(head)
	if size < frameHead {
		return frame{}, Errorf(ErrCondFramingError, "frame of %d bytes is shorter than its header of %d", size, frameHead)
	}
	if size > r.max {
		return frame{}, Errorf(ErrCondFramingError, "frame of %d bytes exceeds the limit of %d", size, r.max)
	}
	b, err := r.br.Peek(int(size))
	if err != nil {
		return frame{}, fmt.Errorf("read a frame: %w", eof(err, len(b)))
	}
	channel, payload, err := splitFrame(b, kind)
	if err != nil {
		return frame{}, Errorf(ErrCondFramingError, "%v", err)
	}
	return frame{size: int(size), channel: channel, payload: payload}, nil
}

func (r *frameReader) discard(f frame) {
	_, _ = r.br.Discard(f.size) // cannot fail: the frame is buffered
}

// eof converts io.EOF to io.ErrUnexpectedEOF if part of a frame has been read.
func eof(err error, have int) error {
	if errors.Is(err, io.EOF) && have > 0 {
		return io.ErrUnexpectedEOF
	}
	return err
}

// read is the reader loop. It handles frames until the connection ends, then returns whether Handler.Open was
// called and the error that stopped it.
func (c *Conn) read() (opened bool, err error) {
	r := newFrameReader(c)
	if err := c.handshake(r); err != nil {
		if errors.Is(err, errAuthentication) || errors.Is(err, ErrMalformed) {
			c.linger(r)
		}
		return false, err
	}
	var own bodies
	for {
		f, err := r.next(frameAMQP)
		if err != nil {
			if e, ok := errors.AsType[*Error](err); ok {
				c.shut(e, e)
				c.linger(r)
			} else if errors.Is(err, os.ErrDeadlineExceeded) && c.alone() {
				e := Errorf(ErrCondResourceLimitExceeded, "nothing was received for %v", c.o.IdleTimeout)
				c.shut(e, e)
			}
			return opened, err
		}
		done, err := c.frame(f, &own, &opened)
		r.discard(f)
		switch {
		case err != nil:
			e, ok := errors.AsType[*Error](err)
			if !ok {
				e = Errorf(ErrCondDecodeError, "%v", err)
			}
			c.log.Info("close a connection for a protocol error", "container", c.Peer.ContainerID, "error", e)
			c.shut(e, e)
		case done:
			return opened, nil
		}
		c.awaitSpace()
	}
}

// alone reports whether the connection is open and not closing. A read timeout then means that the peer was idle for
// too long, rather than that the handshake or the close timed out.
func (c *Conn) alone() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.phase == running
}

// linger discards input for up to CloseTimeout, so that a peer that is still writing can read our last frame.
// Closing a TCP socket with unread input resets the connection, which can destroy data already sent.
func (c *Conn) linger(r *frameReader) {
	c.mu.Lock()
	c.phase = max(c.phase, closing)
	c.closeBy = time.Now().Add(c.o.CloseTimeout)
	c.mu.Unlock()
	_, _ = io.Copy(io.Discard, r.br) // returns when the peer disconnects or the deadline passes
}

// awaitSpace blocks the reader while the write queue exceeds four times MaxQueued. This limits the responses
// queued for a peer that sends without reading.
func (c *Conn) awaitSpace() {
	for {
		c.mu.Lock()
		behind := len(c.out)+c.writing > 4*c.o.MaxQueued
		c.mu.Unlock()
		if !behind {
			return
		}
		select {
		case <-c.space:
		case <-c.ctx.Done():
			return
		}
	}
}

// frame handles one frame and reports whether it was the peer's close. If it returns an error, the caller
// closes the connection.
func (c *Conn) frame(f frame, own *bodies, opened *bool) (done bool, err error) {
	if len(f.payload) == 0 {
		return false, nil // a heartbeat
	}
	p, payload, err := own.decode(f.payload)
	if err != nil {
		return false, err
	}
	switch p := p.(type) {
	case *Open:
		if *opened {
			return false, Errorf(ErrCondNotAllowed, "a second open")
		}
		return false, c.onOpen(p, opened)
	case *Close:
		c.onClose(p)
		return true, nil
	}
	if !*opened {
		return false, Errorf(ErrCondNotAllowed, "%T before open", p)
	}
	return false, c.onSession(f.channel, p, payload)
}

func (c *Conn) onOpen(p *Open, opened *bool) error {
	c.Peer = *p
	maxFrame := p.MaxFrameSize.Or(c.o.MaxFrameSize)
	if maxFrame < minFrameSize {
		return Errorf(ErrCondInvalidField, "max-frame-size %d is less than %d", maxFrame, minFrameSize)
	}
	refusal := c.h.Open(c)
	*opened = true

	reply := Open{
		ContainerID:  c.o.ContainerID,
		MaxFrameSize: Some(c.o.MaxFrameSize),
		ChannelMax:   Some(c.o.ChannelMax),
		Properties:   c.o.Properties,
	}
	if c.o.IdleTimeout > 0 {
		// The specification recommends advertising half of the timeout that is enforced.
		reply.IdleTimeOut = Some(uint32(c.o.IdleTimeout.Milliseconds() / 2))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.maxFrame = int(min(maxFrame, c.o.MaxFrameSize))
	if err := c.queue(0, &reply); err != nil {
		return fmt.Errorf("respond to open: %w", err)
	}
	if ms := p.IdleTimeOut.Value; ms > 0 {
		c.heartbeat = max(time.Duration(ms)*time.Millisecond/2, time.Millisecond)
	}
	if c.ctx.Err() == nil {
		c.phase = running
	}
	if refusal != nil {
		return refusal
	}
	return nil
}

// onClose handles the peer's close frame, which either closes the connection or responds to our close. It calls
// Handler.Detached for every link before it responds (amqp/A6).
func (c *Conn) onClose(p *Close) {
	var cause error
	if p.Error != nil {
		cause = p.Error
	}
	c.mu.Lock()
	c.endLocked(cause)
	c.mu.Unlock()

	c.tellDetached()

	c.mu.Lock()
	defer c.mu.Unlock()
	_ = c.queue(0, &Close{}) // sends nothing if our close is already queued
	c.phase = max(c.phase, closing)
}

// tellDetached calls Handler.Detached for the remaining links of a closed connection. Only the reader calls it.
func (c *Conn) tellDetached() {
	for _, s := range c.sessions { // no lock needed: only the reader modifies the map
		s.tellDetached(nil)
	}
}
