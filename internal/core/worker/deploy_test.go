package worker

import (
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// deploy declares the handler's steps from a space-separated list of "name" or "name:version". A name that starts
// with "-" is non-idempotent. The list "" declares a single idempotent call, and "-" a single non-idempotent call.
func (b *env) deploy(list string) {
	var names, plans []string
	for step := range strings.FieldsSeq(list) {
		name, plan, _ := strings.Cut(step, ":")
		names, plans = append(names, name), append(plans, plan)
	}
	if list == "" || list == "-" {
		names = []string{list}
	}
	b.steps(names...)
	for i, plan := range plans {
		b.handler.Steps[i].Digest = plan
	}
}

// Invariant claim/C11: a worker continues a task only if the steps that may have been applied are unchanged.
// Invariant worker/W1: a non-idempotent call is made at most once, and only after callStarted is saved.
func TestDeploy_IncompatibleHandlerMakesNoCall(t *testing.T) {
	for name, test := range map[string]struct {
		before, after string
		script        outcomes
	}{
		"finished step renamed":    {"charge mail", "payment mail", outcomes{succeeded, throttled}},
		"finished step changed":    {"a:charge b:mail", "a:mail b:charge", outcomes{succeeded, throttled}},
		"one call becomes steps":   {"", "charge mail", outcomes{timedOut}},
		"steps become one call":    {"charge mail", "", outcomes{timedOut}},
		"request changed":          {"charge:v1", "charge:v2", outcomes{timedOut}},
		"key dropped":              {"", "-", outcomes{timedOut}},
		"another step has no key":  {"a -b", "-a b", outcomes{timedOut}},
		"a second step has no key": {"-a b", "-a -b", outcomes{succeeded, timedOut}},
		"doubtful step removed":    {"a b", "a", outcomes{succeeded, timedOut}},
		"step put first":           {"b", "a b", outcomes{timedOut}},
	} {
		for _, rollback := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				withEnv(t, func(t *testing.T, b *env) {
					b.deploy(test.before)
					b.script(test.script...)
					time.Sleep(b.deliver(t.Context(), 1).Delay)
					b.deploy(test.after)
					// Lose the response to the write that marks the claim as waiting. The worker must not conclude that it has
					// acquired the claim.
					b.arm(control.Rule{Match: control.Match{Operation: "replace"}, When: "after", Do: "drop", Times: 1})
					b.deliver(t.Context(), 1)
					b.wantWaiting(claim.WaitHandlerChanged)
					if rollback {
						b.deploy(test.before)
						b.wantEnd(taskOfRun(1), "", journal.EffectApplied, len(b.handler.Steps)+1)
						return
					}
					from, start := b.hub.Last(), time.Now()
					b.wantEnd(taskOfRun(1), message.OutcomeUnknown, journal.EffectUnknown, len(test.script))
					if n, waited := b.writes(from), time.Since(start); n > 1+int(waited/(5*time.Minute)) {
						t.Errorf("%d writes in %v of waiting, want the failure and at most one per five minutes", n, waited)
					}
				})
			})
		}
	}
}

// A new version of the handler continues a task if the steps that may have been applied are unchanged (claim/C11).
func TestDeploy_HarmlessChangeGoesThrough(t *testing.T) {
	for name, test := range map[string]struct {
		before, after string
		first         handler.Outcome
	}{
		"step appended":                     {"a", "a b", timedOut},
		"non-idempotent step appended":      {"a", "a -b", timedOut},
		"two non-idempotent steps appended": {"a", "a -b -c", timedOut},
		"later step changed":                {"a -b:v1", "a c:v2", timedOut},
		"nothing was applied":               {"", "-a b", throttled},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, b *env) {
				b.deploy(test.before)
				b.script(test.first)
				b.deliver(t.Context(), 1)
				b.deploy(test.after)
				b.handler.Steps[0].Timeout /= 2
				b.wantEnd(taskOfRun(1), "", journal.EffectApplied, len(b.handler.Steps)+1)
			})
		})
	}
}

// If a claim has no stored list of steps, a changed handler may continue the task (claim/C11). But the task fails
// without another call if the change renames a finished step, or makes the pending step non-idempotent (worker/W1).
func TestDeploy_ClaimWithoutAPlan(t *testing.T) {
	for after, adopted := range map[string]bool{"a:v2 b:v2 -c": true, "renamed b -c": false, "a -b c": false} {
		withEnv(t, func(t *testing.T, b *env) {
			b.deploy("a b -c")
			b.script(succeeded, timedOut)
			b.deliver(t.Context(), 1)
			b.edit(func(c *claim.Claim) { c.Plan.Steps = nil })
			b.deploy(after)
			if adopted {
				b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 4)
			} else {
				b.wantEnd(taskOfRun(1), message.OutcomeUnknown, journal.EffectUnknown, 2)
			}
		})
	}
}

// A worker crashes during an idempotent call, and the key window passes. The next worker must not repeat the call.
// Invariant worker/W2: an idempotent call is made only within its key window, and under a valid lease.
func TestDeploy_ExpiredKeyIsNotReused(t *testing.T) {
	for _, after := range []string{"a -b", "a b"} {
		withEnv(t, func(t *testing.T, b *env) {
			b.deploy("a -b")
			b.script(crashed)
			b.deliver(t.Context(), 1)
			time.Sleep(24 * time.Hour)
			b.deploy(after)
			b.wantEnd(taskOfRun(1), message.KeyWindowPassed, journal.EffectUnknown, 1)
		})
	}
}

// If the worker has no handler for a task, it records that in the claim once. The task then waits until a worker
// has the handler (worker/W3).
func TestDeploy_MissingHandlerIsRecorded(t *testing.T) {
	withEnv(t, func(t *testing.T, b *env) {
		handlers, from := b.Handlers, b.hub.Last()
		b.Handlers = nil
		b.deliver(t.Context(), 1)
		if s := b.deliver(t.Context(), 1); s.Action != delivery.ScheduleRetry || b.writes(from) != 1 {
			t.Errorf("%s after %d writes, want a retry after one", s.Action, b.writes(from))
		}
		b.wantWaiting(claim.WaitNoHandler)
		time.Sleep(48 * time.Hour)
		b.Handlers = handlers
		if c := b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 1); c.Fence != 1 || !c.Plan.Idempotent {
			t.Errorf("fence %d, idempotent %t: want an ordinary first attempt", c.Fence, c.Plan.Idempotent)
		}
		b.Handlers = nil
		b.wantEnd(taskOfRun(1), "", journal.EffectApplied, 1)
	})
}
