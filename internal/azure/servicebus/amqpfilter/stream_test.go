package amqpfilter

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"testing/iotest"

	av "oneeffect/internal/decode/amqpvalue"
)

var protocolHeader = []byte("AMQP\x00\x01\x00\x00")

func frameOf(channel, kind byte, payload []byte, fields ...av.Value) []byte {
	body := slices.Concat(av.Value{av.Described, av.SmallUlong, kind}, listOf(fields...), payload)
	return append(append(binary.BigEndian.AppendUint32(nil, uint32(headerSize+len(body))), 2, 0, 0, channel), body...)
}

func transferOf(channel, handle byte, more bool, payload []byte) []byte {
	flag := av.Value{av.False}
	if more {
		flag = av.Value{av.True}
	}
	return frameOf(channel, transfer, payload, av.Value{av.SmallUint, handle}, null, null, null, null, flag)
}

func TestStream_KeepsTheFramesOfEachChannelInOrder(t *testing.T) {
	message := positions["value"](decimal)
	escaped := escapeMessage(message)
	credit, other := frameOf(1, flow, nil), transferOf(2, 0, false, ordinary(t))
	start := transferOf(1, 0, true, message[:5])
	abort := frameOf(1, transfer, message[5:], av.Value{av.Uint0}, null, null, null, null, null, null, null, null, av.Value{av.True})
	whole, wholeEscaped := transferOf(1, 0, false, message), transferOf(1, 0, false, escaped)
	attachWith := func(role byte, limit av.Value) []byte {
		return frameOf(1, attach, nil, str("link"), av.Value{av.Uint0}, av.Value{role}, null, null, null, null, null, null, null, limit)
	}
	limit := unhex("80 0000000000040000")
	for name, c := range map[string]struct{ in, want [][]byte }{
		"one frame": {[][]byte{whole}, [][]byte{wholeEscaped}},
		"two frames": {
			[][]byte{start, credit, other, transferOf(1, 0, false, message[5:])},
			[][]byte{other, transferOf(1, 0, true, escaped[:5]), credit, transferOf(1, 0, false, escaped[5:])},
		},
		"two links": {
			[][]byte{start, transferOf(1, 1, false, message), transferOf(1, 0, false, message[5:])},
			[][]byte{transferOf(1, 0, true, escaped[:5]), transferOf(1, 1, false, escaped), transferOf(1, 0, false, escaped[5:])},
		},
		"aborted":    {[][]byte{start, abort, whole}, [][]byte{start, abort, wholeEscaped}},
		"detached":   {[][]byte{start, frameOf(1, detach, nil, av.Value{av.Uint0}), whole}, [][]byte{start, frameOf(1, detach, nil, av.Value{av.Uint0}), wholeEscaped}},
		"ended":      {[][]byte{start, frameOf(1, end, nil), whole}, [][]byte{start, frameOf(1, end, nil), wholeEscaped}},
		"keep-alive": {[][]byte{unhex("00000008 02000000")}, [][]byte{unhex("00000008 02000000")}},
		"size limit": {[][]byte{attachWith(av.False, limit), attachWith(av.True, limit)}, [][]byte{attachWith(av.False, null), attachWith(av.True, limit)}},
	} {
		in, want := slices.Concat(protocolHeader, slices.Concat(c.in...)), slices.Concat(protocolHeader, slices.Concat(c.want...))
		for _, r := range []io.Reader{iotest.DataErrReader(bytes.NewReader(in)), iotest.OneByteReader(bytes.NewReader(in))} {
			if got, err := io.ReadAll(Wrap(readerConn{r: r}, nil)); err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: got %x, %v\nwant %x", name, got, err, want)
			}
		}
	}
}

type readerConn struct {
	net.Conn
	r io.Reader
}

func (c readerConn) Read(p []byte) (int, error) { return c.r.Read(p) }

func TestStream_PassesAnotherProtocolAtOnce(t *testing.T) {
	s, response := stream{rewrite: escapeTransfer}, "HTTP/1.1 400 Bad Request\r\n"
	if got := s.filter([]byte(response)); string(got) != response {
		t.Errorf("got %q, want %q", got, response)
	}
}

func TestStream_PassesAnOrdinaryMessageWithoutAllocating(t *testing.T) {
	in := slices.Concat(protocolHeader, transferOf(1, 0, false, ordinary(t)))
	for _, s := range []*stream{{rewrite: escapeTransfer, inbound: true, counts: newTransferCounts()}, {rewrite: restoreTransfer}} {
		var out []byte
		if n := testing.AllocsPerRun(10, func() { out = s.filter(in) }); n > 0 || !bytes.Equal(out, in) {
			t.Errorf("%v allocations; got %x, want %x", n, out, in)
		}
	}
}

func BenchmarkStream(b *testing.B) {
	in := slices.Concat(protocolHeader, transferOf(1, 0, false, ordinary(b)))
	for name, s := range map[string]*stream{"in": {rewrite: escapeTransfer, inbound: true, counts: newTransferCounts()}, "out": {rewrite: restoreTransfer}} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				s.filter(in)
			}
		})
	}
}

// FuzzStream checks that the output does not depend on how the network divides the input.
func FuzzStream(f *testing.F) {
	enclosing := func(property string, v av.Value) []byte {
		enclosed := av.Variable(av.Binary8, positions["value"](v))
		return slices.Concat(sectionOf(applicationProperties, mapOf(str(property), null)),
			sectionOf(value, mapOf(str("messages"), listOf(mapOf(str("message"), enclosed)))))
	}
	for _, message := range [][]byte{enclosing("statusCode", decimal), enclosing("operation", standIn(decimal))} {
		f.Add(slices.Concat(transferOf(1, 0, true, message[:5]), transferOf(1, 0, false, message[5:])), uint8(7))
	}
	f.Add(frameOf(1, end, nil, slices.Concat(unhex("00 531d"), listOf(str("com.microsoft:timeout")))), uint8(3))
	f.Fuzz(func(t *testing.T, frames []byte, chunk uint8) {
		in := slices.Concat(protocolHeader, frames)
		r := newReleases(new(reports))
		r.local[1] = &receiver{entity: "tasks", tags: map[uint32][16]byte{}, released: map[uint32][16]byte{0: {}}}
		r.remote[1] = r.local[1]
		for _, whole := range []stream{{rewrite: escapeTransfer, inbound: true, counts: newTransferCounts(), observe: r.received}, {rewrite: restoreTransfer, releases: r.sent, counts: newTransferCounts()}} {
			divided := whole
			var got []byte
			for part := range slices.Chunk(in, int(chunk)+1) {
				got = append(got, divided.filter(part)...)
			}
			if want := whole.filter(in); !bytes.Equal(got, want) {
				t.Errorf("in parts of %d: got %x, want %x", int(chunk)+1, got, want)
			}
		}
	})
}
