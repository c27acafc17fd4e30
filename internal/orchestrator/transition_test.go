package orchestrator_test

import (
	"encoding/json/jsontext"
	"fmt"
	"reflect"
	"testing"
	"time"

	"oneeffect/test/fixture/apitest"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
	"oneeffect/internal/orchestrator"
)

// effect is the settlement of an event and the execution's state afterwards.
type effect struct {
	reason string // the dead-letter reason; empty if the message is completed
	status execution.Status
	note   string // added to the history, or empty
}

// effects lists what an event does to an execution if the event belongs to an earlier, the current or a
// later run. A map key has the execution's status, the kind of event and, for a completion, whether the event's
// digest equals the stored result's.
var effects = map[string][3]effect{
	"RUNNING Completed same":    always("", execution.Completed, "completed"),
	"RUNNING Completed other":   always("", execution.Completed, "completed"),
	"RUNNING Failed":            {{"", execution.Running, "failure of an earlier run ignored"}, {"", execution.Failed, "failed"}, {"", execution.Failed, "failed"}},
	"COMPLETED Completed same":  always("", execution.Completed, ""),
	"COMPLETED Completed other": always(orchestrator.ResultChanged, execution.Completed, ""),
	"COMPLETED Failed":          always("", execution.Completed, "failure after completion ignored"),
	"FAILED Completed same":     always("", execution.Completed, "recovered"),
	"FAILED Completed other":    always("", execution.Completed, "recovered"),
	"FAILED Failed":             always("", execution.Failed, ""),
	"CANCELLED Completed same":  always("", execution.Cancelled, "completed after cancel"),
	"CANCELLED Completed other": always("", execution.Cancelled, "completed after cancel"),
	"CANCELLED Failed":          always("", execution.Cancelled, ""),
}

func always(reason string, status execution.Status, note string) [3]effect {
	e := effect{reason, status, note}
	return [3]effect{e, e, e}
}

// The test checks the rules for completions, failures and cancels (execution/E1, E2, E3, E8). It tries every
// status with every kind of event, and fails if the table "effects" lacks a combination. The result must be the
// same whether the event's ETag is current, stale or missing.
func TestHandle_EveryEventStatusAndETag(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		n, covered := 0, map[string]bool{}
		for _, state := range execution.Statuses() {
			for kind := range reflect.TypeFor[message.Event]().NumField() {
				for _, digest := range []string{"same", "other"} {
					_, name := eventOf(t, "", kind, digest, 1)
					covered[string(state)+" "+name] = true
					for run := 1; run <= 3; run++ {
						for _, etag := range []string{"fresh", "stale", "none"} {
							n++
							checkEvent(t, env, fmt.Sprintf("e%d", n), state, kind, digest, run, etag)
						}
					}
				}
			}
		}
		if len(effects) > len(covered) {
			t.Errorf("%d rows, but only %d cases", len(effects), len(covered))
		}
	})
}

// checkEvent stores an execution in run 2 with the given status, delivers one event, and checks the effect.
func checkEvent(t *testing.T, env *apitest.Env, id string, state execution.Status, kind int, digest string, run int, etag string) {
	t.Helper()
	event, name := eventOf(t, id, kind, digest, run)
	row, ok := effects[string(state)+" "+name]
	if !ok {
		t.Errorf("no row for %s in status %s", name, state)
		return
	}
	fresh, stale := putInState(t, env, id, state)
	etags := map[string]string{"fresh": fresh, "stale": stale, "none": ""}
	if c := event.Completed; c != nil {
		c.ExecutionETag = etags[etag]
	} else {
		event.Failed.ExecutionETag = etags[etag]
	}
	want, before := row[run-1], env.Load(id).Execution
	settled := env.Deliver(event, 1)
	got := effect{settled.Reason, env.Load(id).Execution.Status, ""}
	if history := env.Load(id).Execution.History; len(history) > len(before.History) {
		got.note = history[len(history)-1].What
	}
	action := delivery.Complete
	if want.reason != "" {
		action = delivery.DeadLetter
	}
	if got != want || settled.Action != action {
		t.Errorf("%s of run %d with a %s ETag in status %s: %s %+v, want %s %+v", name, run, etag, state, settled.Action, got, action, want)
	}
	if again := env.Deliver(event, 2); again.Action != action || again.Reason != want.reason || env.Load(id).Execution.Status != want.status {
		t.Errorf("%s of run %d in status %s, redelivered: %s %s", name, run, state, again.Action, again.Reason)
	}
}

// putInState stores an execution in run 2 with the given status. It returns the current ETag and an outdated one.
func putInState(t *testing.T, env *apitest.Env, id string, state execution.Status) (fresh, stale string) {
	t.Helper()
	now := time.Now().UTC()
	fingerprint, err := claim.Fingerprint("t", jsontext.Value(`{}`))
	if err != nil {
		t.Fatal(err)
	}
	e := execution.New(id, "t", jsontext.Value(`{}`), fingerprint, now)
	e.Status, e.Run = state, 2
	switch state {
	case execution.Completed:
		e.EndedAt, e.Result = now, &execution.Result{Ref: "/c/1", Digest: "sha256:same", Fence: 1}
	case execution.Failed:
		e.EndedAt, e.Failure = now, &execution.Failure{Reason: "TooOld", Outcome: "none", Fence: 1}
	case execution.Cancelled:
		e.EndedAt = now
	}
	first, err := env.Store.Create(t.Context(), e)
	if err != nil {
		t.Fatal(err)
	}
	second, err := env.Store.Change(t.Context(), id, execution.Change{From: state, Status: state, Note: execution.Note{At: now, What: "looked at"}}, first)
	if err != nil {
		t.Fatal(err)
	}
	return string(second), string(first)
}

// eventOf returns a completion or failure event, and its name in the test table "effects". kind is the index of
// the message.Event field to set. digest is used only for a completion.
func eventOf(t *testing.T, id string, kind int, digest string, run int) (message.Event, string) {
	t.Helper()
	switch name := reflect.TypeFor[message.Event]().Field(kind).Name; name {
	case "Completed":
		return message.Event{Completed: &message.Completed{ExecutionID: id, Run: run, Fence: 5, ResultRef: "/c/1", ResultDigest: "sha256:" + digest}}, name + " " + digest
	case "Failed":
		return message.Event{Failed: &message.Failed{ExecutionID: id, Run: run, Fence: 5, Reason: message.DownstreamRejected, Outcome: "none"}}, name
	default:
		t.Fatalf("no test makes an event of the kind %s", name)
		return message.Event{}, ""
	}
}

// An event with additional fields is accepted. One of an unknown kind is dead-lettered, and the reconciler
// finishes its execution from the claim (orchestrator/E4, E5).
func TestHandle_EventOfLaterVersion(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		handle := func(body string) delivery.Settlement {
			return env.Handle(t.Context(), delivery.Delivery{Body: []byte(body), Count: 1})
		}
		const data = `"taskExecutionId":"82f3","run":1,"fence":1,"resultRef":"/c/1","resultDigest":"sha256:1"`
		before := env.Load("82f3").ETag
		for what, body := range map[string]string{
			"an unknown kind":         `{"specversion":"1.0","id":"x","source":"/w","type":"TaskPaused","data":{` + data + `}}`,
			"a later kind of event":   `{"specversion":"1.0","id":"x","source":"/w","type":"TaskCompleted.v2","data":{` + data + `}}`,
			"a later CloudEvents":     `{"specversion":"2.0","id":"x","source":"/w","type":"TaskCompleted","data":{` + data + `}}`,
			"a field of another type": `{"specversion":"1.0","id":"x","source":"/w","type":"TaskCompleted","data":{` + data + `,"executionEtag":{"of":"82f3"}}}`,
		} {
			if s := handle(body); s.Action != delivery.DeadLetter || s.Reason != message.InvalidMessage || s.Description == "" {
				t.Errorf("%s: %s %s", what, s.Action, s.Reason)
			}
		}
		if env.Load("82f3").ETag != before {
			t.Error("the execution was changed")
		}
		env.PutClaim("82f3", apitest.Completed)
		time.Sleep(env.ReconcileAge)
		env.ReconcileFor(apitest.OneSweep)
		if s := env.Load("82f3").Execution.Status; s != execution.Completed {
			t.Errorf("by its claim it is %s", s)
		}

		env.CreateRunning("4711", 1)
		s := handle(`{"specversion":"1.0","id":"x","source":"/w","type":"TaskCompleted","priority":7,"data":{"taskExecutionId":"4711","run":1,"fence":1,"resultRef":"/c/1","resultDigest":"sha256:1","emissions":{"grams":3}}}`)
		if e := env.Load("4711").Execution; s.Action != delivery.Complete || e.Status != execution.Completed {
			t.Errorf("with additional fields: %s %s, the execution is %s", s.Action, s.Reason, e.Status)
		}
	})
}

// A child whose parent does not exist still completes (execution/E1, E3), but its event is dead-lettered.
func TestHandle_DeadLettersUnknownExecutionOrParent(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		if s := env.Deliver(apitest.Completion("nobody", `"00000000-0000-0000-0000-000000000000"`, "sha256:1"), 1); s.Action != delivery.DeadLetter || s.Reason != orchestrator.UnknownExecution {
			t.Errorf("an unknown execution: %s %s", s.Action, s.Reason)
		}
		event := apitest.Completion("gone:0", env.Create("gone:0"), "sha256:1")
		event.Completed.Orchestration = "gone"
		if s := env.Deliver(event, 1); s.Action != delivery.DeadLetter || s.Reason != orchestrator.UnknownExecution {
			t.Errorf("an unknown parent: %s %s", s.Action, s.Reason)
		}
		if s := env.Load("gone:0").Execution.Status; s != execution.Completed {
			t.Errorf("the child is %s", s)
		}
	})
}
