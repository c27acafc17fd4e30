package library_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// startUnrecorded starts a task whose message has the Subject "order 7", which is its message type. It also makes
// Cosmos DB reject the document in which workers record the message types that they have seen. A signal's sender
// therefore does not know the type, and cannot compute the claim's id.
func (r *renewals) startUnrecorded(body string) {
	r.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "create", Key: "~scopes"}, Do: "answer", Status: 403})
	r.startWithSubject("order 7", body)
}

func (r *renewals) startWithSubject(subject, body string) {
	sender, err := r.bus.NewSender("in", nil)
	r.Must(err)
	r.Must(sender.SendMessage(r.Context(), &azservicebus.Message{MessageID: new("7"), Subject: &subject, Body: []byte(body)}, nil))
	time.Sleep(10 * time.Second)
}

func TestSignal_WakesAFormerClaimOfAnUnrecordedType(t *testing.T) { // claim/C30: a signal reaches a claim with a former id
	for _, typeFrom := range []string{"none", `"t"`} {
		for _, lag := range []time.Duration{time.Millisecond, 20 * time.Second} {
			withRenewals(t, func(r *renewals) {
				r.deploy("t", "")
				r.Must(r.Hub.SetLag("claims", control.Lag{Duration: control.Duration(lag)}))
				r.startUnrecorded(`{"month":1}`)
				r.Must(r.deploy("t", typeFrom).Signal(r.Context(), signalOf("cancel", "e1")))
				time.Sleep(2 * time.Minute)
				r.expect("order 7", "1/charge = too dear")
				if err := r.newWorker("t", typeFrom).Signal(r.Context(), signalOf("cancel", "e2")); !errors.Is(err, oneeffect.ErrSignalRejected) {
					r.t.Errorf("a new signal for the finished task: %v", err)
				}
				found, err := queues.Find(r.Context(), r.OpenCosmos("taskctl").Finder(), []registry.Setup{{Consumer: "in"}}, "7")
				if err != nil || len(found) != 1 || found[0].Type != "order 7" {
					r.t.Errorf("a search for the key finds %v, %v", found, err)
				}
			})
		}
	}
}

// disconnectFor lets time pass without any connection, because months of keep-alive frames take long to simulate.
func (r *renewals) disconnectFor(d time.Duration) {
	r.stop()
	r.Must(r.bus.Close(r.Context()))
	time.Sleep(d)
	r.bus = r.ServiceBusSDK("test")
}

func TestSignal_OutlastsTheSleepOfAFormerClaimAndIsReadOnce(t *testing.T) {
	const day = 24 * time.Hour
	withRenewals(t, func(r *renewals) {
		r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
			wf.Sleep("trial", time.Duration(wf.Payload.Month)*30*day)
			return oneeffect.WaitForSignal[string](wf, "cancel", day)
		}
		r.deploy("t", "")
		r.startUnrecorded(`{"month":6}`)
		r.Must(r.deploy("t", "none").Signal(r.Context(), signalOf("cancel", "e1")))
		r.disconnectFor(180 * day)
		r.deploy("t", "none")
		r.expect("order 7", " = too dear")

		r.produce("7", `{"month":0}`)
		r.expect("", "") // the new task with the same key gets no signal, so it has no result yet
	})
}

func TestSignal_IsNotCopiedToTheFormerClaimOfAnotherMessage(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.deploy("t", "")
		r.startUnrecorded(`{"month":1,"note":"other"}`)
		w := r.deploy("t", ".body.note")
		r.Must(w.Signal(r.Context(), signalOf("cancel", "e1")))
		// This message has the same Subject and key as the first, and so the same former claim id. That claim belongs
		// to the first message, so this one is dead-lettered.
		r.startUnrecorded(`{"month":1,"note":"t"}`)
		r.Must(w.Signal(r.Context(), signalOf("cancel", "e2")))
		if c := r.claim("order 7"); len(c.Signals) > 0 {
			r.t.Errorf("the task of type other got %v", c.Signals)
		}
	})
}

// startTwins starts two tasks with one key and different Subjects. A signal's sender cannot compute their claim ids
// (see startUnrecorded). Each task sleeps for its given time, and then waits up to an hour for a signal. A task whose
// sleep is one minute skips that wait.
func (r *renewals) startTwins(first, second time.Duration) {
	r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
		wf.Sleep("trial", time.Duration(wf.Payload.Month)*time.Minute)
		if wf.Payload.Month == 1 {
			return "no wait", nil
		}
		reason, _ := oneeffect.WaitForSignal[string](wf, "cancel", time.Hour)
		return reason, nil
	}
	r.deploy("t", "")
	r.startUnrecorded(fmt.Sprintf(`{"month":%d}`, first/time.Minute))
	r.startWithSubject("order 7 again", fmt.Sprintf(`{"month":%d}`, second/time.Minute))
}

func TestSignal_FinishedFormerTaskDoesNotHideASleepingOne(t *testing.T) {
	for _, typeFrom := range []string{"none", `"t"`} {
		withRenewals(t, func(r *renewals) {
			r.startTwins(time.Minute, 10*time.Minute)
			w := r.deploy("t", typeFrom)
			time.Sleep(2 * time.Minute)
			r.expect("order 7", " = no wait")
			r.Must(w.Signal(r.Context(), signalOf("cancel", "e1")))
			time.Sleep(10 * time.Minute)
			r.expect("order 7 again", " = too dear")
			if err := w.Signal(r.Context(), signalOf("cancel", "e2")); !errors.Is(err, oneeffect.ErrSignalRejected) {
				r.t.Errorf("a new signal after both tasks have finished: %v", err)
			}
		})
	}
}

func TestSignal_RepeatReachesNoSecondTaskWithTheKey(t *testing.T) {
	for _, typeFrom := range []string{"none", `"t"`} {
		withRenewals(t, func(r *renewals) {
			r.startTwins(0, 0)
			w := r.deploy("t", typeFrom)
			signals := func() int { return len(r.claim("order 7").Signals) + len(r.claim("order 7 again").Signals) }
			for i, event := range []string{"e1", "e1", "e2", "e1", "e2"} {
				r.Must(w.Signal(r.Context(), signalOf("cancel", event)))
				if time.Sleep(10 * time.Second); signals() != min(1+i/2, 2) {
					r.t.Errorf("after request %d, the tasks have %d signals", i+1, signals())
				}
			}
			r.expect("order 7", " = too dear")
			r.expect("order 7 again", " = too dear")

			// A third task with the same key starts under the present id. It must not get the repeated signal e1.
			r.startWithSubject("order 7 later", `{"month":0}`)
			r.Must(w.Signal(r.Context(), signalOf("cancel", "e1")))
			r.expect(map[string]string{`"t"`: "t"}[typeFrom], "")

			setup := registry.Setup{Consumer: "in", TypeFrom: typeFrom}
			if found, err := queues.Find(r.Context(), r.OpenCosmos("taskctl").Finder(), []registry.Setup{setup}, "7", "t"); err != nil || len(found) != 3 {
				r.t.Errorf("a search for the key finds %d of 3 tasks: %v", len(found), err)
			}
		})
	}
}

func TestSignal_ByClaimIDDoesNotOvertakeOneByKey(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
			wf.Sleep("trial", 10*time.Minute)
			return oneeffect.WaitForSignal[string](wf, "cancel", time.Hour)
		}
		r.deploy("t", "")
		r.startWithSubject("order 7", `{}`)
		r.Must(r.deploy("t", `"t"`).Signal(r.Context(), signalOf("cancel", "e1")))
		db := r.OpenCosmos("taskctl")
		fleet, err := db.Fleet(r.Context())
		r.Must(err)
		op := &queues.Source{From: decoder.Source{Queue: "in"}, Claims: db.Claims(), Records: db.Finder(), Fleet: fleet, Timeout: time.Minute}
		// Send three signals by claim id: to the task's claim, to the placeholder claim ("t"), and to the task's again.
		for _, messageType := range []string{"order 7", "t", "order 7"} {
			_, err := op.Signal(r.Context(), tasks.Ref{ID: r.claim(messageType).ID}, tasks.SignalRequest{Name: "cancel", Value: []byte(strconv.Quote(messageType))})
			r.Must(err)
		}
		time.Sleep(10 * time.Minute)
		r.expect("order 7", " = too dear")
		if got := r.claim("order 7").Signals; len(got) != 4 || got[1].Value != `"order 7"` || got[2].Value != `"t"` {
			r.t.Errorf("the signals are %v", got)
		}
	})
}

// awaitCancel sets a workflow that waits for the signal "cancel", and then sleeps. The task with the given id fails at
// once instead.
func (r *renewals) awaitCancel(failing string) {
	r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
		if wf.ID == failing {
			return "", errors.New("a second order")
		}
		reason, _ := oneeffect.WaitForSignal[string](wf, "cancel", time.Hour)
		wf.Sleep("notice", time.Minute)
		return reason, nil
	}
}

func TestSignal_FailedResendDoesNotHideTheFormerTask(t *testing.T) {
	for typeFrom, present := range map[string]string{"none": "", `"t"`: "t"} {
		withRenewals(t, func(r *renewals) {
			r.awaitCancel(decoder.ClaimID("in", present, "7"))
			r.deploy("t", "")
			r.startUnrecorded(`{}`)
			w := r.deploy("t", typeFrom)
			r.startWithSubject("resend", `{}`)
			r.Must(w.Signal(r.Context(), signalOf("cancel", "e1")))
			time.Sleep(2 * time.Minute)
			if former, resend := r.claim("order 7"), r.claim(present); former.Result == nil || former.Result.Ref != "too dear" || resend.Status != claim.StatusFailed {
				r.t.Errorf("the former task has the result %v, and the resend is %s", former.Result, resend.Status)
			}
		})
	}
}

// A task waits under its former claim id, and a resend of its message completes under the present id. The waiting task
// then completes if it gets a signal, and is cancelled otherwise (worker/W8).
func TestSignal_FormerTaskIsNotStrandedByACompletedResend(t *testing.T) {
	for signalled, want := range map[bool]claim.Status{true: claim.StatusCompleted, false: claim.StatusCancelled} {
		withRenewals(t, func(r *renewals) {
			r.awaitCancel("")
			r.deploy("t", "")
			r.startUnrecorded(`{}`)
			w := r.deploy("t", "none")
			r.startWithSubject("resend", `{}`)
			r.Must(w.Signal(r.Context(), signalOf("cancel", "e1")))
			time.Sleep(2 * time.Minute)
			r.expect("", " = too dear")
			if signalled {
				r.Must(w.Signal(r.Context(), signalOf("cancel", "e2")))
			}
			time.Sleep(time.Hour)
			if c := r.claim("order 7"); c.Status != want || len(c.Unconsumed()) > 0 {
				r.t.Errorf("signalled %t: the former task is %s, with the signals %v", signalled, c.Status, c.Signals)
			}
			if err := w.Signal(r.Context(), signalOf("cancel", "e3")); !errors.Is(err, oneeffect.ErrSignalRejected) {
				r.t.Errorf("a new signal after both tasks have finished: %v", err)
			}
		})
	}
}

func TestSignal_RepeatAfterTheChangeReachesNoResend(t *testing.T) {
	for typeFrom, present := range map[string]string{"none": "", `"t"`: "t"} {
		withRenewals(t, func(r *renewals) {
			r.awaitCancel("")
			w := r.deploy("t", "")
			r.startUnrecorded(`{}`)
			first := signalOf("cancel", "e1")
			first.MessageType = "order 7"
			r.Must(w.Signal(r.Context(), first))
			w = r.deploy("t", typeFrom)
			r.startWithSubject("resend", `{}`)
			r.Must(w.Signal(r.Context(), signalOf("cancel", "e1")))
			if c := r.claim(present); len(c.Signals) > 0 {
				r.t.Errorf("the resend got %v", c.Signals)
			}
		})
	}
}

func TestSignal_PrefersTheDuplicateThatWaits(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.awaitCancel("")
		r.deploy("t", "")
		r.startUnrecorded(`{}`)
		r.startWithSubject("order 7 again", `{}`)
		w := r.deploy("t", "none")
		for _, event := range []string{"e1", "e2"} {
			r.Must(w.Signal(r.Context(), signalOf("cancel", event)))
			time.Sleep(time.Second)
		}
		time.Sleep(2 * time.Minute)
		r.expect("order 7", " = too dear")
		r.expect("order 7 again", " = too dear")
	})
}

// A task under a former claim id has started its compensations. It is not cancelled when a resend of its message
// completes under the present id (worker/W8).
func TestTypeFrom_CompletedResendDoesNotStopACompensation(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		refundable := time.Now().Add(time.Minute)
		r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
			r.charge(wf)
			wf.Compensate("refund", oneeffect.Idempotent(time.Hour), func(context.Context, oneeffect.Task[renewal]) error {
				if time.Now().Before(refundable) {
					return errors.New("not yet")
				}
				return nil
			})
			if wf.ID == decoder.ClaimID("in", "", "7") {
				return "shipped", nil
			}
			return "", errors.New("out of stock")
		}
		r.deploy("t", "")
		r.startUnrecorded(`{}`)
		r.deploy("t", "none")
		r.startWithSubject("resend", `{}`)
		time.Sleep(5 * time.Minute)
		if former, resend := r.claim("order 7"), r.claim(""); former.Effect() != "compensated" || resend.Status != claim.StatusCompleted {
			r.t.Errorf("the former task is %s with the effect %s, and the resend is %s", former.Status, former.Effect(), resend.Status)
		}
	})
}
