package oneeffect_test

import (
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/claim"
	"oneeffect/internal/diagram"
	"oneeffect/internal/standalone"
)

// signalType sends the signal "cancel" with the idempotency key "e1" to the task with a message type.
func (r *renewals) signalType(typeFrom, messageType string) {
	s := signalOf("cancel", "e1")
	s.MessageType = messageType
	r.Must(r.newWorker("t", typeFrom).Signal(r.Context(), s))
}

// Two sleeping tasks have the same key, and one has a signal. The signal is repeated after -type-from was set. Its
// sender cannot see the first copy, and stores a second. Only one task may consume the signal (claim/C31).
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
			if e := diagram.WorkflowOf(&skipping).Entries[1]; e.ConsumedBy != r.claim("order 7 again").ID || len(skipping.Ignored()) > 0 {
				r.t.Errorf("the journal has %+v, and the task warns of %q", e, skipping.Ignored())
			}
			r.Must(w.Signal(r.Context(), signalOf("cancel", "e2")))
			r.expect("order 7", " = too dear")
		})
	}
}

// Two tasks have the same key. The first gets a signal during its sleep, and so consumes it without waiting. The signal
// is repeated after -type-from was set. It reaches the second task only if that flag gives the two tasks different
// types (claim/C31).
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

// Two requests send the same signal. While the first is still writing it to a claim with a former id, a new task with
// the same key starts, and gets the signal from the second. Only one task may consume it (claim/C31).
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
		r.awaitCancel(standalone.ClaimID("in", "order 7", "7"))
		r.deploy("t", "")
		r.signalType("", "order 7")
		r.startWithSubject("order 7", `{}`)
		r.deploy("t", "none")
		r.signalType("none", "t") // succeeds, because the only task has the signal
		r.startWithSubject("resend", `{}`)
		r.signalType("none", "t")
		time.Sleep(2 * time.Minute)
		if result := r.claim("").Result; result == nil || result.Ref != "too dear" {
			r.t.Errorf("the resend has the result %v", result)
		}
	})
}
