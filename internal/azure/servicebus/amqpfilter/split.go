package amqpfilter

import (
	"encoding/binary"
	"slices"
	"sync"

	av "oneeffect/internal/decode/amqpvalue"
)

// maxFrameSize is the largest frame that go-amqp accepts. The SDK has no option for it.
const maxFrameSize = 65536

// writeSplit writes a frame. A transfer that its stand-ins have made too large for go-amqp becomes several transfers.
func (s *stream) writeSplit(f frame) {
	if s.inbound && f.size() > maxFrameSize && f.transferFields > 0 && len(f.head) < maxFrameSize/2 {
		part := frame{head: f.headWithMore()}
		for f.size() > maxFrameSize {
			n := min(maxFrameSize-len(part.head), len(f.payload)-1)
			part.payload, f.payload = f.payload[:n], f.payload[n:]
			s.write(part)
		}
	}
	s.write(f)
}

// headWithMore returns the head of a transfer, changed to announce another frame of the same message.
func (f frame) headWithMore() []byte {
	start := len(f.head) - f.transferFields
	var fields performativeFields
	av.Value(f.head[start:]).Fields(fields[:])
	fields[fieldMore] = av.Value{av.True}
	var items []byte
	for _, field := range fields {
		items = append(items, or(field, av.Value{av.Null})...)
	}
	return slices.Concat(f.head[:start], av.Compound(av.List8, len(fields), items))
}

// The positions of the transfer counters in a begin frame, and in a flow frame.
const fieldFirstOutgoingID, fieldNextIncomingID, fieldNextOutgoingID = 1, 0, 2

// transferCounts hides the frames that writeSplit adds from the broker. Both peers count a session's transfer frames for flow
// control, so go-amqp would otherwise confirm more of them than the broker has sent.
type transferCounts struct {
	mu sync.Mutex
	// local and remote hold the id of each session's next transfer from the broker, by our channel number and by the broker's.
	local, remote map[uint16]*uint32
}

func newTransferCounts() *transferCounts {
	return &transferCounts{local: map[uint16]*uint32{}, remote: map[uint16]*uint32{}}
}

// received follows a frame from the broker.
func (t *transferCounts) received(channel uint16, kind uint64, fields performativeFields) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch next := t.remote[channel]; {
	case kind == begin:
		next = new(uint32(fields[fieldFirstOutgoingID].Unsigned()))
		t.remote[channel], t.local[uint16(fields[fieldRemoteChannel].Unsigned())] = next, next
	case next == nil:
	case kind == flow:
		*next = uint32(fields[fieldNextOutgoingID].Unsigned())
	case kind == transfer:
		*next++
	}
}

// corrected returns the fields of an outgoing flow frame with the broker's own count, or nil unless they are ahead of that.
func (t *transferCounts) corrected(channel uint16, list av.Value, fields performativeFields) av.Value {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := t.local[channel]
	if next == nil || int32(uint32(fields[fieldNextIncomingID].Unsigned())-*next) <= 0 { // the ids wrap around
		return nil
	}
	return withField(list, fieldNextIncomingID, binary.BigEndian.AppendUint32(av.Value{av.Uint}, *next))
}
