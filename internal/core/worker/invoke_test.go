package worker

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// These tests cover what Go handlers can do and YAML handlers cannot.

// inBothWays runs a test twice: with a handler that promises to return as soon as its context is cancelled
// (Step.HonoursContext), and with a handler that does not.
func inBothWays(t *testing.T, test func(t *testing.T, b *env)) {
	for _, prompt := range []bool{false, true} {
		t.Run(fmt.Sprintf("prompt %t", prompt), func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.handler.Steps[0].HonoursContext = prompt
				test(t, b)
			})
		})
	}
}

// A handler's panic is an unknown outcome. A non-idempotent task is dead-lettered (worker/W1). An idempotent task is
// retried (worker/W2), and the failure is counted (claim/C8).
func TestPanic_EndsOnlyItsCall(t *testing.T) {
	for _, test := range []struct {
		keyed bool
		words any
	}{{true, "no such customer"}, {false, "no such customer"}, {false, errors.New("no such customer")}} {
		t.Run(fmt.Sprintf("idempotent %t %T", test.keyed, test.words), func(t *testing.T) {
			inBothWays(t, func(t *testing.T, b *env) {
				if !test.keyed {
					b.nonIdempotent()
				}
				b.respond = func(context.Context, handler.Call) handler.Outcome { panic(test.words) }
				s := b.deliver(t.Context(), 1)
				if !test.keyed {
					if s.Action != delivery.DeadLetter || s.Reason != message.OutcomeUnknown || !strings.Contains(s.Description, "no such customer") {
						t.Errorf("%s %s %q, want it dead-lettered as %s with the panic", s.Action, s.Reason, s.Description, message.OutcomeUnknown)
					}
					return
				}
				if current := b.stored(); s.Action != delivery.ScheduleRetry || !current.Released || current.Pending.Failures != 1 {
					t.Errorf("%s, released %t, failures %d, want it retried later and counted", s.Action, current.Released, current.Pending.Failures)
				}
			})
		})
	}
}

// The worker stops waiting for a handler that ignores cancellation. The claim is not released: the lease expires,
// and the attempt counts as interrupted. A non-idempotent call is not repeated.
// Invariant claim/C8: attempts are counted when they start, so even a task that kills its worker eventually fails.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestInvoke_AbandonsStuckHandler(t *testing.T) {
	for _, keyed := range []bool{true, false} {
		t.Run(fmt.Sprintf("idempotent %t", keyed), func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				if !keyed {
					b.nonIdempotent()
				}
				begins, never := make(chan struct{}), make(chan struct{})
				b.respond = func(context.Context, handler.Call) handler.Outcome {
					close(begins)
					<-never
					return handler.Outcome{Kind: handler.Applied}
				}
				begun := time.Now()
				s := b.deliver(t.Context(), 1)
				<-begins
				if took := time.Since(begun); took != b.handler.Steps[0].Timeout+b.CleanupTimeout {
					t.Errorf("it took %v, want timeout and settle timeout", took)
				}
				short, cancel := context.WithTimeout(t.Context(), time.Second)
				if err := b.Wait(short); err == nil {
					t.Error("Wait says that no handler runs any more")
				}
				cancel()
				current := b.stored()
				if keyed && (s.Action != delivery.ScheduleRetry || current.Released || current.Starts != 1 || current.Status != claim.StatusInProgress) {
					t.Errorf("%s, claim %+v, want it retried later until the lease has ended", s.Action, current)
				}
				if !keyed && (s.Action != delivery.DeadLetter || s.Reason != message.OutcomeUnknown) {
					t.Errorf("%s %s, want it dead-lettered as %s", s.Action, s.Reason, message.OutcomeUnknown)
				}
				if keyed {
					b.respond = func(context.Context, handler.Call) handler.Outcome {
						return handler.Outcome{Kind: handler.Applied}
					}
					time.Sleep(s.Delay)
					if s := b.deliver(t.Context(), 2); s.Action != delivery.Complete || b.stored().Fence != 2 {
						t.Errorf("%s %s, fence %d: want the next delivery to take over", s.Action, s.Reason, b.stored().Fence)
					}
				}
				close(never)
				if err := b.Wait(t.Context()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A result that is too large to store is replaced by its digest. A redelivery publishes the same digest (claim/C2).
func TestResults_OversizedValueBecomesDigest(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.respond = func(context.Context, handler.Call) handler.Outcome {
			return handler.Outcome{Kind: handler.Applied, Result: handler.Result{Ref: "/c/1", Value: jsontext.Value(`"` + strings.Repeat("x", 5<<20) + `"`)}}
		}
		if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete {
			t.Fatalf("%s %s", s.Action, s.Description)
		}
		first := *b.stored().Result
		if first.Value != nil || !strings.HasPrefix(first.Omitted, "sha256:") || first.Ref != "/c/1" {
			t.Errorf("result %+.200v", first)
		}
		if s := b.deliver(t.Context(), 2); s.Action != delivery.Complete || len(b.published) != 2 {
			t.Errorf("%s, published %d", s.Action, len(b.published))
		}
		for _, m := range b.published {
			if !strings.Contains(string(m.Body), first.Digest) {
				t.Errorf("published without the digest %s: %s", first.Digest, m.Body)
			}
		}
	})
}

// A handler may describe a failure with any text, even megabytes or invalid UTF-8. The claim, the event and the dead
// letter store only one short line. So the task can always be marked as failed (claim/C8), and its failure can always
// be stored and published (worker/D1).
func TestInvoke_TruncatesDescriptions(t *testing.T) {
	for name, words := range map[string]string{"no text": "\xff\xfe", "megabytes": strings.Repeat("x", 3<<20), "lines": "one\r\ntwo"} {
		for how, answer := range map[string]func() handler.Outcome{
			"refused": func() handler.Outcome {
				return handler.Outcome{Kind: handler.NotApplied, Report: handler.Report{Description: words}}
			},
			"panics": func() handler.Outcome { panic(words) },
		} {
			t.Run(name+" "+how, func(t *testing.T) {
				withEnv(t, func(t *testing.T, b *env) {
					b.nonIdempotent()
					b.respond = func(context.Context, handler.Call) handler.Outcome { return answer() }
					s := b.deliver(t.Context(), 1)
					if s.Action != delivery.DeadLetter || b.stored().Status != claim.StatusFailed || len(b.published) != 1 {
						t.Fatalf("%s, claim %s, %d events, want it failed, published and dead-lettered", s.Action, b.stored().Status, len(b.published))
					}
					if got := b.stored().Failure.Description; len(got) > message.MaxDescription || strings.ContainsAny(got, "\r\n") {
						t.Errorf("a description of %d bytes, want one short line", len(got))
					}
				})
			})
		}
	}
}

// If a call was applied but its result cannot be stored, the task still completes, and the call is not repeated
// (claim/C2).
func TestResults_UnstorableValueStillCompletes(t *testing.T) {
	for name, o := range map[string]handler.Outcome{
		"a value that is no JSON":  {Result: handler.Result{Ref: "/c/1", Value: jsontext.Value(`{"a":1,"a":2}`)}},
		"a reference that is none": {Result: handler.Result{Ref: "\xff"}},
		"a reference without end":  {Result: handler.Result{Ref: strings.Repeat("x", 3<<20)}},
	} {
		for _, steps := range [][]string{nil, {"customer", "mail"}} {
			t.Run(fmt.Sprintf("%s %v", name, steps), func(t *testing.T) {
				withEnv(t, func(t *testing.T, b *env) {
					if steps != nil {
						b.steps(steps...)
					}
					o.Kind = handler.Applied
					b.respond = func(context.Context, handler.Call) handler.Outcome { return o }
					if s := b.deliver(t.Context(), 1); s.Action != delivery.Complete || len(b.calls) != max(1, len(steps)) {
						t.Errorf("%s %s after %d calls, want it completed", s.Action, s.Description, len(b.calls))
					}
				})
			})
		}
	}
}

// A panic's value may be the payload, so only errors and strings are reported.
func TestPanic_DoesNotRevealPayload(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.nonIdempotent()
		var log strings.Builder
		b.Log = slog.New(slog.NewJSONHandler(&log, nil))
		b.respond = func(_ context.Context, c handler.Call) handler.Outcome {
			c.Payload = jsontext.Value(`{"card":"4111"}`)
			panic(c)
		}
		s := b.deliver(t.Context(), 1)
		for where, text := range map[string]string{"log": log.String(), "dead letter": s.Description, "claim": b.stored().Failure.Description} {
			if strings.Contains(text, "4111") || !strings.Contains(text, "a message.Call") {
				t.Errorf("%s: %s", where, text)
			}
		}
	})
}

// A parse error may be as long as the message, so it is cut to one line.
func TestDecode_ErrorIsOneLine(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		long := strings.Repeat("secret ", 10_000)
		for name, body := range map[string]string{
			"a name twice":   `{"` + long + `":1,"` + long + `":2}`,
			"a deep mistake": `{"` + long + `":[1e400]}`,
			"a long number":  `[` + strings.Repeat("9", 100_000) + `]`,
		} {
			s := b.Handle(t.Context(), delivery.Delivery{Body: []byte(body), Count: 1, LockedAt: time.Now(), Received: time.Now()})
			if s.Action != delivery.DeadLetter || s.Reason != message.InvalidMessage || len(s.Description) > message.MaxDescription {
				t.Errorf("%s: %s %s with %d bytes", name, s.Action, s.Reason, len(s.Description))
			}
		}
	})
}
