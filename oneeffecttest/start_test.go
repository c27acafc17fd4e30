package oneeffecttest

import (
	"context"
	"crypto/rand"
	"errors"
	"testing"
	"time"

	"oneeffect"
)

func TestStart_AndWaitInVirtualTime(t *testing.T) {
	t.Parallel()
	var own *oneeffect.Worker
	register := func(w *oneeffect.Worker) {
		own = w
		sleeps(10 * day)(w)
		oneeffect.Handle(w, "posts", idempotent, post)
		oneeffect.Handle(w, "fails", idempotent, func(context.Context, task) (int, error) { return 0, oneeffect.Permanent(errors.New("no")) })
	}
	Run(t, Options{Register: register, Config: onQueue, Downstream: &FakeAPI{}}, func(t *testing.T, s *System) {
		if at := time.Now().UTC(); !at.Equal(at.Truncate(day)) {
			t.Errorf("the test begins at %v, want midnight", at)
		}
		start := func(w *oneeffect.Worker, taskType string, payload any) oneeffect.Ref {
			ref, err := w.Start(t.Context(), oneeffect.Start{Type: taskType, Key: rand.Text(), Payload: payload})
			s.must(err)
			return ref
		}
		// The third worker has stopped by its turn, because the kit has skipped a sleep.
		for i, w := range []*oneeffect.Worker{own, s.Worker(), own} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			for taskType, want := range map[string]oneeffect.Status{"posts": oneeffect.StatusCompleted, "fails": oneeffect.StatusFailed} {
				if info, err := w.Wait(ctx, start(w, taskType, "a")); err != nil || info.Status != want {
					t.Errorf("worker %d: Wait for %s = %+v, %v", i, taskType, info, err)
				}
			}
			cancel()
			if r := s.WaitRef(start(w, "posts", 1)); r.Status != Failed || r.Reason != "InvalidPayload" {
				t.Errorf("worker %d: an invalid payload: %+v", i, r)
			}
			if r := s.Wait(start(w, "t", "a").Key); r.Status != Completed {
				t.Errorf("worker %d: a sleep: %+v", i, r)
			}
		}
	})
}

func TestStart_QueuedTaskIsRunningAndNotIdle(t *testing.T) {
	t.Parallel()
	Run(t, Options{Register: sleeps(day), Config: onQueue, Downstream: &FakeAPI{}}, func(t *testing.T, s *System) {
		s.suspend()
		s.startTask("kept", "t", "a")
		s.startTask("cancelled", "t", "b")
		if r := s.Results(); len(r) != 2 || r[0].Status != Running || len(r[0].Steps) > 0 {
			t.Errorf("results = %+v, want two running tasks without steps", r)
		}
		s.Cancel("cancelled")
		s.resume()
		s.Advance(2 * day)
		if r := s.Results(); r[0].Status != Completed || r[1].Status != Cancelled {
			t.Errorf("results = %+v", r)
		}
	})
}

func TestStart_InRealTime(t *testing.T) {
	t.Parallel()
	register := func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", idempotent, post) }
	RunRealTime(t, Options{Register: register, Config: onQueue, Downstream: &FakeAPI{}}, func(t *testing.T, s *System) {
		ref, err := s.Worker().Start(t.Context(), oneeffect.Start{Type: "t", Key: "a", Payload: "a"})
		s.must(err)
		if info, err := s.Worker().Wait(t.Context(), ref); err != nil || info.Status != oneeffect.StatusCompleted {
			t.Errorf("Wait = %+v, %v", info, err)
		}
	})
}

func startedScenario(config oneeffect.Config, idempotency oneeffect.Idempotency, fn handlerFunc) crashTest {
	register := func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", idempotency, fn) }
	return scenarioOf(register, func(s *Scenario, _ *FakeAPI) { s.Config, s.SecondPayload = config, "b" })
}

func TestCrashTest_StartsItsTaskOnAnExistingQueue(t *testing.T) {
	t.Parallel()
	config := oneeffect.Config{Format: oneeffect.FormatJSON, Key: ".body.absent", TypeFrom: ".body.type"}
	if report := firstReport(t, startedScenario(config, idempotent, post), ""); report != "" {
		t.Error(report)
	}
}

func TestCrashTest_StartsItsTaskWithEveryConfig(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]oneeffect.Config{
		"cloudevents":  {Format: oneeffect.FormatCloudEvents},
		"no types":     {Format: oneeffect.FormatRaw, Key: ".messageId", TypeFrom: "none", Type: "t"},
		"one handler":  {Format: oneeffect.FormatJSON, Key: ".body.id", Type: "t"},
		"retry queue":  {Format: oneeffect.FormatJSON, Key: ".body.id", RetryQueue: "retries"},
		"subscription": {Format: oneeffect.FormatJSON, Key: ".body.id", Topic: "shop", Subscription: "orders", RetryQueue: "retries"},
	} {
		t.Run(name, func(t *testing.T) {
			c := startedScenario(config, atMostOnce, post)
			if report := firstReport(t, c, "call/(duplicate|crash_after)$|two_tasks"); report != "" {
				t.Error(report)
			}
			c.report = fail
			clean, _ := c.trial(t, fault{}, nil)
			for _, f := range faults(clean) {
				if f.rule.Status != 429 { // fails the task with no effect, so it is replayed
					continue
				}
				if o, _ := c.trial(t, f, clean); o.afterReplay == nil || o.afterReplay.effects != 1 {
					t.Errorf("%s: the task was not replayed to its effect: %s", f.name, o.ends())
				}
			}
		})
	}
}

func TestCrashTest_SignalsAStartedTask(t *testing.T) {
	t.Parallel()
	register := func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, "t", func(wf *flow) (created, error) {
			_, err := oneeffect.WaitForSignal[string](wf, "go", day)
			if err != nil {
				return created{}, err
			}
			return oneeffect.RunStep(wf, "post", idempotent, post)
		}, oneAccount)
	}
	c := scenarioOf(register, func(s *Scenario, _ *FakeAPI) {
		s.Config, s.SecondPayload, s.Signals = onQueue, "b", []Signal{{Name: "go", Value: "now", After: time.Hour}}
	})
	if report := firstReport(t, c, "/duplicate$|two_tasks"); report != "" {
		t.Error(report)
	}
}

func TestCrashTest_CatchesAFaultOfAStartedTask(t *testing.T) {
	t.Parallel()
	c := startedScenario(onQueue, idempotent, func(ctx context.Context, t task) (created, error) {
		t.IdempotencyKey = rand.Text()
		return post(ctx, t)
	})
	if report := firstReport(t, c, "call/crash_after$"); !blames(report, "key changes") {
		t.Errorf("want the changing key as the cause:\n%s", report)
	}
}

func TestCrashTest_RunsNoSchedule(t *testing.T) {
	t.Parallel()
	c := scenarioOf(nil, func(s *Scenario, _ *FakeAPI) {
		s.Type, s.Payload, s.Config, s.WantEffects = "job", oneeffect.Occurrence{}, onQueue, 1
		s.Config.HandlersYAML = []byte(scheduledYAML)
	})
	if report := firstReport(t, c, "call/(late_retry|stall)$"); report != "" {
		t.Error(report)
	}
}
