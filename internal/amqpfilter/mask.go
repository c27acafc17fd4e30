package servicebus

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"

	"oneeffect/internal/amqpvalue"
)

// After server-busy, timeout or operation-cancelled, the SDK reads from a closed link in a busy loop,
// on goroutines of its own. It reports that to no caller, so an idle sender would occupy a CPU until
// its next send. The SDK stops reading after a condition that it does not know.
//
// Recovery does not depend on this file. See docs/adr/amqp-filter.md.

// spinning has the start of each such condition, up to a letter that identifies it.
var spinning = [][]byte{[]byte("com.microsoft:server-b"), []byte("com.microsoft:t"), []byte("com.microsoft:operation-c")}

// The descriptors of AMQP frames.
const (
	frameAttach = 0x12
	frameDetach = 0x16
	frameEnd    = 0x17
	frameClose  = 0x18
)

const (
	frameHeader = 8               // bytes; also the size of a protocol header
	frameStart  = frameHeader + 3 // the header and the descriptor
	maskWithin  = 80              // that letter is within so many bytes of its frame

	list8Header, list32Header           = 3, 9    // bytes: the format code, size and count
	fieldHandle, fieldRole, fieldSource = 1, 2, 5 // of an attach
)

// maskingConn capitalises one letter of a spinning condition, as in com.microsoft:server-Busy, so the
// log still names the cause. It does so when a connection, a session or a receiving link
// is closed. A rejected attach and a rejected operation keep their conditions.
type maskingConn struct {
	net.Conn
	receivers map[uint16]uint64 // the handles of accepted receiving links, by channel; the SDK has one per session
	seen      []byte            // the start of the current frame
	left      int               // bytes of the current frame that are not examined
}

func maskConditions(c net.Conn) net.Conn {
	return &maskingConn{Conn: c, receivers: map[uint16]uint64{}}
}

func (c *maskingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	for i := 0; i < n; {
		if skip := min(c.left, n-i); skip > 0 {
			i, c.left = i+skip, c.left-skip
			continue
		}
		c.examine(&p[i])
		i++
	}
	return n, err
}

// examine takes the next byte of a frame, and may change it.
func (c *maskingConn) examine(b *byte) {
	if c.seen = append(c.seen, *b); len(c.seen) < frameHeader {
		return
	}
	size, done := int(binary.BigEndian.Uint32(c.seen)), false
	switch {
	case bytes.HasPrefix(c.seen, []byte("AMQP")):
		size = frameHeader
	case len(c.seen) >= frameStart && c.seen[frameStart-1] == frameAttach:
		if len(c.seen) < size {
			return
		}
		c.recordAttach()
	case len(c.seen) == frameStart:
		done = !c.closes(*b)
	case len(c.seen) > frameStart+list32Header && slices.ContainsFunc(spinning, func(start []byte) bool { return bytes.HasSuffix(c.seen, start) }):
		if done = true; c.closesReceiver() {
			*b -= 'a' - 'A'
		}
	}
	if done || len(c.seen) >= min(size, maskWithin) {
		c.left, c.seen = max(size-len(c.seen), 0), c.seen[:0]
	}
}

func (c *maskingConn) channel() uint16 { return binary.BigEndian.Uint16(c.seen[6:]) }

// recordAttach reads a whole attach frame. The broker rejects a receiving link by omitting its source.
func (c *maskingConn) recordAttach() {
	var fields [fieldSource + 1]amqpvalue.Value
	list, _ := amqpvalue.Cut(c.seen[frameStart:])
	list.Fields(fields[:])
	switch {
	case fields[fieldRole].Unsigned() != 0: // the broker receives
	case fields[fieldSource].Is(amqpvalue.Described):
		c.receivers[c.channel()] = fields[fieldHandle].Unsigned()
	default:
		delete(c.receivers, c.channel())
	}
}

// closes records a frame, and reports whether it closes anything.
func (c *maskingConn) closes(descriptor byte) bool {
	if descriptor == frameEnd {
		delete(c.receivers, c.channel())
	}
	return descriptor == frameDetach || descriptor == frameEnd || descriptor == frameClose
}

// closesReceiver reports whether a frame, seen up to its condition, can close a receiving link.
func (c *maskingConn) closesReceiver() bool {
	if c.seen[frameStart-1] != frameDetach {
		return true
	}
	header := list8Header
	if c.seen[frameStart] == amqpvalue.List32 {
		header = list32Header
	}
	handle, _ := amqpvalue.Cut(c.seen[frameStart+header:])
	receiver, accepted := c.receivers[c.channel()]
	return accepted && handle.Unsigned() == receiver
}
