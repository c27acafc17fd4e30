package oneeffecttest

import (
	"context"
	jsonv2 "encoding/json/v2"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/journal"
	"oneeffect/test/support/prose"
)

// renews returns a workflow with two rounds, whose payloads are "a" and "a+". The workflow continues even if the
// downstream rejects its "charge" step.
func renews(idempotency oneeffect.Idempotency, call handlerFunc, opts ...oneeffect.Option) func(*oneeffect.Worker) {
	return register(func(wf *flow) (string, error) {
		_, _ = oneeffect.RunStep(wf, "charge", idempotency, call, opts...)
		if wf.Payload != "a" {
			return "", nil
		}
		return "", wf.Continue("a+")
	})
}

// looksUpBy returns a crash test of a workflow with two rounds. Each call posts to the path that reference(t) returns,
// and its lookup checks for an effect at the same path.
func looksUpBy(reference func(task) string) crashTest {
	return scenarioOf(nil, func(s *Scenario, api *FakeAPI) {
		s.Register = renews(oneeffect.AtMostOnce(),
			func(ctx context.Context, t task) (created, error) { return postTo(reference(t))(ctx, t) },
			oneeffect.WithLookup(func(_ context.Context, t task) (created, bool, error) {
				return created{}, api.EffectsByEndpoint()["/"+reference(t)] > 0, nil
			}))
	})
}

var neverEnds = register(func(wf *flow) (string, error) {
	wf.Sleep("nap", time.Second)
	return "", wf.Continue(wf.Payload)
})

func TestCrashTest_TellsRoundsApart(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		crashTest
		cases, want string
	}{
		"correct": {scenarioOf(renews(idempotent, post), nil), "call/(409_before|late_retry|crash_after)|^[a-z]", ""},
		"rejected first round": {scenarioOf(renews(idempotent, post), func(_ *Scenario, api *FakeAPI) {
			api.Rejects = func(_, body string) bool { return body == `"a"` }
		}), "call/lost_response", ""},
		"lookup by round": {looksUpBy(func(t task) string { return t.ID + t.Payload }), "lookup|call/lost_response", ""},
		"lookup by task":  {looksUpBy(func(t task) string { return t.ID }), "lookup", whyEarlierRound},
		"key of the task": {scenarioOf(renews(idempotent, func(ctx context.Context, t task) (created, error) {
			t.IdempotencyKey, t.Payload = t.ID, "the same"
			return post(ctx, t)
		}), nil), "none", "two rounds & one key"},
		"random payload": {scenarioOf(register(func(wf *flow) (string, error) {
			if wf.Payload == "a" {
				return "", wf.Continue(fmt.Sprint(rand.Int()))
			}
			charge(wf)
			return "", nil
		}), nil), "none", "operation 1 & Continue"},
		"no end": {scenarioOf(neverEnds, nil), "none", "Add the signal"},
	} {
		t.Run(name, func(t *testing.T) {
			if report := firstReport(t, test.crashTest, test.cases); !prose.Names(report, test.want) || test.want == "" && report != "" {
				t.Errorf("want %q, got the report:\n%s", test.want, report)
			}
		})
	}
}

func TestWait_GivesUpOnAWorkflowThatNeverEnds(t *testing.T) {
	out := failureOf(t, func() {
		Run(t, Options{Register: neverEnds}, func(t *testing.T, s *System) {
			id := s.Submit("t", "a")
			s.Advance(4 * time.Minute)
			t.Log("Advance has passed the limit:", s.WaitAt(id, "nap").Round > maxRounds)
			s.Wait(id)
		})
	})
	if !strings.Contains(out, "passed the limit: true") || !prose.Names(out, "never end & Advance") {
		t.Errorf("%.2000s", out)
	}
}

// billsUsage charges for the "usage" signals of the previous round, so those signals must survive a Continue.
func billsUsage(wf *flow) (string, error) {
	var used []int
	for {
		n, err := oneeffect.WaitForSignal[int](wf, "usage", 0)
		if err != nil {
			break
		}
		used = append(used, n)
	}
	if _, err := oneeffect.RunStep(wf, "charge", idempotent, func(ctx context.Context, t task) (created, error) {
		t.Payload = fmt.Sprint(used)
		return post(ctx, t)
	}); err != nil {
		return "", err
	}
	if reason, err := oneeffect.WaitForSignal[string](wf, "cancel", averageMonth); err == nil {
		return reason, nil
	}
	return "", wf.Continue(wf.Payload)
}

const averageMonth = (365*day + 6*time.Hour) / 12

// The claim must not grow with the number of rounds, except for its limited list of recent signals. The test
// therefore compares its size over the months without a signal, and again once that list is full.
func TestContinue_RenewsMonthlyForTenYears(t *testing.T) {
	t.Parallel()
	const (
		months, quiet, signalsPerMonth = 120, 36, 5
		full                           = quiet + journal.MaxSignals/signalsPerMonth + 2
		digits                         = 32 // the tolerance in bytes, because counters and timestamps vary in length
	)
	for name, config := range map[string]oneeffect.Config{"orchestrator": {}, "existing queue": onQueue} {
		t.Run(name, func(t *testing.T) {
			api := &FakeAPI{}
			Run(t, Options{Register: register(billsUsage), Config: config, Downstream: api}, func(t *testing.T, s *System) {
				id := "a"
				if s.onExistingQueue() {
					s.Send(Message{Body: `"a"`, Subject: "t"})
				} else {
					id = s.Submit("t", "a")
				}
				s.Advance(averageMonth - day)
				var sizes []int
				for month := 1; month < months; month++ {
					var sent []int
					for i := 0; month > quiet && i < signalsPerMonth; i++ {
						sent = append(sent, 1000+month*signalsPerMonth+i)
						s.Signal(id, "usage", sent[i])
					}
					s.Advance(averageMonth)
					if calls := s.Calls(); len(calls) != month+1 || calls[month].Body != fmt.Sprintf(`"%v"`, sent) {
						t.Fatalf("after month %d: %d charges, the last for %s, want it for %v", month, len(calls), calls[len(calls)-1].Body, sent)
					}
					stored, err := jsonv2.Marshal(s.claims()[0].ForStorage())
					s.must(err)
					sizes = append(sizes, len(stored))
				}
				s.Signal(id, "cancel", "enough")
				if r := s.Wait(id); r.Ref != "enough" || r.Round != months || r.Warning != "" || api.Effects() != months || len(s.DeadLetters()) > 0 {
					t.Errorf("%+v after %d effects, with the dead letters %v", r, api.Effects(), s.DeadLetters())
				}
				for period, sizes := range map[string][]int{"without signals": sizes[:quiet], "with a full list of signals": sizes[full:]} {
					t.Logf("%s, the claim has %d to %d bytes over %d months", period, slices.Min(sizes), slices.Max(sizes), len(sizes))
					if slices.Max(sizes) > sizes[0]+digits {
						t.Errorf("%s, the claim grows: %v", period, sizes)
					}
				}
			})
		})
	}
}
