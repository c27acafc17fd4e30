package oneeffecttest

import (
	"bytes"
	"regexp"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/wiring/embedded/bubble"
)

// withClock calls f with a new control.Hub, which has the emulators' clock, event log and fault rules. It uses
// virtual time unless realTime is set. In virtual time, it also reports goroutines that outlive f, except the SDK's.
func withClock(t *testing.T, realTime bool, f func(*testing.T, *control.Hub)) (leak *finding) {
	t.Helper()
	if realTime {
		f(t, control.New())
		return nil
	}
	var hub atomic.Pointer[control.Hub]
	done := make(chan struct{})
	defer close(done)
	go watchForSockets(t.Name(), &hub, done)
	leaked := bubble.Run(t, func(t *testing.T) {
		hub.Store(control.New())
		f(t, hub.Load())
	})
	for _, g := range leaked {
		if !g.RenewsToken() {
			return &finding{problem: "a goroutine was still blocked when the test ended. A handler must wait for its goroutines, and a test must stop its own in t.Cleanup."}
		}
	}
	return nil
}

// blockedOnSocket matches the stack trace of a goroutine that waits on a real socket inside a synctest bubble. Such a
// wait keeps virtual time from advancing.
var blockedOnSocket = regexp.MustCompile(`goroutine \d+ \[IO wait[^\]]*synctest[^\]]*\]:(\n.+)+`)

// databasePatience is for how many ticks of watchForSockets a test may wait for a database, which responds without
// virtual time passing.
const databasePatience = 30

// watchForSockets detects a test that hangs because a real socket has stopped virtual time, and panics with an
// explanation. Like the timeout of "go test", it must panic: a synctest bubble cannot be stopped from outside.
func watchForSockets(test string, hub *atomic.Pointer[control.Hub], done <-chan struct{}) {
	ticker := time.NewTicker(2 * time.Second)
	defer ticker.Stop()
	var last uint64
	quiet := 0 // ticks since the last emulator event
	for {
		select {
		case <-done:
			return
		case <-ticker.C:
		}
		if h := hub.Load(); h != nil && h.Last() != last {
			last, quiet = h.Last(), 0
			continue
		}
		quiet++
		stacks := make([]byte, 4<<20)
		for _, stack := range blockedOnSocket.FindAll(stacks[:runtime.Stack(stacks, true)], -1) {
			switch {
			case !bytes.Contains(stack, []byte("database/sql.")):
				panic("oneeffecttest: " + test + " uses a real socket, which stops virtual time. " +
					"Send requests with Task.HTTPClient, or use RunRealTime or CrashTestRealTime.\n\n" + string(stack))
			case quiet >= databasePatience:
				panic("oneeffecttest: " + test + " has waited a minute for its database, which stops virtual time. If the statement waits for a lock, " +
					"do not sleep or send a request in the transaction that has it, or use RunRealTime or CrashTestRealTime.\n\n" + string(stack))
			}
		}
	}
}
