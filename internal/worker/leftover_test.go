package worker

import (
	"testing"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/handler"
	"oneeffect/internal/message"
)

// failBeforeItsTimer fails run 1 after a signal has ended its wait, and returns the timer's task.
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

func TestLeftover_ChangesNothingInALaterRun(t *testing.T) { // C24 W3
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

func TestLeftover_OnAnExistingQueueReportsTheClaimsRun(t *testing.T) { // C24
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

func TestLeftover_OnAnExistingQueueKeepsTheDeadlineOfTheReplay(t *testing.T) { // C24 W3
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

func TestLeftover_ReportsAFailureOfTheReconciler(t *testing.T) { // C18
	withFlow(t, "a", func(t *testing.T, f *flowEnv) {
		f.outcomes["a"] = refusal
		f.receive("m")
		_, _, err := f.Claims.Examine(t.Context(), claim.Execution{ID: f.task.ExecutionID, Run: 2, Now: time.Now()})
		f.fixture.Must(err)
		f.replay()
		f.expect("dead-letter, TooOld none: a")
	})
}

func TestLeftover_IsDroppedAfterAFailureOnlyIfTheDueMessageReportsIt(t *testing.T) { // C18
	withFlow(t, "@s a", func(_ *testing.T, f *flowEnv) {
		f.failBeforeItsTimer()
		f.receive("timer")
		f.expect("complete, DownstreamRejected none: a")
	})
	withFlow(t, "~s a", func(_ *testing.T, f *flowEnv) {
		f.receive("timer")
		f.outcomes["a"] = refusal
		f.retry("duplicate") // whose lock may be lost, and whose redelivery was dropped during the sleep
		f.receive("timer")
		f.expect("dead-letter, DownstreamRejected none: a")
	})
}
