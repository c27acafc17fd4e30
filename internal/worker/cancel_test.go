package worker

import (
	"context"
	"errors"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/claim"
	"oneeffect/internal/message"
)

func TestCancel_WaitingTaskMakesNoCall(t *testing.T) { // C12
	for _, test := range []struct {
		script outcomes
		run    int
		effect string
	}{
		{outcomes{throttled}, 1, claim.EffectNone},
		{outcomes{timedOut}, 1, claim.EffectUnknown},
		{outcomes{succeeded, throttled}, 1, claim.EffectPartial},
		{outcomes{rejected}, 2, claim.EffectNone}, // cancelled after a replay
	} {
		inBubble(t, func(t *testing.T, b *bench) {
			b.steps("a", "b")
			b.script(test.script...)
			b.deliver(t.Context(), 1)
			b.cancel(test.run)
			b.wantEnd(taskOfRun(test.run), "", test.effect, len(test.script))
		})
	}
}

func TestCancel_RunningCallRecordsItsResultAndIsTheLast(t *testing.T) { // C12
	for _, test := range []struct {
		steps   string
		outcome message.Outcome
		effect  string
	}{
		{"", succeeded, claim.EffectApplied},
		{"a b", succeeded, claim.EffectPartial},
		{"a -b", succeeded, claim.EffectPartial},
		{"", throttled, claim.EffectNone},
		{"", rejected, claim.EffectNone},
		{"-", timedOut, claim.EffectUnknown},
		{"", crashed, claim.EffectUnknown},
	} {
		inBubble(t, func(t *testing.T, b *bench) {
			b.deploy(test.steps)
			b.answer = func(context.Context, message.Call) message.Outcome {
				b.cancel(1)
				return b.next(&outcomes{test.outcome})
			}
			b.wantEnd(taskOfRun(1), "", test.effect, 1)
		})
	}
}

func TestCancel_BeforeCallStartedPreventsTheCall(t *testing.T) { // C12 W1
	inBubble(t, func(t *testing.T, b *bench) {
		b.keyless()
		b.arm(control.Rule{Match: starting, Do: "delay", Delay: control.Duration(2 * time.Second)})
		time.AfterFunc(time.Second, func() { b.cancel(1) })
		b.wantEnd(taskOfRun(1), "", claim.EffectNone, 0)
	})
}

func TestCancel_InterruptsOnlyAnIdempotentCall(t *testing.T) { // C12
	for steps, effect := range map[string]string{"": claim.EffectUnknown, "-": claim.EffectApplied} {
		inBubble(t, func(t *testing.T, b *bench) {
			b.deploy(steps)
			b.declared.Timeout = time.Hour
			b.answer = func(ctx context.Context, _ message.Call) message.Outcome {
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
