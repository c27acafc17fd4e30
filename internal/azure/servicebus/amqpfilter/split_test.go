package amqpfilter

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"testing"

	av "oneeffect/internal/decode/amqpvalue"
)

func uintOf(n uint32) av.Value { return binary.BigEndian.AppendUint32(av.Value{av.Uint}, n) }

// A message that outgrows its frame arrives whole, in frames that go-amqp accepts. The broker does not learn of those.
func TestSplit_HidesTheAddedFramesFromTheBroker(t *testing.T) {
	const ours, theirs = 3, 1 // the channels
	message := positions["value"](listOf(slices.Repeat([]av.Value{decimal}, 3500)...))
	for _, first := range []uint32{0, math.MaxUint32 - 1} {
		c := Wrap(nil, nil).(*conn)
		c.out.filter(protocolHeader)
		c.in.filter(slices.Concat(protocolHeader, frameOf(theirs, begin, nil, av.Value{av.Ushort, 0, ours}, uintOf(first))))

		var got []byte
		frames := uint32(0)
		for rest := c.in.filter(frameOf(theirs, transfer, message, av.Value{av.Uint0}, uintOf(7))); len(rest) > 0; frames++ {
			size := binary.BigEndian.Uint32(rest)
			performative, payload := av.Cut(rest[headerSize:size])
			_, list := performative.Parts()
			var fields performativeFields
			list.Fields(fields[:])
			got, rest = append(got, payload...), rest[size:]
			if more := fields[fieldMore].Unsigned() != 0; size > maxFrameSize || more != (len(rest) > 0) || fields[fieldDeliveryID].Unsigned() != 7 {
				t.Errorf("frame %d has %d bytes and the fields %x", frames, size, list)
			}
		}
		if frames < 2 || !bytes.Equal(got, escapeMessage(message)) {
			t.Fatalf("%d frames have %d bytes, want several with %d", frames, len(got), len(escapeMessage(message)))
		}

		confirm := func(sent, want uint32) {
			t.Helper()
			if got := c.out.filter(frameOf(ours, flow, nil, uintOf(sent), uintOf(5000))); !bytes.Equal(got, frameOf(ours, flow, nil, uintOf(want), uintOf(5000))) {
				t.Errorf("a flow with the next id %d becomes %x, want the id %d", sent, got, want)
			}
		}
		confirm(first, first)
		confirm(first+frames, first+1)
		c.in.filter(frameOf(theirs, flow, nil, null, uintOf(5000), uintOf(first+9)))
		confirm(first+9, first+9)
	}
}
