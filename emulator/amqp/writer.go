package amqp

import (
	"fmt"
	"slices"
	"time"
)

// keepBuffer is the capacity in bytes of the largest write buffer that is reused.
const keepBuffer = 256 << 10

// write is the writer goroutine. Each write to the network sends the whole write queue, so the frames queued during one
// write all go out in the next. The goroutine exits when a write fails, or when the reader has exited and the queue is
// empty.
func (c *Conn) write() {
	beat := time.NewTimer(0)
	defer beat.Stop()
	last := c.opened // time of the last write
	for {
		c.mu.Lock()
		if !c.busy {
			c.pump()
		}
		buf := c.take()
		finished := c.phase == finishing && len(buf) == 0
		heartbeat := c.heartbeat
		c.mu.Unlock()

		if finished {
			return
		}
		if len(buf) == 0 {
			// The reader goroutine also writes, and may have emptied the write queue. Notify the links that were
			// waiting for room in it.
			c.resume()
			if !c.idle(beat, last, heartbeat) {
				continue
			}
			if buf = c.heartbeatFrame(); len(buf) == 0 {
				continue
			}
		}
		if err := c.put(buf); err != nil {
			c.breakOff(fmt.Errorf("write: %w", err))
			return
		}
		last = time.Now()
		c.wrote(buf)
	}
}

// take empties the write queue and returns its contents, which the caller must write and pass to putBack. It
// returns nil while another write is in progress; the queue is checked again when that write ends. The caller holds mu.
func (c *Conn) take() []byte {
	if c.busy || len(c.out) == 0 {
		return nil
	}
	buf := c.out
	c.out, c.spare = c.spare[:0], nil
	c.busy, c.writing = true, len(buf)
	// Stop queueSettlement from adding deliveries to the last disposition frame, which has now left the write queue.
	c.settled.s = nil
	return buf
}

// putBack records that the buffer returned by c.take has been written, and keeps it for reuse. The caller holds mu.
func (c *Conn) putBack(buf []byte) {
	c.busy, c.writing = false, 0
	if cap(buf) <= keepBuffer {
		c.spare = buf[:0]
	}
}

// heartbeatFrame returns an empty frame, which the caller must write and pass to putBack. It returns nil if other
// frames are queued or being written, because they make the heartbeat unnecessary.
func (c *Conn) heartbeatFrame() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy || len(c.out) > 0 {
		return nil
	}
	c.out, _ = AppendFrame(c.out, Frame{}) // encoding an empty frame cannot fail
	return c.take()
}

// tryWriter is a connection with a non-blocking write. TryWrite may write only part of p, or nothing.
type tryWriter interface {
	TryWrite(p []byte) (n int, err error)
}

// writeNow makes a non-blocking write on the reader goroutine, which is cheaper than waking the writer for
// every response. It leaves any unwritten bytes to the writer, and returns false if it did not try to write.
// The caller holds mu, which writeNow releases during the write.
func (c *Conn) writeNow() bool {
	now, ok := c.nc.(tryWriter)
	if !ok || c.phase != running || len(c.waiting)+len(c.starved) > 0 {
		return false
	}
	buf := c.take()
	if len(buf) == 0 {
		return false
	}
	c.mu.Unlock()
	n, _ := now.TryWrite(buf) // on failure, the writer goroutine retries and reports the error
	c.mu.Lock()
	if n < len(buf) {
		// Put the unwritten bytes back, ahead of the frames that were queued during the write.
		c.out, buf = append(buf[:copy(buf, buf[n:])], c.out...), c.out
		c.settled.s = nil
	}
	c.putBack(buf)
	if len(c.out)+len(c.starved) > 0 {
		c.signal()
	}
	return true
}

// idle blocks until the writer is woken or a heartbeat is due. It reports whether a heartbeat is due.
func (c *Conn) idle(beat *time.Timer, last time.Time, heartbeat time.Duration) bool {
	if heartbeat == 0 {
		<-c.wake
		return false
	}
	beat.Reset(time.Until(last.Add(heartbeat)))
	select {
	case <-c.wake:
		return false
	case <-beat.C:
		return true
	}
}

func (c *Conn) put(buf []byte) error {
	c.mu.Lock()
	if c.phase != finishing { // serve sets a shorter deadline for the final flush
		_ = c.nc.SetWriteDeadline(time.Now().Add(c.o.WriteTimeout)) // on failure, Write returns the error
	}
	c.mu.Unlock()
	_, err := c.nc.Write(buf)
	return err
}

// wrote finishes a write by the writer goroutine, and wakes the reader and links that were waiting for room.
func (c *Conn) wrote(buf []byte) {
	c.mu.Lock()
	c.putBack(buf)
	c.mu.Unlock()
	c.freed()
	c.resume()
}

// resume calls Handler.Credit for each link that had no room to send, and now has room.
func (c *Conn) resume() {
	c.mu.Lock()
	var roomy []*Link
	c.starved = slices.DeleteFunc(c.starved, func(l *Link) bool {
		if l.phase == attached && !l.hasRoom() {
			return false
		}
		l.starved = false
		if l.phase == attached {
			roomy = append(roomy, l)
		}
		return true
	})
	c.mu.Unlock()
	for _, l := range roomy {
		c.h.Credit(l)
	}
}

// breakOff records a write error and closes the network connection. It lets the reader decide why the
// connection ended, because the peer's close frame may already be in the read buffer.
func (c *Conn) breakOff(err error) {
	c.mu.Lock()
	c.broken = err
	c.out, c.writing = nil, 0
	c.mu.Unlock()
	c.freed()
	c.sever()
}

// freed wakes the reader if it is blocked in awaitSpace.
func (c *Conn) freed() {
	select {
	case c.space <- struct{}{}:
	default:
	}
}

// pump moves the pending messages of all waiting sessions to the write queue, as far as their windows and
// MaxQueued allow.
func (c *Conn) pump() {
	c.waiting = slices.DeleteFunc(c.waiting, func(s *session) bool {
		s.pump()
		s.waiting = len(s.pending) > 0
		return !s.waiting
	})
}
