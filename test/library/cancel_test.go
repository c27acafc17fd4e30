package library_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/fixture/services"
)

var order7 = oneeffect.Ref{Key: "7", MessageType: "t"}

func (r *renewals) expectCancelled(messageType, effect string) {
	r.t.Helper()
	if c := r.claim(messageType); c.Status != claim.StatusCancelled || c.Effect() != effect {
		r.t.Errorf("the claim of type %q is %s with the effect %s, want CANCELLED and %s", messageType, c.Status, c.Effect(), effect)
	}
}

// A cancelled workflow rejects signals, and its claim outlasts its timer (claim/C32).
func TestCancel_OutlastsTheTimerOfAWorkflow(t *testing.T) {
	const day = 24 * time.Hour
	withRenewals(t, func(r *renewals) {
		r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
			r.charge(wf)
			_, _ = oneeffect.WaitForSignal[string](wf, "cancel", 200*day)
			r.t.Error("the workflow has continued")
			return "", nil
		}
		w := r.deploy("t", "none")
		r.start()
		r.Must(w.Cancel(r.Context(), order7))
		if err := w.Signal(r.Context(), signalOf("cancel", "e1")); !errors.Is(err, oneeffect.ErrSignalRejected) {
			r.t.Errorf("a signal after the cancel: %v", err)
		}
		r.disconnectFor(201 * day)
		r.deploy("t", "none")
		r.expect("", "1/charge")
		r.expectCancelled("", journal.EffectPartial)
	})
}

func TestCancel_PrecedesTheMessageWithoutARunningWorker(t *testing.T) {
	for _, signalled := range []bool{false, true} {
		withRenewals(t, func(r *renewals) {
			webhook := r.newWorker("", "none")
			if signalled {
				r.Must(webhook.Signal(r.Context(), signalOf("skip", "e1")))
			}
			r.Must(webhook.Cancel(r.Context(), order7))
			r.Must(webhook.Cancel(r.Context(), order7))
			r.deploy("t", "none")
			r.start()
			r.expect("", "")
			if c := r.claim(""); !c.CancelledEarly() {
				r.t.Errorf("got %+v", c)
			}
		})
	}
}

// A cancel waits for the call in progress, and no later call starts (claim/C32).
func TestCancel_WaitsForACall(t *testing.T) {
	for _, last := range []bool{false, true} {
		withRenewals(t, func(r *renewals) {
			returned := make(chan struct{})
			r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
				_, err := oneeffect.RunStep(wf, "ship", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[renewal]) (struct{}, error) {
					defer close(returned)
					time.Sleep(15 * time.Second)
					return struct{}{}, nil
				})
				if !last {
					r.charge(wf)
				}
				return "shipped", err
			}
			w := r.deploy("t", "none")
			r.start()
			err := w.Cancel(r.Context(), order7)
			select {
			case <-returned:
			default:
				r.t.Error("the cancel has returned during the call")
			}
			if last {
				if !errors.Is(err, oneeffect.ErrTaskCompleted) || !errors.Is(err, oneeffect.ErrCancelRejected) {
					r.t.Errorf("a cancel of the last call: %v", err)
				}
				r.expect("", " = shipped")
				return
			}
			r.Must(err)
			r.expect("", "")
			r.expectCancelled("", journal.EffectPartial)
		})
	}
}

func TestCancel_StopsEveryFormerClaimAndAResend(t *testing.T) {
	for typeFrom, presentType := range map[string]string{"none": "", `"t"`: "t"} {
		withRenewals(t, func(r *renewals) {
			r.startTwins(0, 0)
			r.Must(r.deploy("t", typeFrom).Cancel(r.Context(), order7))
			r.expectCancelled("order 7", journal.EffectNone)
			r.expectCancelled("order 7 again", journal.EffectNone)
			r.startWithSubject("a resend", `{"month":1}`)
			r.expect(presentType, "")
			r.expectCancelled(presentType, journal.EffectNone)
		})
	}
}

func TestCancel_RejectsATaskThatItCannotIdentify(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
			wf.Sleep("trial", time.Hour) // a sleep stores no message that would show its type
			return "", nil
		}
		w := r.deploy("t", "")
		r.startWithSubject("order 7", `{"month":1}`)
		for _, ref := range []oneeffect.Ref{{MessageType: "t"}, {Key: "8"}, order7} {
			if err := w.Cancel(r.Context(), ref); !errors.Is(err, oneeffect.ErrCancelRejected) {
				r.t.Errorf("%+v: %v", ref, err)
			}
		}
		err := r.deploy("t", `"t"`).Cancel(r.Context(), order7)
		if !errors.Is(err, oneeffect.ErrCancelRejected) || !strings.Contains(err.Error(), r.claim("order 7").ID) {
			r.t.Errorf("a task of an unknown type: %v", err)
		}
	})
}

// A worker obeys the cancel of a key, although the cancel has missed the task's former claim (claim/C32).
func TestCancel_ReachesAFormerClaimThroughItsWorker(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.deploy("t", "")
		r.startWithSubject("order 7", `{"month":1}`)
		r.stop()
		manager := claim.Manager{Store: r.OpenCosmos("operator").Claims(), Timeout: time.Minute}
		early := claim.Claim{ID: decoder.ClaimID("in", "", "7"), Origin: &claim.Origin{Consumer: "in", Key: "7"}, Status: claim.StatusInProgress, Released: true, Run: 1, TTL: 86400}
		_, _, err := manager.Stop(r.Context(), early.ID, claim.StopRequest{Absent: &early})
		r.Must(err)
		r.stop = nil
		r.deploy("t", "none")
		time.Sleep(15 * time.Minute)
		r.expect("", "1/charge")
		r.expectCancelled("order 7", journal.EffectPartial)
	})
}

func (r *renewals) operator() *queues.Source {
	c := services.Open(r.Fixture, "taskctl")
	return &queues.Source{From: decoder.Source{Queue: "in"}, Bus: c.ServiceBus, Claims: c.Cosmos.Claims(), Records: c.Cosmos.Finder(), Timeout: time.Minute}
}

func TestSignal_IsStoredWhileItsTaskIsFailed(t *testing.T) {
	for _, actions := range []string{"signal replay", "discard signal replay", "replay signal", "repair signal"} {
		withRenewals(t, func(r *renewals) {
			down := true
			r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
				_, err := oneeffect.RunStep(wf, "book", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[renewal]) (struct{}, error) {
					if down {
						return struct{}{}, oneeffect.Permanent(errors.New("rejected"))
					}
					return struct{}{}, nil
				})
				if err != nil {
					return "", err
				}
				return oneeffect.WaitForSignal[string](wf, "cancel", time.Hour)
			}
			r.deploy("t", "none")
			r.start()
			r.stop()
			r.stop, down = nil, false
			op := r.operator()
			letter := tasks.Action{Selection: tasks.Selection{IDs: []string{r.claim("").ID}}}
			for action := range strings.FieldsSeq(actions) {
				var err error
				switch action {
				case "signal":
					err = r.newWorker("", "").Signal(r.Context(), signalOf("cancel", "e1"))
				case "discard":
					err = op.RecordDiscard(r.Context(), new(r.claim("")))
				case "replay":
					_, err = op.Replay(r.Context(), letter, deadletter.ReplayOptions{})
				case "repair":
					_, err = op.Replay(r.Context(), letter, deadletter.ReplayOptions{Body: []byte(`{"month":2}`)})
				}
				r.Must(err)
			}
			r.deploy("t", "none")
			r.expect("", " = too dear")
		})
	}
}

func TestDiscard_HidesNoWait(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.deploy("t", "none")
		r.start()
		op, waiting := r.operator(), r.claim("")
		duplicate := deadletter.Message{Run: 1}
		duplicate.Reason, duplicate.OriginalID = "TTLExpiredException", waiting.Origin.MessageID
		if duplicate.Judge(&claim.Stored{Claim: waiting}, time.Now()); duplicate.CarriesTask() {
			r.t.Error("the discard of an expired duplicate would be recorded")
		}
		r.Must(op.RecordDiscard(r.Context(), &waiting)) // as release 0.4.0 did
		if waiting, err := op.Waiting(r.Context(), tasks.Filter{Limit: 10}); err != nil || len(waiting.Tasks) != 1 {
			r.t.Errorf("%d tasks are listed as waiting, %v", len(waiting.Tasks), err)
		}
	})
}
