package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"oneeffect/measure"
)

// startOutbox starts testdata/outbox, built against v.
func (s *system) startOutbox(v version, options string, ids ...string) *measure.Server {
	s.t.Helper()
	dir := v.build(s.t, "outbox", "build", overlay(s.t, map[string]string{
		v.path("cmd/outbox/main.go"): current.path("test/compat/testdata/outbox/main.go"),
	}), "./cmd/outbox")
	return s.launch(s.environment("outbox"), dir+"/outbox", append([]string{"http://" + s.emulator.Cosmos, options}, ids...)...)
}

// relayUntil runs the outbox relay of version v until the queue has the given messages. It returns the messages in
// the queue that came from an ordered outbox, without duplicates.
func (s *system) relayUntil(v version, ids ...string) (ordered []string) {
	s.t.Helper()
	relay := s.startOutbox(v, "{}")
	s.eventually(func() (bool, string) {
		for _, m := range s.peek("orders", false) {
			ids = slices.DeleteFunc(ids, func(id string) bool { return id == m.MessageID })
		}
		return len(ids) == 0, fmt.Sprint("not sent: ", ids)
	})
	s.stop(relay)
	for _, m := range s.peek("orders", false) {
		if strings.HasPrefix(m.MessageID, "ordered") && !slices.Contains(ordered, m.MessageID) {
			ordered = append(ordered, m.MessageID)
		}
	}
	return ordered
}

func TestOutbox_EachVersionRelaysTheEntriesOfTheOther(t *testing.T) { bothWays(t, third, testOutbox) }

// One version leaves entries in the outbox. The other adds an ordered commit, and relays them all.
func testOutbox(t *testing.T, release, from, to version) {
	s := jobSystem(t, release)
	want := []string{"ordered-1", "ordered-2", "ordered-3", "ordered-4"}
	if release == third { // it has no ordered commits
		want = nil
	}
	for ids := range slices.Chunk(want, 2) {
		s.stop(s.startOutbox(from, `{"Ordered":true}`, ids...))
	}
	s.stop(s.startOutbox(from, "{}", "plain-1", "plain-2"))

	s.stop(s.startOutbox(to, `{"Ordered":true}`, "ordered-5", "ordered-6"))
	want = append(want, "ordered-5", "ordered-6")
	if got := s.relayUntil(to, "plain-1", "plain-2", "ordered-6"); !slices.Equal(got, want) {
		t.Errorf("the relay sent %v, want %v", got, want)
	}
}
