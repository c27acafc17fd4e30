package journal

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

func TestDecide_BackoffDoublesUpToMaxAndObeysRetryAfter(t *testing.T) {
	now := time.Unix(1e9, 0)
	delay := func(retry handler.RetryPolicy, retries int, after time.Duration, random float64) time.Duration {
		o := Observation{Outcome: handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, Cause: handler.NotSent, After: after}}
		c := Conditions{Now: now, Deadline: now.Add(24 * time.Hour), NotAfter: now.Add(48 * time.Hour), Retry: retry, Random: random}
		return Decide(&Journal{Pending: Pending{Retries: retries}}, handler.Step{}, o, c).Pause.Delay
	}
	retry := handler.RetryPolicy{BackoffMin: 2 * time.Second, BackoffMax: 5 * time.Minute}
	for retries, want := range map[int]time.Duration{0: 2 * time.Second, 1: 4 * time.Second, 5: 64 * time.Second, 8: 5 * time.Minute, 1 << 30: 5 * time.Minute} {
		for random, want := range map[float64]time.Duration{0: want * 3 / 4, 0.5: want, 1: want * 5 / 4} {
			if got := delay(retry, retries, 0, random); got != want {
				t.Errorf("after %d retries, with random %v: %v, want %v", retries, random, got, want)
			}
		}
	}
	if got := delay(retry, 0, time.Hour, 0); got != time.Hour {
		t.Errorf("Retry-After of an hour: %v", got)
	}
}

func TestDecide_WithoutAPolicyOnlyTheWorkersOwnFaultsBackOff(t *testing.T) {
	for want, seen := range map[time.Duration]handler.Outcome{
		64 * time.Second: {},
		time.Second:      {Report: handler.Report{Class: message.FailureConnection}},
		3 * time.Second:  {After: 3 * time.Second},
	} {
		d := decide(handler.NotApplied, handler.Free, atMostOnce, func(s *situation) {
			s.seen.Cause, s.seen.Class, s.seen.After = handler.NotSent, seen.Class, seen.After
			s.Retry, s.Pending.Retries = handler.RetryPolicy{}, 5
		})
		if d.Action != Wait || d.Pause.Delay != want {
			t.Errorf("%+v: %+v, want a wait of %v", seen, d, want)
		}
	}
}

// situation is the input of Decide. It starts as the first call of an idempotent step.
type situation struct {
	Journal
	step handler.Step
	seen Observation
	Conditions
}

func decide(kind handler.Kind, retry handler.Retry, changes ...func(*situation)) Decision {
	now := time.Unix(1e9, 0)
	s := situation{
		Journal: Journal{Pending: Pending{Unrecorded: 1, FirstCallAt: now}},
		step:    handler.Step{Name: "charge", Idempotent: true},
		seen:    Observation{Outcome: handler.Outcome{Kind: kind, Retry: retry}},
		Conditions: Conditions{
			Now: now, Deadline: now.Add(24 * time.Hour), NotAfter: now.Add(21 * 24 * time.Hour), Random: 0.5,
			Retry:     handler.RetryPolicy{Attempts: 3, BackoffMin: 2 * time.Second, BackoffMax: time.Minute},
			KeyWindow: KeyWindow{Length: 24 * time.Hour, Margin: 15 * time.Minute},
		},
	}
	for _, change := range changes {
		change(&s)
	}
	return Decide(&s.Journal, s.step, s.seen, s.Conditions)
}

func lastStep(s *situation)     { s.LastStep = true }
func atMostOnce(s *situation)   { s.step.Idempotent, s.Pending.CallStarted = false, true }
func polling(s *situation)      { s.Pending.Accepted = &Operation{Operation: "/operations/1", At: s.Now} }
func afterTimeout(s *situation) { s.Pending.Unrecorded = 2 }
func secondStep(s *situation)   { s.Finish("reserve", message.StepResult{}) }
func lastAttempt(s *situation)  { s.Pending.Failures = 2 }
func overdue(s *situation)      { s.Deadline = s.Now.Add(-time.Second) }
func keyExpiring(s *situation)  { s.Pending.FirstCallAt = s.Now.Add(-s.KeyWindow.Usable()) }
func excused(s *situation)      { s.seen.Excused = true }
func stuck(s *situation)        { s.seen.StillRunning = true }
func lookupFailed(s *situation) { s.seen.RetryLookup = true }
func lastLookup(s *situation)   { s.Pending.Lookups = maxLookups - 1 }

// endingSoon makes notAfter pass before the call's timeout.
func endingSoon(s *situation) { s.step.Timeout, s.NotAfter = time.Minute, s.Now.Add(time.Second) }

func withLookup(s *situation) {
	s.step.Lookup = func(context.Context, handler.Call) handler.Outcome { return handler.Outcome{} }
}

func because(cause handler.Cause) func(*situation) {
	return func(s *situation) { s.seen.Cause = cause }
}

// describe names a decision's action and every flag that it sets.
func describe(d Decision) string {
	words := []string{map[Action]string{Continue: "continue", Wait: "wait", Fail: "fail", Complete: "complete"}[d.Action]}
	for _, flag := range []struct {
		set  bool
		word string
	}{
		{d.Action == Fail, d.Failure.Reason + " " + d.Failure.Outcome}, {d.Failure.StoredRejection, "stored"}, {d.LookUp, "look-up-first"},
		{d.Pause.Counted, "counted"}, {d.Pause.NothingApplied, "clean"}, {d.Pause.Accepted != nil, "poll"}, {d.Pause.Lookup, "lookup"}, {d.Pause.KeepLease, "keep-lease"},
		{d.Pause.Conflict, "conflict"},
	} {
		if flag.set {
			words = append(words, flag.word)
		}
	}
	return strings.Join(words, " ")
}

// The table covers these rules:
//   - A call that may have been applied makes the effect unknown (claim/C13).
//   - A non-idempotent or accepted call is never repeated (worker/W1, W4).
//   - Every wait ends (worker/W3).
//   - A lookup never leads to another call (worker/W5).
func TestDecide_Table(t *testing.T) {
	const (
		applied, notApplied, unknown, accepted = handler.Applied, handler.NotApplied, handler.Unknown, handler.Accepted
		final, counted, free                   = handler.Final, handler.Counted, handler.Free
	)
	for _, test := range []struct {
		name string
		got  Decision
		want string
	}{
		{"applied", decide(applied, final), "continue"},
		{"the last step is applied", decide(applied, final, lastStep), "complete"},
		{"applied after the deadline", decide(applied, final, overdue, keyExpiring, lastAttempt), "continue"},

		{"rejected", decide(notApplied, final), "fail DownstreamRejected none"},
		{"rejected after a finished step", decide(notApplied, final, secondStep), "fail DownstreamRejected partial"},
		{"rejected after a timeout", decide(notApplied, final, afterTimeout), "fail DownstreamRejected unknown"},
		{"rejected under this key for good", decide(notApplied, final, because(handler.Stored)), "fail DownstreamRejected none stored"},
		{"the request cannot be built", decide(notApplied, final, because(handler.NotSent)), "fail InvalidPayload none"},
		{"a first conflict", decide(notApplied, final, because(handler.Conflict), lastAttempt, overdue), "wait conflict"},
		{"a first conflict too late to wait for", decide(notApplied, final, because(handler.Conflict), endingSoon), "wait"},
		{"a first conflict as the key expires", decide(notApplied, final, because(handler.Conflict), keyExpiring), "fail KeyWindowPassed unknown"},
		{"a conflict without a key", decide(notApplied, final, because(handler.Conflict), atMostOnce), "fail DownstreamRejected none"},
		{"a conflict after a timeout", decide(notApplied, final, because(handler.Conflict), afterTimeout), "wait counted"},
		{"throttled", decide(notApplied, free, lastAttempt), "wait clean"},
		{"throttled past the deadline", decide(notApplied, free, overdue), "fail DeadlinePassed none"},
		{"throttled with an old, unused key", decide(notApplied, free, keyExpiring), "wait clean"},

		{"a timeout", decide(unknown, counted, withLookup), "wait counted"},
		{"the last timeout", decide(unknown, counted, lastAttempt), "fail AttemptsExhausted unknown"},
		{"the last timeout, with a lookup", decide(unknown, counted, lastAttempt, withLookup), "fail AttemptsExhausted unknown look-up-first"},
		{"a timeout during an outage", decide(unknown, counted, lastAttempt, excused), "wait"},
		{"a timeout as the key expires", decide(unknown, counted, keyExpiring, overdue), "fail KeyWindowPassed unknown"},
		{"the handler does not return", decide(unknown, counted, stuck), "wait keep-lease"},

		{"at most once: a timeout", decide(unknown, counted, atMostOnce, excused), "fail OutcomeUnknown unknown"},
		{"at most once: throttled", decide(notApplied, free, atMostOnce), "fail DownstreamRejected none"},
		{"at most once: not sent", decide(notApplied, free, atMostOnce, because(handler.NotSent)), "wait clean"},
		{"at most once: the handler does not return", decide(unknown, counted, atMostOnce, stuck), "fail OutcomeUnknown unknown"},
		{"at most once: the lookup failed", decide(unknown, final, atMostOnce, lookupFailed), "wait lookup"},
		{"at most once: the last lookup failed", decide(unknown, final, atMostOnce, lookupFailed, lastLookup), "fail OutcomeUnknown unknown"},

		{"accepted", decide(accepted, final, atMostOnce, overdue), "wait poll"},
		{"poll: still running", decide(accepted, final, polling, lastAttempt), "wait poll"},
		{"poll: still running past the deadline", decide(accepted, final, polling, overdue, withLookup), "fail DeadlinePassed unknown"},
		{"poll: throttled", decide(notApplied, free, polling), "wait"},
		{"poll: an error costs no attempt", decide(unknown, counted, polling, lastAttempt, keyExpiring), "wait"},
		{"poll: cannot be built", decide(notApplied, final, polling, because(handler.NotSent)), "fail OutcomeUnknown unknown"},
		{"poll: the operation failed", decide(notApplied, final, polling), "fail DownstreamRejected none stored"},
		{"poll: the operation succeeded", decide(applied, final, polling, lastStep), "complete"},
	} {
		if got := describe(test.got); got != test.want {
			t.Errorf("%s: %s, want %s", test.name, got, test.want)
		}
	}
}

// The last retry is scheduled within the key window, even if Retry-After asks for a longer wait (worker/W2).
func TestDecide_LastRetryIsDueBeforeTheKeyExpires(t *testing.T) {
	d := decide(handler.Unknown, handler.Counted, func(s *situation) { s.seen.After, s.LastCallLead = 48*time.Hour, time.Minute })
	if want := 24*time.Hour - 16*time.Minute; d.Pause.Delay != want {
		t.Errorf("the retry is due after %v, want %v", d.Pause.Delay, want)
	}
}

// A workflow chooses its steps as it runs, so the journal must record steps that no Plan lists in advance.
func TestJournal_RecordsStepsWithoutAPlan(t *testing.T) {
	var j Journal
	for i := range 3 {
		name := fmt.Sprint("reserve:", i)
		d := Decide(&j, handler.Step{Name: name}, Observation{Outcome: handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: name}}}, Conditions{})
		before := j
		j.Pending.CallStarted = true
		j.Finish(name, message.StepResult{Ref: d.Result.Ref})
		if d.Action != Continue || j.Steps[name].Ref != name || j.Effect() != EffectPartial || len(before.Steps) != i {
			t.Fatalf("%s: %s, then %+v with effect %s; the earlier copy has %d steps", name, describe(d), j, j.Effect(), len(before.Steps))
		}
	}
}
