package worker

import (
	"testing"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/handler"
	"oneeffect/internal/message"
)

// failBeforeItsTimer ends the workflow's wait with a signal, and then fails run 1. It returns the task of the
// message that is still scheduled for the wait's timeout.
func (f *flowEnv) failBeforeItsTimer() (timer message.Task) {
	f.receive("timer")
	f.signal("s", "true")
	f.outcomes["a"] = refusal
	f.task.Signals = 1
	f.receive("wake-up")
	f.task.Signals = 0
	f.expect("dead-letter, DownstreamRejected none: a")
	return f.task
}

// The message that run 1 scheduled for a wait's timeout arrives while run 2 waits for a retry. It is completed without
// a write to the claim (claim/C24), and does not wait too (worker/W3).
func TestLeftover_ChangesNothingInALaterRun(t *testing.T) {
	withFlow(t, "@s a", func(t *testing.T, f *flowEnv) {
		timer := f.failBeforeItsTimer()
		f.outcomes["a"] = handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free}
		time.Sleep(f.replay().Delay)
		replay, before := f.task, f.stored()

		f.task, f.outcomes["a"] = timer, refusal
		f.receive("timer")
		f.expect("complete, retrying: a a")
		if after := f.stored(); after.Nonce != before.Nonce {
			t.Errorf("the timer wrote the claim: %+v", after)
		}
		f.task = replay
		f.receive("run 2")
		f.expect("dead-letter, DownstreamRejected none: a a a")
	})
}

// Invariant claim/C24: a message of an earlier run neither sets a later run's deadline nor reports its own run as
// failed.
func TestLeftover_OnAnExistingQueueReportsTheClaimsRun(t *testing.T) {
	withFlow(t, "a", func(t *testing.T, f *flowEnv) {
		f.onExistingQueue()
		for range 2 {
			f.outcomes["a"] = refusal
			f.replay()
		}
		f.task.Run = 1
		if s := f.receive("resend"); s.Action != delivery.DeadLetter || s.Run != 3 || s.Failed.Run != 3 {
			t.Errorf("%+v, want a dead letter of run 3", s)
		}
	})
}

// Invariant claim/C24: a message of an earlier run neither sets a later run's deadline nor reports its own run as
// failed.
// Invariant worker/W3: waiting for a retry does not raise the delivery count, and always ends.
func TestLeftover_OnAnExistingQueueKeepsTheDeadlineOfTheReplay(t *testing.T) {
	withFlow(t, "a", func(t *testing.T, f *flowEnv) {
		f.onExistingQueue()
		f.Handlers["t"].Deadline, f.outcomes["a"] = time.Hour, refusal
		f.receive("m")
		time.Sleep(2 * time.Hour)
		throttled := handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, After: 25 * time.Minute}
		f.outcomes["a"] = throttled
		f.replay()
		f.task.Run = 1
		for _, want := range []string{"copy later, retrying: a a a", "dead-letter, DeadlinePassed none: a a a a"} {
			f.outcomes["a"] = throttled
			f.retry("duplicate")
			f.expect(want)
		}
	})
}

// The reconciler fails run 2 before that run's message arrives. No other message reports the failure, so this message
// must be dead-lettered, not dropped (claim/C18).
func TestLeftover_ReportsAFailureOfTheReconciler(t *testing.T) {
	withFlow(t, "a", func(t *testing.T, f *flowEnv) {
		f.outcomes["a"] = refusal
		f.receive("m")
		_, _, err := f.Claims.Examine(t.Context(), claim.Execution{ID: f.task.ExecutionID, Run: 2, Now: time.Now()})
		f.fixture.Must(err)
		f.replay()
		f.expect("dead-letter, TooOld none: a")
	})
}

// Invariant claim/C18: a workflow's message is dropped only if another message continues the task or reports its
// failure.
func TestLeftover_IsDroppedAfterAFailureOnlyIfTheDueMessageReportsIt(t *testing.T) {
	withFlow(t, "@s a", func(_ *testing.T, f *flowEnv) {
		f.failBeforeItsTimer()
		f.receive("timer")
		f.expect("complete, DownstreamRejected none: a")
	})
	withFlow(t, "~s a", func(_ *testing.T, f *flowEnv) {
		f.receive("timer")
		f.outcomes["a"] = refusal
		// Here a duplicate message fails the task. That duplicate may never reach the dead-letter queue: its lock may
		// have been lost, and its redelivery dropped during the sleep. So the message that was scheduled for the
		// end of the sleep must be dead-lettered too.
		f.retry("duplicate")
		f.receive("timer")
		f.expect("dead-letter, DownstreamRejected none: a")
	})
}
