package order

import (
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/exclusive"
)

// deploy replaces all workers by two whose flags have changed, as an operator has accepted.
func (m *market) deploy(key, typeFrom string) {
	m.stopAll()
	m.Deploying("in", string(oneeffect.FormatJSON), key, typeFrom)
	m.configure = func(c *oneeffect.Config) { c.Key, c.TypeFrom, c.Type = key, typeFrom, "list" }
	m.start(2)
}

// Messages on which the decoder has a fault stay originals, so they keep their order until a deployment has mended it (exclusive/O4).
func TestOrdered_KeepsTheOrderThroughAFaultOfTheDecoder(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.deploy(`[.payload] | _required(0; 0)`, "") // makes package jq panic, by misusing its internal function
		for n := range 3 {
			m.burst(3, n, n)
			time.Sleep(40 * time.Second)
		}
		m.want(time.Second, 0)
		m.deploy(".messageId", "")
		m.burst(3, 3, 3)
		m.want(5*time.Minute, 3, upTo(3)...)
		m.wantDeadLetters(0)
	})
}

// Waiters keep their places when a new TypeFrom gives their messages other ids (exclusive/O6).
func TestOrdered_KeepsTheOrderOfTasksWithFormerIDs(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.deploy(".messageId", "")
		m.fail(func(listing) error { return oneeffect.RetryAfter(time.Minute, nil) })
		m.burst(3, 0, 2)
		time.Sleep(3 * time.Minute)
		m.stopAll()
		m.burst(3, 3, 3)
		m.fail(nil)
		m.deploy(".messageId", `"listing"`)
		m.burst(3, 4, 5)
		m.want(5*time.Minute, 3, upTo(5)...)
		m.wantDeadLetters(0)
	})
}

// A waiter that returns under a new TypeFrom before its turn does not wait for the entry with its former id (exclusive/O7).
func TestOrdered_RecognisesItsEntryUnderAFormerID(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.deploy(".messageId", "")
		m.fail(func(listing) error { return oneeffect.RetryAfter(time.Minute, nil) })
		m.burst(3, 0, 2)
		time.Sleep(3 * time.Minute)
		m.deploy(".messageId", `"listing"`)
		time.Sleep(3 * time.Minute)
		m.fail(nil)
		m.want(5*time.Minute, 3, upTo(2)...)
		if item := m.item("s0"); item.ETag != "" {
			m.t.Errorf("the item is left: %+v", item)
		}
	})
}

// The line of a key whose last waiters were cancelled is removed within a day, although no task follows.
func TestOrdered_RemovesALineThatWasLeftBehind(t *testing.T) {
	inMarket(t, false, func(m *market) {
		w := m.start(1)
		m.pauseList(true)
		m.burst(2, 0, 1)
		time.Sleep(5 * time.Second)
		for _, key := range []string{"s1-0", "s1-1"} {
			m.Must(w.Cancel(m.Context(), oneeffect.Ref{Key: key, MessageType: "list"}))
		}
		m.stopAll()
		left := func(seller string) []exclusive.Entry { return m.item(seller).Line }
		if time.Sleep(25 * time.Hour); len(left("s1")) != 2 {
			m.t.Fatalf("the line is %+v", left("s1"))
		}
		m.start(1)
		if time.Sleep(10 * time.Minute); m.item("s1").ETag != "" || len(left("s0")) != 2 {
			m.t.Errorf("the abandoned item is %+v, and the paused line %+v", m.item("s1"), left("s0"))
		}
	})
}
