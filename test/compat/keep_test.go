package compat

import (
	"strings"
	"testing"
)

// A new worker extends the claims of the last release, which then understands their markers in a rollback.
func TestKeep_RemembersTheKeysOfTheRelease(t *testing.T) {
	begin(t, last)
	s := newSystem(t)
	s.startEmulator(current, "-config="+tempFile(t, "config.json", queues))
	for _, check := range []string{"servicebus.auth", "servicebus.token-expiry", "cosmos.date-skew"} { // the processes' clocks do not jump
		_, err := s.emulator.Ask(t.Context(), "PUT", "/control/switches/"+check, `{"off":true}`)
		must(t, err)
	}
	s.taskctl(last, "setup")
	work := func(v version) (kill func()) {
		return s.spawn(v.bin("worker"), "-queue=jobs", "-format=json", "-key=.body.name", "-handlers="+tempFile(t, "handlers.yaml", s.handlers))
	}
	sweepUntil := func(field string) {
		defer work(current)()
		s.eventually(func() (bool, string) {
			got := s.taskctl(current, "get", "done", "--queue=jobs", "--output=json")
			return strings.Contains(got, field), got
		})
	}
	send := func() {
		defer work(last)()
		s.sendJobs("print/done")
		s.awaitEmpty("jobs")
	}
	send()
	s.jump("480h")
	sweepUntil(`"keep"`)
	s.jump("241h")
	sweepUntil(`"expired"`)
	s.jump("8760h")
	send()
	s.wantCalls(1, "print/done")
	if dead := s.deadLetters("jobs"); len(dead) > 0 {
		t.Errorf("the dead letters are %v", dead)
	}
}
