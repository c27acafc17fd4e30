package library_test

import (
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
)

// signalType sends the signal "cancel", with the idempotency key "e1", to the task that has the given message type. The
// sender is a new worker whose -type-from setting is typeFrom.
func (r *renewals) signalType(typeFrom, messageType string) {
	s := signalOf("cancel", "e1")
	s.MessageType = messageType
	r.Must(r.newWorker("t", typeFrom).Signal(r.Context(), s))
}

// Two sleeping tasks have the same business key, and the first gets a signal. Then -type-from is set, and the signal is
// sent again. The sender cannot find the first task's claim (see startTwins), so it stores a second copy of the
// signal. Only one task may consume the signal (claim/C31).
func TestSignal_RepeatForASleepingTaskIsConsumedOnce(t *testing.T) {
	for _, typeFrom := range []string{"none", `"t"`} {
		withRenewals(t, func(r *renewals) {
			r.startTwins(4*time.Minute, 2*time.Minute)
			r.signalType("", "order 7")
			w := r.deploy("t", typeFrom)
			r.signalType(typeFrom, "t")
			time.Sleep(5 * time.Minute)
			r.expect("order 7 again", " = too dear")
			r.expect("order 7", "")
			skipping := r.claim("order 7")
			if e := tasks.OfClaim(claim.Stored{Claim: skipping}, time.Now()).Workflow.Entries[1]; e.ConsumedBy != r.claim("order 7 again").ID || len(skipping.Ignored()) > 0 {
				r.t.Errorf("the journal has %+v, and the task warns of %q", e, skipping.Ignored())
			}
			r.Must(w.Signal(r.Context(), signalOf("cancel", "e2")))
			r.expect("order 7", " = too dear")
		})
	}
}

// Two tasks have the same business key. The first gets a signal during its sleep, so its WaitForSignal returns at once.
// Then -type-from is set, and the signal is sent again. If that flag gives both tasks the same type, the repeat is a
// duplicate, and must not reach the second task. If it gives them different types, it must (claim/C31).
func TestSignal_RepeatFindsATaskThatNeverWaited(t *testing.T) {
	for typeFrom, want := range map[string]string{"none": "", `"t"`: "", `if .body.month == 0 then "t" else "other" end`: " = too dear"} {
		withRenewals(t, func(r *renewals) {
			r.startTwins(2*time.Minute, 0)
			r.signalType("", "order 7")
			time.Sleep(2 * time.Minute)
			r.expect("order 7", " = too dear")
			r.deploy("t", typeFrom)
			r.signalType(typeFrom, "t")
			r.expect("order 7 again", want)
		})
	}
}

func TestSignal_SentToEachTaskIsConsumedByEach(t *testing.T) {
	const byMonth = `"month \(.body.month)"`
	for _, c := range []struct{ typeFrom, sentWith, secondType string }{{"none", "", "order 7 again"}, {byMonth, byMonth, "month 3"}} {
		withRenewals(t, func(r *renewals) {
			r.startTwins(2*time.Minute, 3*time.Minute)
			r.signalType("", "order 7")
			r.signalType(c.sentWith, c.secondType)
			r.deploy("t", c.typeFrom)
			time.Sleep(3 * time.Minute)
			r.expect("order 7", " = too dear")
			r.expect("order 7 again", " = too dear")
		})
	}
}

// Two requests send the same signal. The slow one is still writing it to an old task's claim, which has a former id.
// Meanwhile a new task with the same business key starts, and gets the signal from the other request. Only one task may
// consume the signal (claim/C31).
func TestSignal_OverlappingRequestsAreConsumedOnce(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.startTwins(0, time.Minute)
		w, slow := r.deploy("t", "none"), r.newWorker("t", "none")
		r.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "replace", Key: r.claim("order 7").ID}, Do: "delay", Delay: control.Duration(2 * time.Second), Times: 1})
		first := make(chan error)
		go func() { first <- slow.Signal(r.Context(), signalOf("cancel", "e1")) }()
		time.Sleep(500 * time.Millisecond)
		r.produce("7", `{"month":0}`)
		time.Sleep(500 * time.Millisecond)
		r.Must(w.Signal(r.Context(), signalOf("cancel", "e1")))
		r.Must(<-first)
		r.expect("", " = too dear")
		if r.expect("order 7", ""); len(r.claim("order 7").Signals) != 1 {
			r.t.Error("the requests did not overlap")
		}
	})
}

func TestSignal_IsConsumedAfterItsRecordHasFailed(t *testing.T) {
	for _, fault := range []control.Rule{{Do: "answer", Status: 403, Times: 4}, {Do: "drop", When: "after", Times: 1}} {
		withRenewals(t, func(r *renewals) {
			r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
				return oneeffect.WaitForSignal[string](wf, "cancel", time.Hour)
			}
			w := r.deploy("t", "none")
			r.start()
			fault.Match = control.Match{Service: "cosmos", Operation: "create", Contains: map[string]string{"/id": "~signal:"}}
			r.Arm(fault)
			r.Must(w.Signal(r.Context(), signalOf("cancel", "e1")))
			if time.Sleep(time.Second); r.claim("").Status == claim.StatusCompleted && fault.Status != 0 {
				r.t.Error("the signal was consumed without a record, or the retries had no pause")
			}
			time.Sleep(5 * time.Minute)
			r.expect("", " = too dear")
		})
	}
}

func TestSignal_RepeatPassesATaskThatFailedWithoutConsumingIt(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.awaitCancel(decoder.ClaimID("in", "order 7", "7"))
		r.deploy("t", "")
		r.signalType("", "order 7")
		r.startWithSubject("order 7", `{}`)
		r.deploy("t", "none")
		r.signalType("none", "t") // accepted as a repeat: the only task so far has failed, but its claim holds the signal
		r.startWithSubject("resend", `{}`)
		r.signalType("none", "t")
		time.Sleep(2 * time.Minute)
		if result := r.claim("").Result; result == nil || result.Ref != "too dear" {
			r.t.Errorf("the resend has the result %v", result)
		}
	})
}
