package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/oneeffecttest"
)

type anyTask = oneeffect.Task[json.RawMessage]

// mailer returns a call that carries out the orders of brood.act in turn. It records its key, if it gets one.
func (b *brood) mailer(orders ...string) func(context.Context, anyTask) (string, error) {
	next := make(chan string, len(orders))
	for _, order := range orders {
		next <- order
	}
	close(next)
	return func(_ context.Context, t anyTask) (string, error) {
		if t.IdempotencyKey != "" {
			_, _ = b.act("key")
		}
		return b.act(<-next)
	}
}

// mailForms are the ways to declare a call. Each has its own path through the worker.
var mailForms = map[string]func(*household, oneeffect.Idempotency, ...string){
	"handler": func(h *household, declared oneeffect.Idempotency, orders ...string) {
		h.deployHandlers(func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", declared, h.mailer(orders...)) })
	},
	"before a step with a key": func(h *household, declared oneeffect.Idempotency, orders ...string) {
		h.deployHandlers(func(w *oneeffect.Worker) {
			steps := oneeffect.HandleSteps[json.RawMessage](w, "t")
			mail := oneeffect.AddStep(steps, "mail", declared, h.mailer(orders...))
			oneeffect.AddStep(steps, "file", idempotent, func(_ context.Context, t anyTask) (string, error) { return mail.Result(t) })
		})
	},
	"workflow": func(h *household, declared oneeffect.Idempotency, orders ...string) {
		mail := h.mailer(orders...)
		h.deploy(func(wf *parentFlow) (string, error) { return oneeffect.RunStep(wf, "mail", declared, mail) })
	},
}

// An at-least-once call is retried and replayed without a key, a key window or an assertion. Its unanswered call stays
// unknown after a rejection (worker/W13).
func TestAtLeastOnce_IsRepeatedAtAnyTime(t *testing.T) {
	for name, deploy := range mailForms {
		t.Run(name, func(t *testing.T) {
			inHousehold(t, func(h *household) {
				deploy(h, oneeffect.AtLeastOnce(), "lose", "refuse")
				h.produce("7", "1")
				h.expect(time.Minute, "lose refuse", "FAILED", "DownstreamRejected")
				h.stop()
				time.Sleep(25 * time.Hour)
				if c := h.read(parentID); c.Effect() != journal.EffectUnknown || c.Replay(time.Now()) != claim.ReplaySafe {
					h.t.Errorf("effect %s, eligibility %d; want unknown, and safe to replay", c.Effect(), c.Replay(time.Now()))
				}
				deploy(h, oneeffect.AtLeastOnce(), "lose", "sent")
				h.resubmit("1")
				h.expect(time.Minute, "lose lose refuse sent", "sent", "")
			})
		})
	}
}

// Redeclaring a call that is in doubt is a changed handler (claim/C11).
func TestAtLeastOnce_RedeclaredInDoubt(t *testing.T) {
	for _, form := range []string{"handler", "workflow"} {
		for _, test := range []struct {
			was, is oneeffect.Idempotency
			calls   string
		}{
			{idempotent, oneeffect.AtLeastOnce(), "key lose"},
			{oneeffect.AtLeastOnce(), idempotent, "lose"},
			{oneeffect.AtLeastOnce(), oneeffect.AtMostOnce(), "lose"},
		} {
			inHousehold(t, func(h *household) {
				mailForms[form](h, test.was, "lose")
				h.produce("7", "1")
				h.expect(time.Second, test.calls, "retrying", "")
				mailForms[form](h, test.is, "sent")
				h.expect(time.Minute, test.calls, "handler-changed", "")
			})
		}
	}
}

func TestAtLeastOnce_MayBeACompensationButHasNone(t *testing.T) {
	for step, want := range map[oneeffect.Idempotency]struct{ calls, dead, effect string }{
		oneeffect.AtMostOnce():  {"first lose sent", "WorkflowFailed", journal.EffectCompensated},
		oneeffect.AtLeastOnce(): {"first", "WorkflowStopped & invite & AtLeastOnce", journal.EffectPartial},
	} {
		inHousehold(t, func(h *household) {
			mail := h.mailer("first", "lose", "sent")
			h.deploy(func(wf *parentFlow) (string, error) {
				_, _ = oneeffect.RunStep(wf, "invite", step, mail)
				wf.Compensate("apologise", oneeffect.AtLeastOnce(), func(ctx context.Context, t anyTask) error {
					_, err := mail(ctx, t)
					return err
				})
				return "", errors.New("called off")
			})
			h.produce("7", "1")
			h.expect(time.Minute, want.calls, "FAILED", want.dead)
			if c := h.read(parentID); c.Effect() != want.effect {
				h.t.Errorf("effect %s, want %s", c.Effect(), want.effect)
			}
		})
	}
}

func TestAtLeastOnce_ChildNeedsNoOperator(t *testing.T) {
	inHousehold(t, func(h *household) {
		h.deployHandlers(func(w *oneeffect.Worker) {
			oneeffect.HandleWorkflow(w, "t", gathers(childList("mail:a")))
			oneeffect.Handle(w, "mail", oneeffect.AtLeastOnce(), h.mailer("lose", "sent"))
		})
		h.produce("7", "1")
		h.expect(time.Minute, "lose sent", "[sent]", "")
	})
}

// Timeouts open the circuit breaker, whose trials must spend the tries too (worker/W14).
func TestAtLeastOnce_TrialsSpendTries(t *testing.T) {
	const tasks, attempts, byDefault = 2, 4, 8
	repeats, limited, soon := oneeffect.AtLeastOnce(), oneeffect.WithAttempts(attempts), oneeffect.WithBackoff(time.Second, time.Second)
	for name, c := range map[string]struct {
		register func(*oneeffect.Worker)
		retry    string
		tries    int
	}{
		"yaml":         {retry: "{attempts: 4}", tries: attempts},
		"yaml default": {retry: "{backoff: 1s..1s}", tries: byDefault},
		"go":           {register: func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", repeats, postNumber, limited) }, tries: attempts},
		"go default":   {register: func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", repeats, postNumber, soon) }, tries: byDefault},
		"workflow": {tries: attempts, register: func(w *oneeffect.Worker) {
			oneeffect.HandleWorkflow(w, "t", func(wf *oneeffect.Workflow[int]) (struct{}, error) {
				return oneeffect.RunStep(wf, "text", repeats, postNumber)
			}, limited)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int32
			o := oneeffecttest.Options{Config: existingQueue, Register: c.register}
			if c.register == nil {
				o.Config.HandlersYAML = fmt.Appendf(nil, `[{type: t, request: {url: "https://api.example"}, idempotency: {honoured: false, atLeastOnce: true}, retry: %s}]`, c.retry)
			}
			o.Downstream = http.HandlerFunc(func(_ http.ResponseWriter, _ *http.Request) {
				calls.Add(1)
				time.Sleep(time.Minute)
			})
			oneeffecttest.Run(t, o, func(t *testing.T, sys *oneeffecttest.System) {
				for n := range tasks {
					sys.Send(oneeffecttest.Message{Body: fmt.Sprint(n)})
				}
				sys.Drain()
				wantCalls, wantDead := int32(c.tries*tasks), tasks
				if calls.Load() != wantCalls || len(sys.DeadLetters()) != wantDead {
					t.Errorf("%d calls and %d dead letters, want %d and %d", calls.Load(), len(sys.DeadLetters()), wantCalls, wantDead)
				}
			})
		})
	}
}
