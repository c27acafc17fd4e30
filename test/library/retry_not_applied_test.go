package library_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/oneeffecttest"
	"oneeffect/test/support/prose"
)

// With RetryIfNotApplied, a burst of 429s or 401s dead-letters no email, and each is sent once (worker/W20).
func TestRetryIfNotApplied_OutlastsABurst(t *testing.T) {
	const emails = 11
	once, option, send := oneeffect.AtMostOnce(), oneeffect.RetryIfNotApplied(), posts("emails")
	withResult := func(ctx context.Context, t anyTask) (int, error) { return 1, send(ctx, t) }
	for name, register := range map[string]func(*oneeffect.Worker){
		"one call": func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", once, withResult, option) },
		"list's default": func(w *oneeffect.Worker) {
			oneeffect.AddStep(oneeffect.HandleSteps[json.RawMessage](w, "t", option), "s", once, withResult)
		},
		"workflow's step": func(w *oneeffect.Worker) {
			oneeffect.HandleWorkflow(w, "t", func(wf *parentFlow) (int, error) { return oneeffect.RunStep(wf, "s", once, withResult, option) })
		},
	} {
		for _, status := range []int{http.StatusTooManyRequests, http.StatusUnauthorized} {
			t.Run(fmt.Sprint(name, "/", status), func(t *testing.T) {
				var sent atomic.Int32
				var until time.Time
				o := oneeffecttest.Options{Config: existingQueue, Register: register, Downstream: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					if time.Now().Before(until) {
						w.WriteHeader(status)
					} else {
						sent.Add(1)
					}
				})}
				oneeffecttest.Run(t, o, func(t *testing.T, sys *oneeffecttest.System) {
					until = time.Now().Add(25 * time.Second)
					for n := range emails {
						sys.Send(oneeffecttest.Message{Body: fmt.Sprint(n)})
					}
					sys.Drain()
					if letters, late := sys.DeadLetters(), time.Since(until); len(letters) > 0 || sent.Load() != emails || late > 5*time.Minute {
						t.Errorf("%d emails, the last %v after the burst, and the dead letters %v", sent.Load(), late, letters)
					}
				})
			})
		}
	}
}

// Any doubt still dead-letters the call, even if the handler asks for a retry (worker/W20).
func TestRetryIfNotApplied_DoubtIsFinal(t *testing.T) {
	for name, fn := range map[string]tryFunc{
		"503":                      posts("503"),
		"timeout":                  posts("hang"),
		"429 after a 201":          posts("201", "429"),
		"RetryAfter after timeout": func(ctx context.Context, t anyTask) error { return oneeffect.RetryAfter(0, posts("hang")(ctx, t)) },
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int32
			o := oneeffecttest.Options{Config: existingQueue, Downstream: statusAPI, Register: func(w *oneeffect.Worker) {
				oneeffect.Handle(w, "t", oneeffect.AtMostOnce(), func(ctx context.Context, t anyTask) (int, error) {
					calls.Add(1)
					return 0, fn(ctx, t)
				}, oneeffect.RetryIfNotApplied())
			}}
			oneeffecttest.Run(t, o, func(t *testing.T, sys *oneeffecttest.System) {
				sys.Send(oneeffecttest.Message{Body: "1"})
				sys.Drain()
				if r := sys.Results()[0]; r.Reason != "OutcomeUnknown" || calls.Load() != 1 {
					t.Errorf("%d calls, and the result %+v", calls.Load(), r)
				}
			})
		})
	}
}

// A workflow's default repeats no TryStep (worker/W15), and leaves its idempotent steps valid.
func TestRetryIfNotApplied_DefaultSkipsOtherSteps(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.deployHandlers(func(w *oneeffect.Worker) {
			oneeffect.HandleWorkflow(w, "t", func(wf *parentFlow) (string, error) {
				_, _ = oneeffect.RunStep(wf, "charge", idempotent, h.mailer("charged"))
				return string(oneeffect.TryStep(wf, "text", func(ctx context.Context, t anyTask) error {
					return oneeffect.RetryAfter(0, h.tries("throttled")(ctx, t))
				})), nil
			}, oneeffect.RetryIfNotApplied())
		})
		h.produce("7", "1")
		h.expect(time.Minute, "charged key throttled", "none", "")
	})
}

func TestRetryIfNotApplied_RejectsACallThatIsRetriedAnyway(t *testing.T) {
	w := oneeffect.NewWorker(existingQueue)
	oneeffect.Handle(w, "t", idempotent, postNumber, oneeffect.RetryIfNotApplied())
	if err := w.Run(t.Context()); !prose.Names(fmt.Sprint(err), "RetryIfNotApplied & AtMostOnce") {
		t.Errorf("got %v", err)
	}
}
