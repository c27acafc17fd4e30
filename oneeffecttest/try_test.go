package oneeffecttest

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/test/support/prose"
)

func withoutResult(fn handlerFunc) func(context.Context, task) error {
	return func(ctx context.Context, t task) error {
		_, err := fn(ctx, t)
		return err
	}
}

var sendText = withoutResult(postTo("texts"))

// reminds returns the crash test of a workflow that charges, tries fn, and passes the step's effect to then.
func reminds(fn func(context.Context, task) error, then func(*flow, oneeffect.Effect) error) crashTest {
	return scenarioOf(register(func(wf *flow) (string, error) {
		charge(wf)
		return "", then(wf, oneeffect.TryStep(wf, "remind", fn))
	}), nil)
}

func goesOn(*flow, oneeffect.Effect) error { return nil }

func fallsBack(wf *flow, effect oneeffect.Effect) (err error) {
	if effect == oneeffect.EffectNone {
		wf.Sleep("pause", time.Minute)
		effect = oneeffect.TryStep(wf, "remind:2", sendText)
	}
	if effect != oneeffect.EffectApplied {
		_, err = oneeffect.RunStep(wf, "letter", idempotent, postTo("letters"))
	}
	return err
}

func TestTryStep_CrashTestPassesEveryCase(t *testing.T) {
	t.Parallel()
	if report := firstReport(t, reminds(sendText, fallsBack), ""); report != "" {
		t.Error(report)
	}
}

func TestTryStep_CrashTestAllowsALostEffect(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		crashTest
		cases string
	}{
		"gives up": {reminds(sendText, func(_ *flow, effect oneeffect.Effect) error {
			if effect != oneeffect.EffectApplied {
				return errors.New("the patient cannot be reached")
			}
			return nil
		}), "call/(crash_after|429_before)"},
		"earlier round": {scenarioOf(register(func(wf *flow) (string, error) {
			if oneeffect.TryStep(wf, "remind", sendText); wf.Payload == "a" {
				return "", wf.Continue("b")
			}
			return "", nil
		}), nil), "call/crash_(before|after)"},
		"without HTTP": {crashTest{scenario: func(*testing.T) Scenario {
			var sent atomic.Int32
			return Scenario{Type: "t", Payload: "a", Effects: func() int { return int(sent.Load()) }, Register: register(func(wf *flow) (string, error) {
				return string(oneeffect.TryStep(wf, "remind", func(context.Context, task) error { sent.Add(1); return nil })), nil
			})}
		}}, "replace/crash"},
	} {
		t.Run(name, func(t *testing.T) {
			if report := firstReport(t, test.crashTest, test.cases); report != "" {
				t.Error(report)
			}
		})
	}
}

func TestTryStep_CrashTestCatchesMistakes(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		crashTest
		cases, facts string
	}{
		"tries again after unknown": {reminds(sendText, func(wf *flow, effect oneeffect.Effect) error {
			if effect != oneeffect.EffectApplied {
				oneeffect.TryStep(wf, "again", sendText)
			}
			return nil
		}), "call/lost_response", "remind & 2 effects | EffectNone"},
		"retries":     {reminds(withoutResult(retries(postTo("texts"))), goesOn), "call/lost_response", "remind & repeated"},
		"two effects": {reminds(func(ctx context.Context, t task) error { return errors.Join(sendText(ctx, t), sendText(ctx, t)) }, goesOn), "^$", "remind & several effects"},
		"retries elsewhere": {reminds(func(ctx context.Context, t task) error {
			if sendText(ctx, t) == nil {
				return nil
			}
			return errors.Join(withoutResult(postTo("backup"))(ctx, t), errors.New("the first vendor failed"))
		}, goesOn), "call/lost_response", "remind & several effects"},
		"hides its error": {reminds(func(ctx context.Context, t task) error { _ = sendText(ctx, t); return nil }, goesOn), "call/lost_request", "effects"},
		"refunds twice": {scenarioOf(register(func(wf *flow) (string, error) {
			charge(wf)
			if oneeffect.TryStep(wf, "remind", sendText) == oneeffect.EffectApplied {
				return "", nil
			}
			_, _ = oneeffect.RunStep(wf, "pay-back", idempotent, postTo("refund"))
			return "", errors.New("the patient cannot be reached")
		}), nil), "call/429_before", "refund & 2 effects"},
		"skips the refund": {scenarioOf(register(func(wf *flow) (string, error) {
			sent := oneeffect.TryStep(wf, "remind", sendText) == oneeffect.EffectApplied
			if _, _ = oneeffect.RunStep(wf, "book", idempotent, postTo("bookings")); sent {
				wf.Compensate("undo", idempotent, withoutResult(postTo("refunds")))
			}
			return "", errors.New("called off")
		}), func(s *Scenario, _ *FakeAPI) { s.WantFailure = Compensated }), "call/429_before", "applied & compensated"},
		"refunds twice without HTTP": {crashTest{scenario: func(*testing.T) Scenario {
			var refunds atomic.Int32
			return Scenario{Type: "t", Payload: "a", Effects: func() int { return int(refunds.Load()) }, Register: register(func(wf *flow) (string, error) {
				sent := oneeffect.TryStep(wf, "remind", func(context.Context, task) error { return nil }) == oneeffect.EffectApplied
				return oneeffect.RunStep(wf, "refund", oneeffect.AtMostOnce(), func(context.Context, task) (string, error) {
					if refunds.Add(1); !sent {
						refunds.Add(1)
					}
					return "", nil
				})
			})}
		}}, "replace/crash", "2 effects"},
		"panics on the other path": {reminds(sendText, func(_ *flow, effect oneeffect.Effect) error {
			if effect != oneeffect.EffectApplied {
				panic("untested")
			}
			return nil
		}), "call/lost_request", "WorkflowStopped"},
	} {
		t.Run(name, func(t *testing.T) {
			if report := firstReport(t, test.crashTest, test.cases); !prose.Names(report, test.facts) {
				t.Errorf("the report does not name %s: %q", test.facts, report)
			}
		})
	}
}
