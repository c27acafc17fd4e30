package amqpfilter

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	av "oneeffect/internal/decode/amqpvalue"
)

// reports is an Observer that records what is reported to it.
type reports []string

func (r *reports) Stranded(entity string, tag [16]byte) {
	*r = append(*r, fmt.Sprint(entity, " ", tag[0]))
}

func (r *reports) Closed(entity string, tags [][16]byte) {
	*r = append(*r, fmt.Sprint(entity, " closed with ", len(tags), " from ", tags[0][0]))
}

func (*reports) Releases(tag [16]byte) bool { return tag[0] == 1 }

func TestReleases_ReportsOnlyReleasesThatFail(t *testing.T) {
	const accepted, local, remote = 0x24, 1, 9
	number := func(n int) av.Value { return binary.BigEndian.AppendUint32([]byte{av.Uint}, uint32(n)) }
	described := func(code byte, fields ...av.Value) av.Value {
		return slices.Concat(av.Value{av.Described, av.SmallUlong, code}, listOf(fields...))
	}
	for name, test := range map[string]struct {
		filter av.Value
		closes []byte
		want   []string
	}{
		"detach":  {null, frameOf(remote, detach, nil, number(0)), []string{"tasks 1", "tasks 3", "tasks 4", "tasks closed with 1 from 5"}},
		"end":     {null, frameOf(remote, end, nil), []string{"tasks 1", "tasks 3", "tasks 4", "tasks closed with 1 from 5"}},
		"close":   {null, frameOf(0, closeConnection, nil), []string{"tasks 1", "tasks 3", "tasks 4", "tasks closed with 1 from 5"}},
		"session": {mapOf(str("com.microsoft:session-filter"), null), frameOf(remote, detach, nil, number(0)), nil},
	} {
		var got reports
		r := newReleases(&got)
		in, out := stream{rewrite: escapeTransfer, inbound: true, counts: newTransferCounts(), observe: r.received}, stream{rewrite: restoreTransfer, releases: r.sent}
		deliver := func(id int) {
			in.filter(frameOf(remote, transfer, ordinary(t), number(0), number(id), av.Variable(av.Binary8, append([]byte{byte(id)}, make([]byte, 15)...))))
		}
		settle := func(id int, outcome byte) {
			out.filter(frameOf(local, disposition, nil, av.Value{av.True}, number(id), null, null, described(outcome)))
		}
		respond := func(first int, last av.Value, outcome byte) {
			in.filter(frameOf(remote, disposition, nil, av.Value{av.False}, number(first), last, av.Value{av.True}, described(outcome)))
		}
		source := described(0x28, str("tasks"), null, null, null, null, null, null, test.filter)
		out.filter(slices.Concat(protocolHeader, frameOf(local, begin, nil), frameOf(local, attach, nil, str("link"), number(0), av.Value{av.True}, null, null, source)))
		in.filter(slices.Concat(protocolHeader, frameOf(remote, begin, nil, av.Value{av.Ushort, 0, local})))
		for id, outcome := range []byte{outcomeReleased, outcomeReleased, accepted, outcomeReleased, outcomeReleased} {
			deliver(id)
			settle(id, outcome)
		}
		respond(0, null, outcomeReleased)
		respond(1, null, outcomeRejected)
		respond(0, number(3), outcomeRejected)
		deliver(5)
		in.filter(test.closes)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: reported %q, want %q", name, got, test.want)
		}

		for id := range 2 * maxCredit {
			deliver(6 + id)
		}
		if n := len(r.local[local].tags); n > maxCredit {
			t.Errorf("%s: %d tags are kept", name, n)
		}
		out.filter(frameOf(local, end, nil))
		if in.filter(frameOf(remote, end, nil)); len(r.local)+len(r.remote) > 0 {
			t.Errorf("%s: a session is followed after its end", name)
		}
	}
}

// The filter rewrites an abandon as a release only if the Observer requests that (servicebus/S15).
func TestReleases_RewritesOnlyARequestedAbandon(t *testing.T) {
	const accepted = 0x24
	number := func(n byte) av.Value { return av.Value{av.SmallUint, n} }
	settlement := func(outcome av.Value) []byte {
		return frameOf(1, disposition, nil, av.Value{av.True}, number(7), null, av.Value{av.False}, outcome)
	}
	outcome := func(code byte, fields av.Value) av.Value {
		return slices.Concat(av.Value{av.Described, av.SmallUlong, code}, fields)
	}
	abandon, accept := outcome(outcomeModified, listOf(av.Value{av.False}, av.Value{av.False})), outcome(accepted, av.Value{av.List0})
	for name, test := range map[string]struct {
		tag        byte
		sent, want av.Value
	}{
		"requested":       {1, abandon, outcome(outcomeReleased, av.Value{av.List0})},
		"another message": {2, abandon, abandon},
		"another outcome": {1, accept, accept},
	} {
		var got reports
		r := newReleases(&got)
		in, out := stream{rewrite: escapeTransfer, inbound: true, counts: newTransferCounts(), observe: r.received}, stream{rewrite: restoreTransfer, releases: r.sent}
		out.filter(slices.Concat(protocolHeader, frameOf(1, begin, nil), frameOf(1, attach, nil, str("link"), number(0), av.Value{av.True}, null, null, outcome(0x28, listOf(str("tasks"))))))
		in.filter(slices.Concat(protocolHeader, frameOf(9, begin, nil, av.Value{av.Ushort, 0, 1})))
		in.filter(frameOf(9, transfer, ordinary(t), number(0), number(7), av.Variable(av.Binary8, append([]byte{test.tag}, make([]byte, 15)...))))
		if frame := out.filter(settlement(test.sent)); !slices.Equal(frame, settlement(test.want)) {
			t.Errorf("%s: sent %x, want %x", name, frame, settlement(test.want))
		}
		if in.filter(frameOf(9, detach, nil, number(0))); len(got) > 0 {
			t.Errorf("%s: reported %q, although the caller settles it by its token", name, got)
		}
	}
}
