package delivery_test

import (
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/delivery"
)

func TestSettlement_Constructors(t *testing.T) {
	for _, test := range []struct {
		name string
		got  delivery.Settlement
		want delivery.Settlement
		text string // the expected result of Action.String
	}{
		{"the zero value is no settlement", delivery.Settlement{}, delivery.Settlement{}, "undecided"},
		{"done completes", delivery.Done(), delivery.Settlement{Action: delivery.Complete}, "complete"},
		{"redeliver abandons", delivery.Redeliver(), delivery.Settlement{Action: delivery.Abandon}, "abandon"},
		{"retry after schedules a retry", delivery.RetryAfter(time.Minute), delivery.Settlement{Action: delivery.ScheduleRetry, Delay: time.Minute}, "copy later"},
		{"a zero delay would be a hot loop", delivery.RetryAfter(0), delivery.Settlement{Action: delivery.ScheduleRetry, Delay: time.Second}, "copy later"},
		{"a negative delay", delivery.RetryAfter(-time.Hour), delivery.Settlement{Action: delivery.ScheduleRetry, Delay: time.Second}, "copy later"},
		{"reject has a reason", delivery.Reject("TooOld", "past notAfter"), delivery.Settlement{Action: delivery.DeadLetter, Reason: "TooOld", Description: "past notAfter"}, "dead-letter"},
		{"leave has a name", delivery.Settlement{Action: delivery.Leave}, delivery.Settlement{Action: delivery.Leave}, "leave"},
	} {
		if test.got != test.want {
			t.Errorf("%s: %+v, want %+v", test.name, test.got, test.want)
		}
		if text := test.got.Action.String(); text != test.text {
			t.Errorf("%s: action %q, want %q", test.name, text, test.text)
		}
	}
}

func TestAction_ZeroIsDistinct(t *testing.T) {
	actions := []delivery.Action{delivery.Complete, delivery.Abandon, delivery.DeadLetter, delivery.ScheduleRetry, delivery.Leave}
	seen := map[string]bool{delivery.Action(0).String(): true}
	for _, a := range actions {
		if a == 0 || seen[a.String()] {
			t.Errorf("action %d %q is zero or shares its name", a, a)
		}
		seen[a.String()] = true
	}
}

// BrokerNow is right even if the worker's clock differs from the broker's, because it never compares them (claim/C6).
func TestBrokerNow_IgnoresClockSkew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The broker's clock is an hour behind ours.
		lockedAt := time.Now().Add(-time.Hour)
		d := delivery.Delivery{LockedAt: lockedAt, Received: time.Now()}
		if got := d.BrokerNow(); !got.Equal(lockedAt) {
			t.Errorf("at receipt %v, want %v", got, lockedAt)
		}
		time.Sleep(7 * time.Minute)
		if got, want := d.BrokerNow(), lockedAt.Add(7*time.Minute); !got.Equal(want) {
			t.Errorf("seven minutes later %v, want %v", got, want)
		}
	})
}

func TestHold_DoublesUpToLimit(t *testing.T) {
	for count, limit := range map[int]time.Duration{
		-1: 10 * time.Second, 0: 10 * time.Second, 1: 10 * time.Second, 2: 20 * time.Second, 3: 40 * time.Second,
		6: 320 * time.Second, 7: 10 * time.Minute, 64: 10 * time.Minute, 1 << 30: 10 * time.Minute,
	} {
		if s := delivery.Hold(count); s.Action != delivery.ScheduleRetry || s.Delay > limit || s.Delay < limit*9/10 {
			t.Errorf("after %d: %s in %v, want within a tenth of %v", count, s.Action, s.Delay, limit)
		}
	}
}
