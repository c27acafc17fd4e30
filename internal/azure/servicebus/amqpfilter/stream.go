package amqpfilter

import (
	"bytes"
	"encoding/binary"
	"slices"

	av "oneeffect/internal/decode/amqpvalue"
)

// Performatives, and the positions of their fields, from section 2.7 of AMQP 1.0.
const (
	begin, attach, flow, transfer, disposition, detach, end, closeConnection = 0x11, 0x12, 0x13, 0x14, 0x15, 0x16, 0x17, 0x18

	fieldHandle, fieldFormat, fieldMore, fieldAborted              = 0, 3, 5, 9  // in a transfer frame; fieldHandle also in a detach
	fieldAttachHandle, fieldRole, fieldSource, fieldMaxMessageSize = 1, 2, 5, 10 // in an attach frame
	fieldError, fieldDetachError                                   = 0, 2        // fieldError in an end or close frame, fieldDetachError in a detach
)

const (
	headerSize = 8 // the size in bytes of a frame's header, and of the protocol header
	maxReused  = 1 << 20
)

// performativeFields are the leading fields of a performative. As an array, they need no allocation.
type performativeFields [fieldAborted + 1]av.Value

// stream filters one direction of a connection. It never removes a frame, and adds one only in writeSplit, because both
// peers count transfers for flow control.
type stream struct {
	rewrite func(format uint64, message []byte) []byte // returns nil to leave the message unchanged
	inbound bool
	mask    mask
	counts  *transferCounts                                              // shared by both directions
	observe func(channel uint16, kind uint64, fields performativeFields) // called for each performative; may be nil
	// releases is an optional callback for each performative. It returns true for an abandon that must be sent with the
	// AMQP outcome "released" instead, which does not raise the delivery count.
	releases func(channel uint16, kind uint64, fields performativeFields) bool

	started bool   // the protocol header has passed
	foreign bool   // the peer does not speak AMQP, which go-amqp will report
	partial []byte // the bytes of a frame that is still incomplete
	output  []byte
	held    map[uint16]*backlog // frames that wait for the rest of a message, by channel
}

// backlog holds the frames of a channel, in order, while a message on it is incomplete.
type backlog struct {
	frames     []*frame
	incomplete map[uint64][]*frame // the transfer frames of incomplete messages, by link handle
}

// frame is an AMQP frame. Its size field is recomputed when it is written.
type frame struct {
	head    []byte // the header and the performative
	payload []byte
	format  uint64 // the message format, in the first transfer of a message

	transferFields int // how many bytes at the end of head are the fields of a transfer; zero in another frame
}

func (f frame) size() int { return len(f.head) + len(f.payload) }

// filter consumes the next bytes of the AMQP stream, and returns the bytes that are ready to be passed on. The
// returned slice is valid until the next call.
func (s *stream) filter(input []byte) []byte {
	if len(s.partial) > 0 {
		s.partial = append(s.partial, input...)
		input = s.partial
	}
	s.output = s.output[:0]
	for len(input) >= headerSize && !s.foreign {
		size := uint64(binary.BigEndian.Uint32(input))
		if bytes.HasPrefix(input, []byte("AMQP")) {
			s.started, s.output, input = true, append(s.output, input[:headerSize]...), input[headerSize:]
			continue
		}
		if s.foreign = !s.started || size < headerSize; s.foreign || size > uint64(len(input)) {
			break
		}
		s.filterFrame(input[:size])
		input = input[size:]
	}
	if s.foreign {
		s.output, input = append(s.output, input...), nil
	}
	s.partial = append(s.partial[:0], input...)
	output := s.output
	if cap(output) > maxReused {
		s.output = nil
	}
	return output
}

func (s *stream) filterFrame(raw []byte) {
	channel := binary.BigEndian.Uint16(raw[6:])
	body := min(max(4*int(raw[4]), headerSize), len(raw))
	performative, payload := av.Cut(raw[body:])
	descriptor, list := performative.Parts()
	kind := descriptor.Unsigned()
	f := frame{head: raw[:len(raw)-len(payload)], payload: payload}

	var fields performativeFields
	list.Fields(fields[:])
	if s.observe != nil {
		s.observe(channel, kind, fields)
	}
	var changed av.Value
	if s.inbound {
		s.counts.received(channel, kind, fields)
		changed = s.mask.apply(channel, kind, list, fields[:])
	}
	switch {
	case s.releases != nil && s.releases(channel, kind, fields):
		changed = asReleased(list)
	case kind == transfer:
		f.transferFields = len(list)
	case kind == flow && !s.inbound:
		changed = s.counts.corrected(channel, list, fields)
	case kind == attach && s.inbound && fields[fieldRole].Unsigned() == 0: // a link on which the client receives
		changed = withoutSizeLimit(list)
	case kind == attach && s.inbound:
		changed = withoutBatchLimit(list)
	// A disposition that dead-letters a message can set properties. Their values may be stand-ins: strings with which
	// the filter replaced AMQP values in a received message. Send the broker the original values.
	case kind == disposition && !s.inbound && bytes.Contains(list, prefix):
		changed = restore(list, 0)
	}
	if changed != nil {
		f.head = slices.Concat(f.head[:len(f.head)-len(list)], changed)
	}
	f.format = fields[fieldFormat].Unsigned()
	aborted := kind == transfer && fields[fieldAborted].Unsigned() != 0
	more := kind == transfer && fields[fieldMore].Unsigned() != 0

	b := s.held[channel]
	// Usually no message on this channel is split over several frames. The frame is then passed on without an
	// allocation.
	if b == nil && !more {
		if kind == transfer && !aborted {
			if message := s.rewrite(f.format, f.payload); message != nil {
				f.payload = message
			}
		}
		s.writeSplit(f)
		return
	}
	if b == nil {
		if s.held == nil {
			s.held = make(map[uint16]*backlog)
		}
		b = &backlog{incomplete: make(map[uint64][]*frame)}
		s.held[channel] = b
	}
	kept := &frame{head: bytes.Clone(f.head), payload: bytes.Clone(f.payload), format: f.format, transferFields: f.transferFields}
	b.frames = append(b.frames, kept)
	switch handle := fields[fieldHandle].Unsigned(); {
	case kind == end:
		clear(b.incomplete)
	case kind == detach, aborted:
		delete(b.incomplete, handle)
	case more:
		b.incomplete[handle] = append(b.incomplete[handle], kept)
	case kind == transfer:
		s.rewriteAcross(append(b.incomplete[handle], kept))
		delete(b.incomplete, handle)
	}
	if len(b.incomplete) == 0 {
		for _, f := range b.frames {
			s.writeSplit(*f)
		}
		delete(s.held, channel)
	}
}

// rewriteAcross rewrites a message that is split over several transfer frames. If the message grows, the last frame
// gets the extra bytes. Only incoming messages grow.
func (s *stream) rewriteAcross(transfers []*frame) {
	payloads := make([][]byte, len(transfers))
	for i, f := range transfers {
		payloads[i] = f.payload
	}
	message := s.rewrite(transfers[0].format, slices.Concat(payloads...))
	if message == nil {
		return
	}
	for i, f := range transfers {
		n := len(message)
		if later := len(transfers) - 1 - i; later > 0 {
			n = min(len(f.payload), max(n-later, 0)) // leave a byte for each later frame, so that none is empty
		}
		f.payload, message = message[:n], message[n:]
	}
}

func (s *stream) write(f frame) {
	s.output = binary.BigEndian.AppendUint32(s.output, uint32(f.size()))
	s.output = append(append(s.output, f.head[4:]...), f.payload...)
}

// withoutSizeLimit removes max-message-size from the fields of an attach. go-amqp would otherwise reject a message
// that exceeds the limit only because the filter has replaced some of its values.
func withoutSizeLimit(fields av.Value) av.Value {
	return withField(fields, fieldMaxMessageSize, av.Value{av.Null})
}

// withField returns a performative's fields with the one at index replaced, or nil if it has no such field.
func withField(fields av.Value, index int, replacement av.Value) av.Value {
	changed, _ := fields.Rewrite(func(i int, _ av.Value, _ byte) av.Value {
		if i == index {
			return replacement
		}
		return nil
	})
	return changed
}

// withoutBatchLimit hides a Premium entity's batch size limit from the SDK, by misspelling the link property. The SDK
// then reports the size limit of one message (the link's max-message-size) as the capacity of a batch. Senders need
// that limit, and the SDK reveals it in no other way. The hidden batch limit can be lower, but senders keep their
// batches far below both limits.
func withoutBatchLimit(fields av.Value) av.Value {
	return bytes.Replace(fields, []byte("com.microsoft:max-message-batch-size"), []byte("com.microsoft:max-message-batch-Size"), 1)
}
