package worker

import (
	"testing"
	"time"

	"oneeffect/internal/message"
)

func TestLastCall_PrecedesTheEndOfTheKeyWindowOfACallInDoubt(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		start, task := time.Now(), taskOfRun(1)
		lastCall := func(by time.Time) (last time.Time, a *attempt) {
			d := b.delivery(task, 1)
			d.OriginalEnqueuedAt = start
			decoded, err := DecodeTask(t.Context(), d)
			if err == nil {
				a = b.newAttempt(t.Context(), d, decoded)
				last, err = a.LastCall(t.Context(), by)
			}
			if err != nil {
				t.Fatal(err)
			}
			return last, a
		}
		b.script(timedOut)
		b.deliverTask(t.Context(), task, 1)
		last, a := lastCall(start.Add(message.TaskLifetime))
		if a.keyWindow.Passed(start, last) || !a.keyWindow.Passed(start, last.Add(10*time.Minute)) {
			t.Errorf("the last call is due after %v, in a window of %+v", last.Sub(start), a.keyWindow)
		}
		if _, a := lastCall(start); a.preview != nil {
			t.Error("the claim was read long before the key could expire")
		}
		task.ExecutionID = "unstarted"
		if last, _ := lastCall(start.Add(message.TaskLifetime)); !last.IsZero() {
			t.Errorf("a task without a claim has its last call at %v", last)
		}
	})
}
