package worker

import (
	"context"
	"errors"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// Invariant claim/C12: after a cancel, no new call starts, but a running call may still record its result.
func TestCancel_WaitingTaskMakesNoCall(t *testing.T) {
	for _, test := range []struct {
		script outcomes
		run    int
		effect string
	}{
		{outcomes{throttled}, 1, journal.EffectNone},
		{outcomes{timedOut}, 1, journal.EffectUnknown},
		{outcomes{succeeded, throttled}, 1, journal.EffectPartial},
		{outcomes{rejected}, 2, journal.EffectNone}, // run 1 fails, and its replay is cancelled before it starts
	} {
		withEnv(t, func(t *testing.T, b *env) {
			b.steps("a", "b")
			b.script(test.script...)
			b.deliver(t.Context(), 1)
			b.cancel(test.run)
			b.wantEnd(taskOfRun(test.run), "", test.effect, len(test.script))
		})
	}
}

// Invariant claim/C12: after a cancel, no new call starts, but a running call may still record its result.
func TestCancel_RunningCallRecordsItsResultAndIsTheLast(t *testing.T) {
	for _, test := range []struct {
		steps   string
		outcome handler.Outcome
		effect  string
	}{
		{"", succeeded, journal.EffectApplied},
		{"a b", succeeded, journal.EffectPartial},
		{"a -b", succeeded, journal.EffectPartial},
		{"", throttled, journal.EffectNone},
		{"", rejected, journal.EffectNone},
		{"-", timedOut, journal.EffectUnknown},
		{"", crashed, journal.EffectUnknown},
	} {
		withEnv(t, func(t *testing.T, b *env) {
			b.deploy(test.steps)
			b.respond = func(context.Context, handler.Call) handler.Outcome {
				b.cancel(1)
				return b.next(&outcomes{test.outcome})
			}
			b.wantEnd(taskOfRun(1), "", test.effect, 1)
		})
	}
}

// Invariant claim/C12: after a cancel, no new call starts, but a running call may still record its result.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestCancel_BeforeCallStartedPreventsTheCall(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		b.nonIdempotent()
		b.arm(control.Rule{Match: starting, Do: "delay", Delay: control.Duration(2 * time.Second)})
		time.AfterFunc(time.Second, func() { b.cancel(1) })
		b.wantEnd(taskOfRun(1), "", journal.EffectNone, 0)
	})
}

// A cancel interrupts a running idempotent call. A non-idempotent call ("-") finishes and records its result
// (claim/C12).
func TestCancel_InterruptsOnlyAnIdempotentCall(t *testing.T) {
	for steps, effect := range map[string]string{"": journal.EffectUnknown, "-": journal.EffectApplied} {
		withEnv(t, func(t *testing.T, b *env) {
			b.deploy(steps)
			b.handler.Steps[0].Timeout = time.Hour
			b.respond = func(ctx context.Context, _ handler.Call) handler.Outcome {
				b.cancel(1)
				if errors.Is(message.Pause(ctx, b.Claims.Lease/3+time.Second), ErrCancelled) {
					return timedOut
				}
				return succeeded
			}
			b.wantEnd(taskOfRun(1), "", effect, 1)
		})
	}
}
