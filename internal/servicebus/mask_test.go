package servicebus

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
)

// While every slot is busy, the SDK reads from the link in the background. A busy loop there would
// stop virtual time.
func TestMask_DetachBetweenReceivesDoesNotSpin(t *testing.T) { // S14
	inBubble(t, func(t *testing.T, w *world) {
		w.send("tasks", "82f3")
		r, err := w.client.sdk.NewReceiverForQueue("tasks", nil)
		w.Must(err)
		messages, err := r.ReceiveMessages(t.Context(), 1, nil)
		w.Must(err)
		w.arm(control.Rule{Do: "detach", Condition: condBusy, Times: 1, Match: control.Match{Operation: "complete"}})
		w.Must(r.CompleteMessage(t.Context(), messages[0], nil))
		time.Sleep(time.Second)
	})
}

// The same holds for a link that has never delivered a message, as while a gate is closed.
func TestMask_DetachBeforeTheFirstMessageDoesNotSpin(t *testing.T) { // S14
	inBubble(t, func(t *testing.T, w *world) {
		r, err := w.client.sdk.NewReceiverForQueue("tasks", nil)
		w.Must(err)
		wait, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.ReceiveMessages(wait, 1, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("the empty queue returned %v", err)
		}
		w.arm(control.Rule{Do: "detach", Condition: condBusy, Times: 1, Match: control.Match{Operation: "deliver"}})
		w.send("tasks", "82f3")
		time.Sleep(2 * time.Minute) // the lock of the lost delivery
		if messages, _ := r.ReceiveMessages(t.Context(), 1, nil); len(messages) > 0 {
			t.Fatal("the link was not detached")
		}
	})
}

type readerConn struct {
	net.Conn
	from io.Reader
}

func (c readerConn) Read(p []byte) (int, error) { return c.from.Read(p) }

func TestMask_ChangesOnlyTheConditionOfWhatHasClosed(t *testing.T) { // S14
	frame := func(channel, descriptor byte, body string) string {
		return string([]byte{0, 0, 0, byte(frameStart + len(body)), 2, 0, 0, channel, 0, 0x53, descriptor}) + body
	}
	const frameTransfer, sends, receives, source, none = 0x14, "\x42", "\x41", "\x00\x53\x28\x45", "\x40"
	list := func(count byte, fields string) string {
		return string([]byte{0xc0, byte(1 + len(fields)), count}) + fields
	}
	attach := func(channel, handle byte, role, source string) string {
		return frame(channel, frameAttach, list(6, "\xa1\x64"+strings.Repeat("n", 100)+string([]byte{0x52, handle})+role+none+none+source))
	}
	detach := func(channel, handle byte, condition string) string {
		return frame(channel, frameDetach, list(3, string([]byte{0x52, handle, 0x41})+condition))
	}
	const longDetach = "\xd0\x00\x00\x00\x1c\x00\x00\x00\x03\x52\x07\x41"
	var in, want []byte
	for _, f := range [][2]string{
		{"AMQP\x00\x01\x00\x00"},
		{"\x00\x00\x00\x08\x02\x00\x00\x00"},
		{frame(1, frameAttach, "")},
		{attach(1, 7, sends, none)},
		{detach(1, 7, "com.microsoft:timeout")},
		{attach(1, 7, sends, source)},
		{attach(1, 0, receives, source)},
		{frame(1, frameTransfer, condBusy+frame(1, frameClose, condBusy))},
		{detach(1, 0, condBusy)},
		{detach(2, 0, condBusy)},
		{detach(1, 7, "com.microsoft:timeout amqp:x"), detach(1, 7, "com.microsoft:Timeout amqp:x")},
		{frame(1, frameDetach, longDetach+"com.microsoft:timeout"), frame(1, frameDetach, longDetach+"com.microsoft:Timeout")},
		{frame(1, frameEnd, "")},
		{detach(1, 7, condBusy)},
		{frame(2, frameEnd, "example:"+string(make([]byte, 100)))},
		{frame(2, frameEnd, "com.microsoft:session-lock-lost")},
		{frame(2, frameEnd, condBusy), frame(2, frameEnd, "com.microsoft:server-Busy")},
		{frame(0, frameClose, "amqp:unauthorized-access")},
		{frame(0, frameClose, string(condCancelled)), frame(0, frameClose, "com.microsoft:operation-Cancelled")},
	} {
		if f[1] == "" {
			f[1] = f[0]
		}
		in, want = append(in, f[0]...), append(want, f[1]...)
	}
	for _, from := range []io.Reader{bytes.NewReader(in), iotest.OneByteReader(bytes.NewReader(in))} {
		got, err := io.ReadAll(maskConditions(readerConn{from: from}))
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("read %q, %v\nwant %q", got, err, want)
		}
	}
}

// This runs in real time, because the SDK spins until its link is replaced.
func TestRecovery_DoesNotDependOnTheMask(t *testing.T) { // S14
	for _, do := range []string{"detach", "end", "close"} {
		for _, condition := range []string{condBusy, "com.microsoft:timeout", string(condCancelled)} {
			t.Run(do+"/"+condition, func(t *testing.T) {
				w, _, _ := inRealTime(t)
				conn := w.client.sdk.current.Load()
				var err error
				conn.sdk, err = conn.options.connect(func(ctx context.Context, args azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
					socket, err := conn.dial(ctx, args)
					if err != nil {
						return nil, err
					}
					return socket.(*maskingConn).Conn, nil
				})
				w.Must(err)
				w.arm(control.Rule{Do: do, Condition: condition, Times: 1, Match: control.Match{Operation: "deliver", Key: "struck"}})
				defer w.run(w.receiver(), complete)()
				w.client = w.dial("other")
				w.send("tasks", "before", "struck")
				w.settled("struck")
				w.loggedTimes(1, "receiving again")
			})
		}
	}
}

func FuzzMask(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x20\x02\x00\x00\x01\x00\x53\x16com.microsoft:timeout"))
	f.Add([]byte("\x00\x00\x00\x18\x02\x00\x00\x01\x00\x53\x12\xc0\x0b\x06\xa1\x00\x43\x42\x40\x40\x00\x53\x28\x45"))
	f.Fuzz(func(t *testing.T, in []byte) {
		got, err := io.ReadAll(maskConditions(readerConn{from: bytes.NewReader(in)}))
		if err != nil || !bytes.Equal(bytes.ToLower(got), bytes.ToLower(in)) {
			t.Errorf("read %q, %v; want only a change of case in %q", got, err, in)
		}
	})
}
