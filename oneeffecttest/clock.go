package oneeffecttest

import (
	"regexp"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
)

// withClock calls f with a new event hub, in virtual time unless realTime is set.
func withClock(t *testing.T, realTime bool, f func(*testing.T, *control.Hub)) {
	t.Helper()
	if realTime {
		f(t, control.New())
		return
	}
	var hub atomic.Pointer[control.Hub]
	done := make(chan struct{})
	defer close(done)
	go watchForSockets(t.Name(), &hub, done)
	synctest.Test(t, func(t *testing.T) {
		hub.Store(control.New())
		f(t, hub.Load())
	})
}

// blockedOnSocket matches the stack of a goroutine that stops a virtual clock.
var blockedOnSocket = regexp.MustCompile(`goroutine \d+ \[IO wait[^\]]*synctest[^\]]*\]:(\n.+)+`)

// watchForSockets turns a hang into an explanation. It must panic, as the timeout of
// "go test" does, because a bubble cannot be stopped from outside.
func watchForSockets(test string, hub *atomic.Pointer[control.Hub], done <-chan struct{}) {
	ticker := time.NewTicker(2 * time.Second)
	defer ticker.Stop()
	var last uint64
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
		}
		if h := hub.Load(); h != nil && h.Last() != last {
			last = h.Last()
			continue
		}
		stacks := make([]byte, 4<<20)
		if stack := blockedOnSocket.Find(stacks[:runtime.Stack(stacks, true)]); stack != nil {
			panic("oneeffecttest: " + test + " uses a real socket, which stops virtual time. " +
				"Send requests with Task.HTTPClient, or use RunRealTime or CrashTestRealTime.\n\n" + string(stack))
		}
	}
}
