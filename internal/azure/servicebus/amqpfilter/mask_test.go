package amqpfilter

import (
	"bytes"
	"io"
	"slices"
	"testing"
	"testing/iotest"

	av "oneeffect/internal/decode/amqpvalue"
)

func TestMask_ChangesOnlyTheConditionOfWhatHasClosed(t *testing.T) {
	const busy, timeout, cancelled = "com.microsoft:server-busy", "com.microsoft:timeout", "com.microsoft:operation-cancelled"
	sends, receives, source := av.Value{av.False}, av.Value{av.True}, unhex("00 5328 45")
	// failure builds an AMQP error. Its description is always the text of busy, to check that the mask changes only the
	// condition field.
	failure := func(condition string) av.Value {
		return slices.Concat(unhex("00 531d"), listOf(av.Variable(av.Symbol8, []byte(condition)), str(busy)))
	}
	attachOf := func(channel, handle byte, role, source av.Value) []byte {
		return frameOf(channel, attach, nil, str("link"), av.Value{av.SmallUint, handle}, role, null, null, source)
	}
	detachOf := func(channel, handle byte, condition string) []byte {
		return frameOf(channel, detach, nil, av.Value{av.SmallUint, handle}, av.Value{av.True}, failure(condition))
	}
	in, want := slices.Clone(protocolHeader), slices.Clone(protocolHeader)
	for _, f := range [][2][]byte{
		{frameOf(1, attach, nil)},
		{attachOf(1, 7, sends, null)},
		{detachOf(1, 7, timeout)},
		{attachOf(1, 7, sends, source)},
		{attachOf(1, 0, receives, source)},
		{transferOf(1, 7, false, positions["value"](str(busy)))},
		{detachOf(1, 0, busy)},
		{detachOf(2, 0, busy)},
		{detachOf(1, 7, timeout), detachOf(1, 7, "com.microsoft:Timeout")},
		{frameOf(1, end, nil)},
		{detachOf(1, 7, busy)},
		{frameOf(2, end, nil, failure("com.microsoft:session-lock-lost"))},
		{frameOf(2, end, nil, failure(busy)), frameOf(2, end, nil, failure("com.microsoft:server-Busy"))},
		{frameOf(0, closeConnection, nil, failure(cancelled)), frameOf(0, closeConnection, nil, failure("com.microsoft:operation-Cancelled"))},
	} {
		if f[1] == nil {
			f[1] = f[0]
		}
		in, want = append(in, f[0]...), append(want, f[1]...)
	}
	for _, r := range []io.Reader{bytes.NewReader(in), iotest.OneByteReader(bytes.NewReader(in))} {
		if got, err := io.ReadAll(Wrap(readerConn{r: r}, nil)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %q, %v\nwant %q", got, err, want)
		}
	}
}
