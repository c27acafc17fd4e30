package worker_test

import (
	"context"
	"encoding/json/jsontext"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/former"
	"oneeffect/internal/message"
)

var succeeded, timedOut, rejected = worker.Succeeded, worker.TimedOut, worker.Rejected

func formerClaim(id string, payload []byte, sameKey bool) former.Claim {
	return former.Claim{ID: id, Payload: payload, SameKey: sameKey}
}

// deliverAs delivers a message of an existing queue that decodes to the given claim id and former ids.
func deliverAs(b *worker.Env, id, payload string, run int, formers ...former.Claim) delivery.Settlement {
	b.Decode = func(context.Context, delivery.Delivery) (worker.Task, error) {
		task := worker.TaskOfRun(run)
		task.ExecutionID, task.Payload = id, jsontext.Value(payload)
		fingerprint, err := claim.Fingerprint("", task.Payload)
		return worker.Task{Task: task, Fingerprint: fingerprint, Source: claim.ExistingQueue, Origin: &claim.Origin{}, Formers: former.Claims(formers).Hook()}, err
	}
	return b.Deliver(b.T().Context(), 1)
}

// Invariant worker/W8: if a message has a claim under the id that an earlier release or setting gave it, that claim is
// used.
func TestFormer_DecidesTheTask(t *testing.T) {
	const misread, corrected = `{"n":9007199254740993,"s":"Ã©"}`, `{"s":"é"}`
	for _, test := range []struct {
		name         string
		first        handler.Outcome // the outcome of the first call, which is made under the former claim id
		id           string          // the current claim id; the former id is "old"
		former       former.Claim
		run          int
		reason, call string // the expected dead-letter reason, and the id and payload of the second call
	}{
		{"completed", succeeded, "new", formerClaim("old", []byte(misread), false), 1, "", ""},
		{"only the payload differs", succeeded, "old", formerClaim("old", []byte(misread), true), 1, "", ""},
		{"unfinished", timedOut, "new", formerClaim("old", []byte(misread), true), 1, "", "old " + misread},
		{"failed", rejected, "new", formerClaim("old", []byte(misread), true), 1, message.DownstreamRejected, ""},
		{"replayed", rejected, "new", formerClaim("old", []byte(misread), true), 2, "", "old " + corrected},
		{"same key, other payload", succeeded, "new", formerClaim("old", []byte(`1`), true), 1, message.IdempotencyKeyReused, ""},
		{"another message's key", succeeded, "new", formerClaim("old", []byte(`1`), false), 1, "", "new " + corrected},
		{"no former claim", succeeded, "new", formerClaim("other", []byte(misread), true), 1, "", "new " + corrected},
	} {
		worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
			b.Script(test.first, succeeded)
			deliverAs(b, "old", misread, 1)
			time.Sleep(10 * time.Minute)
			s, call := deliverAs(b, test.id, corrected, test.run, test.former), ""
			if len(b.Calls()) > 1 {
				call = b.Calls()[1].Key + " " + string(b.Calls()[1].Payload)
			}
			settled := s.Action == delivery.Complete || s.Action == delivery.DeadLetter && s.Claim == "old"
			if !settled || s.Reason != test.reason || call != test.call {
				t.Errorf("%s: got %+v and call %q, want reason %q and call %q", test.name, s, call, test.reason, test.call)
			}
		})
	}
}

func TestFormer_YieldsToACompletedResend(t *testing.T) {
	worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
		b.Script(rejected, succeeded)
		deliverAs(b, "old", `{}`, 1)
		deliverAs(b, "new", `{}`, 1, formerClaim("resend", []byte(`{}`), true))
		if s := deliverAs(b, "new", `{}`, 2, formerClaim("old", []byte(`{}`), true)); s.Action != delivery.Complete || len(b.Calls()) != 2 {
			t.Errorf("the replay gave %+v after %d calls, want a duplicate after 2", s, len(b.Calls()))
		}
		if c, err := b.Claims.Read(t.Context(), "old"); err != nil || c.Status != claim.StatusCancelled || !strings.Contains(c.Warning, "as claim new") {
			t.Errorf("the failed claim is now %+v: %v", c, err)
		}
	})
}

func TestFormer_IsFoundDespiteLagAndOutage(t *testing.T) {
	worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
		if err := b.Hub().SetLag("claims", control.Lag{Duration: control.Duration(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		deliverAs(b, "old", `{}`, 1)
		b.Worker = b.Another("worker-2")
		old := formerClaim("old", []byte(`{}`), true)
		if s := deliverAs(b, "new", `{}`, 1, old); s.Action != delivery.Complete {
			t.Errorf("with a lagging replica: %+v", s)
		}
		b.Arm(control.Rule{Match: control.Match{Operation: "batch"}, Do: "answer", Status: 503})
		if s := deliverAs(b, "new", `{}`, 1, old); s.Delay == 0 || len(b.Calls()) != 1 {
			t.Errorf("during an outage: %+v after %d calls, want a retry after 1", s, len(b.Calls()))
		}
	})
}

func TestReject_NamesTheFormerClaim(t *testing.T) {
	worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
		deliverAs(b, "old", `{}`, 1)
		for id, want := range map[string]string{"old": "old", "absent": "new"} {
			err := &worker.DecodeError{DeadLetter: delivery.Settlement{Action: delivery.DeadLetter, Claim: "new"}, Formers: former.Claims{formerClaim(id, []byte(`{}`), true)}}
			if s := b.Reject(t.Context(), delivery.Delivery{}, err); s.Claim != want {
				t.Errorf("the dead letter names claim %q, want %q", s.Claim, want)
			}
		}
	})
}

// A stopped worker's late request creates a claim under the former id, after the task has started under its present id.
// That claim records no work, so the task keeps its present id and key, although a claim under a former id normally
// takes precedence (worker/W8).
func TestFormer_LateCreateDoesNotRestartTheTask(t *testing.T) {
	worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
		b.Script(timedOut, succeeded)
		old := formerClaim("old", []byte(`{}`), true)
		deliverAs(b, "new", `{}`, 1, old)
		present, err := b.Claims.Read(t.Context(), "new")
		if err != nil {
			t.Fatal(err)
		}
		late, _, _ := claim.Acquire(nil, 0, claim.Request{
			Identity: claim.Identity{ID: "old", Fingerprint: present.Fingerprint}, Replay: claim.Replay{Run: 1},
			Handler: claim.Handler{Plan: present.Plan}, NotAfter: time.Now().Add(time.Hour), Now: time.Now,
		}, "stopped/1/1", b.Claims.Policy)
		if _, err := b.Claims.Store.Record("old").Create(t.Context(), late); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)
		if s := deliverAs(b, "new", `{}`, 1, old); s.Action != delivery.Complete || len(b.Calls()) != 2 || b.Calls()[1].Key != "new" {
			t.Errorf("got %+v after the calls %q, want two with the key new", s, b.CallList())
		}
	})
}

// If a task continues under a former id, its claim shows operators the idempotency key that was really sent
// (claim/C25).
func TestFormer_RecordsTheKeyOfTheFormerID(t *testing.T) {
	worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
		b.Script(timedOut, succeeded)
		deliverAs(b, "old", `{}`, 1)
		time.Sleep(10 * time.Minute)
		deliverAs(b, "new", `{}`, 1, formerClaim("old", []byte(`{}`), true))
		stored, err := b.Claims.ReadPrimary(t.Context(), "old")
		if err != nil {
			t.Fatal(err)
		}
		if sent := stored.Sent(); len(sent) != 1 || sent[0].Key != b.Calls()[1].Key || sent[0].Unconfirmed {
			t.Errorf("the claim shows %+v, and the last call had the key %q", sent, b.Calls()[1].Key)
		}
	})
}

// A resend of a message completes under the present id. The unfinished claim under the former id is then cancelled, but
// not before its lease has expired (worker/W8).
func TestFormer_IsCancelledAfterACompletedResend(t *testing.T) {
	worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
		b.Script(timedOut, succeeded)
		deliverAs(b, "old", `{}`, 1)
		deliverAs(b, "new", `{}`, 1, formerClaim("resend", []byte(`{}`), true))
		record := b.Claims.Store.Record("old")
		stored, err := record.Read(t.Context())
		if stored.Claim.Released, stored.Claim.Fence = false, 2; err == nil { // as if a worker had died during a retry
			_, err = record.Replace(t.Context(), stored.Claim, stored.ETag)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range []claim.Status{claim.StatusInProgress, claim.StatusCancelled} {
			s := deliverAs(b, "new", `{}`, 1, formerClaim("old", []byte(`{}`), true))
			stored, err := record.Read(t.Context())
			if err != nil || stored.Claim.Status != want || (s.Action == delivery.Complete) != (want == claim.StatusCancelled) || len(b.Calls()) != 2 {
				t.Errorf("the claim is %s after %+v and %d calls, want %s: %v", stored.Claim.Status, s, len(b.Calls()), want, err)
			}
			time.Sleep(10 * time.Minute)
		}
	})
}

// A task fails under its former id, and a resend of its message completes under the present id. A replay or repair of
// the failed task then makes no call, even if the task has a signal, and its claim is cancelled. If the payload differs
// from the resend's, the message is dead-lettered as a conflict (worker/W8).
func TestFormer_FailedTaskDoesNotRepeatACompletedResend(t *testing.T) {
	for name, c := range map[string]struct {
		resent, replayed string
		repair           *claim.Repair
		want             delivery.Action
	}{
		"replay":           {`{}`, `{}`, nil, delivery.Complete},
		"corrected resend": {`{"n":2}`, `{}`, nil, delivery.DeadLetter},
		"repair":           {`{}`, `{"n":2}`, &claim.Repair{Run: 2}, delivery.DeadLetter},
	} {
		for _, signalled := range []bool{false, true} {
			worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
				b.Script(rejected, succeeded)
				deliverAs(b, "old", `{}`, 1)
				if signalled {
					if _, err := b.Claims.Signal(t.Context(), claim.Execution{ID: "old"}, journal.Signal{ID: "s", Name: "go", Value: "1"}); err != nil {
						t.Fatal(err)
					}
				}
				deliverAs(b, "new", c.resent, 1, formerClaim("resend", []byte(c.resent), true))
				b.Decode = func(context.Context, delivery.Delivery) (worker.Task, error) {
					task := worker.TaskOfRun(2)
					task.ExecutionID, task.Payload = "new", jsontext.Value(c.replayed)
					fingerprint, err := claim.Fingerprint("", task.Payload)
					return worker.Task{
						Task: task, Fingerprint: fingerprint, Source: claim.ExistingQueue, Origin: &claim.Origin{},
						Formers: former.Claims{formerClaim("old", task.Payload, true)}, Repair: c.repair, NeedsClaim: true,
					}, err
				}
				for range 2 {
					s := b.Deliver(t.Context(), 1)
					stored, err := b.Claims.Store.Record("old").Read(t.Context())
					if err != nil || stored.Claim.Status != claim.StatusCancelled || s.Action != c.want || len(b.Calls()) != 2 {
						t.Errorf("%s, signalled %t: the claim is %s after %+v and %d calls: %v", name, signalled, stored.Claim.Status, s, len(b.Calls()), err)
					}
				}
			})
		}
	}
}
