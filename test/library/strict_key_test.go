package library_test

import (
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// keyOfPayload builds the key "7" from the payload, with a null part unless the payload is "complete".
func keyOfPayload(strict bool) func(*oneeffect.Config) {
	return func(c *oneeffect.Config) { c.Key, c.AllowNullKeyParts = `.messageId + {complete: ""}[.body]`, !strict }
}

func TestStrictKey_DeadLettersUntilThePayloadIsRepaired(t *testing.T) {
	inRollback(t, func(r *rollback) {
		r.start(keyOfPayload(true))
		r.send("7", "plain")
		for _, body := range [][]byte{nil, []byte(`"complete"`)} {
			var letters []tasks.Result
			_, err := r.console().Replay(r.Context(), tasks.Action{
				DryRun: true, Report: func(found tasks.Result, _ deadletter.Progress) { letters = append(letters, found) },
			}, deadletter.ReplayOptions{})
			r.Must(err)
			if len(letters) != 1 || letters[0].Reason != message.InvalidMessage || r.status("7") != "" {
				r.t.Fatalf("got the dead letters %+v and the task %q, want one invalid message and no task", letters, r.status("7"))
			}
			_, err = r.console().Replay(r.Context(), tasks.Action{Selection: tasks.Selection{IDs: []string{letters[0].ID}}}, deadletter.ReplayOptions{Body: body, Reason: "found the id"})
			r.Must(err)
			time.Sleep(time.Minute)
		}
		if got := r.status("7"); got != claim.StatusCompleted {
			r.t.Errorf("after the repair, the task is %q", got)
		}
	})
}

func TestStrictKey_FinishesTasksThatStartedWithoutIt(t *testing.T) {
	for payload, act := range map[string]func(*rollback, *oneeffect.Worker) error{
		"sleeps": func(*rollback, *oneeffect.Worker) error { return nil },
		"waits":  func(r *rollback, w *oneeffect.Worker) error { return w.Signal(r.Context(), goSignal) },
		"rejected": func(r *rollback, _ *oneeffect.Worker) error {
			r.fixed.Store(true)
			return r.replay(deadletter.ReplayOptions{})
		},
	} {
		inRollback(t, func(r *rollback) {
			_, stop := r.start(keyOfPayload(false))
			r.send("7", payload)
			stop()
			strict, _ := r.start(keyOfPayload(true))
			r.Must(act(r, strict))
			time.Sleep(5 * time.Minute)
			if got, refusals := r.status("7"), r.Log.Count("WARN", "[.body]"); got != claim.StatusCompleted || refusals != 0 {
				r.t.Errorf("%s: the task is %q after %d refusals, want it completed after none", payload, got, refusals)
			}
		})
	}
}
