package drill

import (
	"net/http"
	"strings"
	"testing"

	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
	"oneeffect/test/fixture"
)

// If the event log overflows, the awaited event may be among those dropped, so await must fail. An overflow before
// log.skip is no error, because skip discards all earlier events anyway.
func TestEventLog_ReportsDroppedEvents(t *testing.T) {
	if testing.Short() {
		t.Skip("overflows the event log")
	}
	fixture.Run(t, fixture.Options{NoDatabase: true}, overflowEventLog)
}

// overflowEventLog needs virtual time, because a busy machine may take longer than requestTimeout to send a full log.
func overflowEventLog(t *testing.T, f *fixture.Fixture) {
	const capacity = 65536
	transport, before := inprocess.Transport(f.Hub.Handler()), http.DefaultClient.Transport
	http.DefaultClient.Transport = transport
	f.OnClose(func() {
		http.DefaultClient.Transport = before
		transport.Close()
	})
	record := func(events int, kind string) {
		for range events {
			f.Hub.Record(control.Event{Kind: kind})
		}
	}
	record(capacity+10, "before")
	log := eventLog{base: "http://127.0.0.1"}
	if err := log.skip(t.Context()); err != nil {
		t.Fatalf("skip: %v", err)
	}
	record(1, "wanted")
	if s, err := log.await(t.Context(), "the wanted event", func(s event) bool { return s.Kind == "wanted" }); err != nil || s.Seq != capacity+11 {
		t.Errorf("the next event is %+v, %v", s, err)
	}
	record(capacity+2, "after")
	_, err := log.await(t.Context(), "a later event", func(s event) bool { return s.Kind == "after" })
	if err == nil || !strings.Contains(err.Error(), "65548 to 65549") {
		t.Errorf("with events missing: %v", err)
	}
}
