package door

import (
	"errors"
	"fmt"
	"syscall"
)

// trial holds the state for non-blocking reads and writes on a socket without TLS. It is reused between calls
// to avoid allocations, and is not safe for concurrent use.
type trial struct {
	raw         syscall.RawConn // nil if the connection is not a plain socket
	read, write func(fd uintptr) bool

	// The argument and results of the current call:
	p   []byte
	n   int
	err error
}

func (c *conn) try() *trial {
	if c.trial != nil {
		return c.trial
	}
	t := &trial{}
	c.trial = t
	if socket, ok := c.Conn.(syscall.Conn); ok {
		t.raw, _ = socket.SyscallConn() // fails only if the socket is closed, which Read and Write report
	}
	// The callbacks always return true. Returning false would make syscall.RawConn block until the socket is
	// ready.
	t.read = func(fd uintptr) bool { t.n, _ = readSocket(fd, t.p); return true }
	t.write = func(fd uintptr) bool { t.n, t.err = writeSocket(fd, t.p); return true }
	return t
}

// do runs one read or write of p, and does not retain p. Its first argument is RawConn.Read or RawConn.Write, and f
// is the callback to pass to that method.
func (t *trial) do(how func(func(uintptr) bool) error, f func(uintptr) bool, p []byte) (int, error) {
	t.p, t.n, t.err = p, 0, nil
	err := how(f)
	t.p = nil
	return max(t.n, 0), errors.Join(err, t.err)
}

// TryWrite writes as much of p as the socket accepts without blocking. Over TLS it always writes nothing. Call
// it from the same goroutine as TryRead, and never during a Write.
func (c *conn) TryWrite(p []byte) (n int, err error) {
	t := c.try()
	if t.raw == nil {
		return 0, nil
	}
	if n, err = t.do(t.raw.Write, t.write, p); err != nil {
		err = fmt.Errorf("try to write: %w", err)
	}
	return n, err
}

// TryRead reads the bytes that are available without blocking. Over TLS it returns only those buffered by
// protocol detection. It leaves errors and EOF for Read to report. Never call it during a Read.
func (c *conn) TryRead(p []byte) (n int) {
	if len(c.first) > 0 {
		n, _ = c.Read(p) // returns buffered bytes without blocking
		return n
	}
	t := c.try()
	if t.raw == nil {
		return 0
	}
	n, _ = t.do(t.raw.Read, t.read, p) // the next Read reports any error
	return n
}
