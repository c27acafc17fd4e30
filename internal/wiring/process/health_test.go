package process

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestHealth_StalledByFailingDeliveries(t *testing.T) {
	// Each character is one minute, and says what happens at its start: a delivery fails (x), a retry fails (X), a
	// delivery finishes its work (o), a delivery succeeds without finishing its work (n), Health.recovered is called
	// (r), or nothing happens (.).
	for history, stalled := range map[string]bool{
		"xXnXnXnXn":          true,
		"xXnXnXnXo":          false,
		"xXnXnXnXr":          false,
		"xXXoXXXX":           false,
		"xnxnxnxnx":          false, // every retry succeeds
		"xXXnxnxnx":          false, // one short outage
		"xxxxxx":             true,
		"xx...x":             true,
		"xxxxx":              false, // the failures span less than five minutes
		"x.....x":            false, // too few failures
		"xxxoxxxx":           false,
		"xxxxxxo":            false,
		"xxxxxxr":            false,
		"xxxxxxr...x":        true,
		"xxxxxx.........":    true,
		"xxxxxx............": false, // no failure for so long that another process must have the message
		"xxxxxx...........x": false,
	} {
		synctest.Test(t, func(t *testing.T) {
			h, denied := Health{Ready: func(context.Context) error { return nil }}, errors.New("denied")
			for _, c := range history {
				if err, handled := map[rune]error{'x': denied, 'X': denied, 'o': nil, 'n': nil}[c]; handled {
					h.Handled(c == 'X', c == 'o', err)
				}
				if c == 'r' {
					h.recovered()
				}
				time.Sleep(time.Minute)
			}
			if err := h.Check(t.Context()); errors.Is(err, denied) != stalled {
				t.Errorf("%s: %v", history, err)
			}
		})
	}
}

func TestHealth_RegistersNoBriefFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for outage, want := range map[time.Duration]string{time.Second: "", time.Minute: "denied"} {
			start := time.Now()
			h := Health{Ready: func(context.Context) error {
				if time.Since(start) < outage {
					return errors.New("denied")
				}
				return nil
			}}
			if got := h.confirmedCause(t.Context()); got != want {
				t.Errorf("an outage of %v: %q, want %q", outage, got, want)
			}
		}
	})
}
