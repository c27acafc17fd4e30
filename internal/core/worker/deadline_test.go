package worker

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

func TestOwnDeadline_CountsFromTheStartOfTheRun(t *testing.T) {
	const day = 24 * time.Hour
	zero := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, test := range map[string]struct{ sent, enqueued, length, want time.Duration }{
		"shorter":                  {day, 0, time.Hour, time.Hour},
		"longer":                   {day, 0, 3 * day, 3 * day},
		"resent by the reconciler": {day, 2 * day, 3 * day, 3 * day},
		"replay":                   {6 * day, 5 * day, time.Hour, 5*day + time.Hour},
		"replay beyond notAfter":   {6 * day, 5 * day, 20 * day, 21 * day},
		"replay on the last day":   {21 * day, 20*day + 12*time.Hour, time.Hour, 20*day + 13*time.Hour},
		"existing queue":           {21 * day, 0, time.Hour, time.Hour},
	} {
		s := claim.Deadlines{Deadline: zero.Add(test.sent), NotAfter: zero.Add(21 * day), QueuedAt: zero.Add(test.enqueued), Length: test.length}
		if got := s.DeadlineOf(nil, zero).Sub(zero); got != test.want {
			t.Errorf("%s: deadline after %v, want %v", name, got, test.want)
		}
	}
}

func TestOwnDeadline_ShortensNoWaitForAPreviousHandler(t *testing.T) {
	start := time.Now()
	task := Task{Task: message.Task{Type: "t", Deadline: start.Add(message.DefaultDeadline), NotAfter: start.Add(message.TaskLifetime)}}
	for length, want := range map[time.Duration]time.Duration{0: 24 * time.Hour, time.Minute: 24 * time.Hour, 72 * time.Hour: 72 * time.Hour} {
		w := &Worker{Handlers: map[string]*handler.Handler{"t": {Deadline: length}}}
		if got := w.newAttempt(t.Context(), delivery.Delivery{}, task).claimRequest(t.Context()).Deadlines.DeadlineFor(claim.WaitHandlerChanged, nil, start).Sub(start); got != want {
			t.Errorf("with a deadline of %v, the task waits for %v, want %v", length, got, want)
		}
	}
}

func TestDeadline_OfAWaitForAHandlerIsTheOneThatApplies(t *testing.T) {
	zero := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	s := claim.Deadlines{Deadline: zero.Add(message.DefaultDeadline), NotAfter: zero.Add(message.TaskLifetime), Length: time.Minute}
	for reason, want := range map[string]time.Duration{
		claim.WaitRetrying: time.Minute, claim.WaitHandlerChanged: message.DefaultDeadline, claim.WaitNoHandler: message.TaskLifetime,
	} {
		c := &claim.Claim{Status: claim.StatusInProgress, Released: true, Waiting: &claim.Waiting{Reason: reason}}
		if got := s.DeadlineOf(c, zero).Sub(zero); got != want {
			t.Errorf("%s: deadline after %v, want %v", reason, got, want)
		}
	}
}
