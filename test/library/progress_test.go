package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
)

type (
	reportingTask = oneeffect.Task[string]
	reportingFlow = oneeffect.Workflow[string]
)

// reportFromCall replaces the worker by one whose handler is at most once, so that a lost outcome would fail its task.
func (b *branch) reportFromCall(fn func(reportingTask)) {
	b.deployHandlers(func(w *oneeffect.Worker) {
		b.worker = w
		oneeffect.Handle(w, "t", oneeffect.AtMostOnce(), func(_ context.Context, t reportingTask) (string, error) {
			fn(t)
			return b.act(t.Payload)
		}, oneeffect.WithTimeout(10*time.Minute))
	})
}

func (b *branch) reportFromWorkflow(fn func(*reportingFlow) (string, error)) {
	b.deployHandlers(func(w *oneeffect.Worker) {
		b.worker = w
		oneeffect.HandleWorkflow(w, "t", fn, oneeffect.WithTimeout(10*time.Minute))
	})
}

func runReporting(wf *reportingFlow, name string, fn func(reportingTask) error) error {
	_, err := oneeffect.RunStep(wf, name, idempotent, func(_ context.Context, t reportingTask) (struct{}, error) { return struct{}{}, fn(t) })
	return err
}

// wantProgress checks the progress of the task "1", after a while.
func (b *branch) wantProgress(after time.Duration, want string) oneeffect.TaskInfo {
	b.t.Helper()
	b.pass(after)
	info, err := b.worker.Get(b.Context(), b.ref("1"))
	if err != nil || string(info.Progress) != want || want == "" && info.Progress != nil {
		b.t.Fatalf("got the progress %s (%v), want %s", info.Progress, err, want)
	}
	return info
}

func countTo(n int) func(reportingTask) {
	return func(t reportingTask) {
		for i := range n {
			t.SetProgress(i + 1)
			time.Sleep(time.Second)
		}
	}
}

func TestProgress_IsShownDuringACallAndStaysUntilAnErase(t *testing.T) {
	// Cosmos DB would round this number, and reject this nesting.
	last := strings.Repeat("[", 200) + "12345678901234567890.10" + strings.Repeat("]", 200)
	inBranch(t, func(b *branch) {
		b.reportFromCall(func(t reportingTask) {
			t.SetProgress("private")
			time.Sleep(time.Minute)
			t.SetProgress(json.RawMessage(last))
		})
		b.submit("1", "call")
		b.wantProgress(13*time.Second, "")
		b.wantProgress(2*time.Second, `"private"`)

		finished, err := b.worker.Wait(b.Context(), b.ref("1"))
		b.Must(err)
		got := []string{string(finished.Progress)}
		for listed, err := range b.worker.List(b.Context(), oneeffect.TaskFilter{}) {
			b.Must(err)
			got = append(got, string(listed.Progress))
		}
		if !slices.Equal(got, []string{last, last}) {
			b.t.Errorf("got %q from Wait and List", got)
		}
		b.Must(b.worker.Erase(b.Context(), b.ref("1")))
		if b.wantProgress(0, ""); len(b.Search("12345678901234567890")) > 0 {
			b.t.Error("the erase has left the value")
		}
	})
}

func TestProgress_DoesNothingInAUnitTest(t *testing.T) {
	w := oneeffect.NewWorker(oneeffect.Config{})
	oneeffect.Handle(w, "t", oneeffect.AtMostOnce(), func(_ context.Context, t reportingTask) (string, error) {
		t.SetProgress(1)
		new(reportingFlow).SetProgress(1)
		return "done", nil
	})
	if result, err := oneeffect.Invoke[string](t.Context(), w, "", reportingTask{Type: "t"}); result != "done" || err != nil {
		t.Errorf("got %q, %v", result, err)
	}
}

// An invalid value is a warning, which is logged once (progress/P1).
func TestProgress_NeverFailsATask(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.reportFromCall(func(t reportingTask) {
			t.SetProgress("valid")
			t.SetProgress(json.RawMessage("\"private\xff\""))
			t.SetProgress(strings.Repeat("private", 200))
		})
		b.submit("1", "call")
		b.want("call", done)
		warnings := b.wantProgress(0, `"valid"`).Warnings
		if len(warnings) != 1 || !strings.Contains(warnings[0], "1402") || b.Log.Count(branchID("1"), "SetProgress") != 1 || b.Log.Count("private") > 0 {
			b.t.Errorf("got the warnings %q, want one with the size, also in the log:\n%s", warnings, b.Log)
		}
	})
}

// The call ends one second after its progress has caused a write. Whatever becomes of that write and its retries, the
// task completes in its first attempt, after at most the timeout of one operation.
func TestProgress_CostsNoOutcome(t *testing.T) {
	for name, rule := range map[string]control.Rule{
		"rejected":      {Do: "answer", Status: http.StatusForbidden},
		"throttled":     {Do: "answer", Status: http.StatusTooManyRequests},
		"lost":          {Do: "drop"},
		"response lost": {When: "after", Do: "drop"},
		"unanswered":    {When: "after", Do: "hold"},
		"late":          {Do: "delay", Delay: control.Duration(20 * time.Second), Late: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.reportFromCall(countTo(16))
				rule.Match = control.Match{Body: map[string]any{"/status": "IN_PROGRESS"}, Contains: map[string]string{"/progress": ""}}
				armed := b.fault("cosmos replace", rule)
				b.submit("1", "call")
				b.WaitReached(armed)
				b.wantProgress(11*time.Second, "16")
				b.pass(time.Minute)
				if b.want("call", done); b.read(branchID("1")).Fence != 1 {
					b.t.Error("the lease was lost")
				}
			})
		})
	}
}

// Goroutines that outlive their call change nothing, and cause no write (progress/P3).
func TestProgress_IgnoresAGoroutineAfterItsCall(t *testing.T) {
	inBranch(t, func(b *branch) {
		var goroutines sync.WaitGroup
		b.reportFromWorkflow(func(wf *reportingFlow) (string, error) {
			_ = runReporting(wf, "first", func(t reportingTask) error {
				for range 4 {
					goroutines.Go(func() { countTo(300)(t) })
				}
				time.Sleep(1500 * time.Millisecond)
				return nil
			})
			return "", runReporting(wf, "second", func(reportingTask) error {
				time.Sleep(time.Minute)
				return nil
			})
		})
		b.submit("1", "")
		b.wantProgress(40*time.Second, "2")
		finished := b.wantProgress(40*time.Second, "2")
		goroutines.Wait()
		if later := b.wantProgress(time.Minute, "2"); finished.Status != oneeffect.StatusCompleted || !later.UpdatedAt.Equal(finished.UpdatedAt) {
			b.t.Errorf("got %+v, and later %+v", finished, later)
		}
	})
}

// A holder that was taken over stores nothing (claim/C4).
func TestProgress_OfAStaleHolderIsNotStored(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.reportFromCall(countTo(100))
		b.submit("1", "call")
		b.pass(20 * time.Second)
		record := b.OpenCosmos("other").Claims().Record(branchID("1"))
		stored, err := record.Read(b.Context())
		b.Must(err)
		taken := stored.Claim
		taken.Owner, taken.Fence, taken.Nonce, taken.Progress = "other", taken.Fence+1, claim.Nonce(), `"new"`
		_, err = record.Replace(b.Context(), taken, stored.ETag)
		b.Must(err)
		b.wantProgress(2*time.Minute, `"new"`)
	})
}

// A workflow that runs again stores none of the values that it passes (progress/P3).
func TestProgress_DoesNotGoBackWhenAWorkflowRunsAgain(t *testing.T) {
	inBranch(t, func(b *branch) {
		var tries atomic.Int32
		// slowly takes a minute, and reports a value and fails in every other try.
		slowly := func(value string) func(reportingTask) error {
			return func(t reportingTask) error {
				time.Sleep(time.Minute)
				if tries.Add(1)%2 == 0 {
					return nil
				}
				t.SetProgress(value)
				return errors.New("try again")
			}
		}
		b.reportFromWorkflow(func(wf *reportingFlow) (string, error) {
			wf.SetProgress("started")
			_ = runReporting(wf, "charge", slowly("charging"))
			wf.SetProgress("charged")
			wf.Sleep("rest", time.Minute)
			wf.SetProgress("rested")
			_ = runReporting(wf, "ship", slowly("shipping"))
			err := runReporting(wf, "mail", func(reportingTask) error {
				wf.SetProgress("mailing")
				time.Sleep(time.Minute)
				return nil
			})
			wf.SetProgress("done")
			return "", err
		})
		b.submit("1", "")
		b.wantHistory(8*time.Minute, "started charging charged rested shipping mailing done")
		b.want("", done)
	})
}

// wantHistory watches the task "1" for a while, and checks the strings that were its progress.
func (b *branch) wantHistory(d time.Duration, want string) {
	b.t.Helper()
	var seen []string
	for range d / (5 * time.Second) {
		seen = append(seen, strings.Trim(b.read(branchID("1")).Progress, `"`))
		b.pass(5 * time.Second)
	}
	if got := strings.TrimSpace(strings.Join(slices.Compact(seen), " ")); got != want {
		b.t.Errorf("got the values %q, want %q", got, want)
	}
}

// Every delivery starts the function with the first round's payload, and Continue runs its deferred calls.
func TestProgress_FollowsTheRounds(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.reportFromWorkflow(func(wf *reportingFlow) (string, error) {
			if len(wf.Payload) == 3 {
				wf.Sleep("without a value", time.Minute)
				return "", nil
			}
			defer wf.SetProgress("deferred")
			wf.SetProgress(fmt.Sprint("round", len(wf.Payload)))
			wf.Sleep("term", time.Minute)
			wf.SetProgress(fmt.Sprint("end", len(wf.Payload)))
			return "", wf.Continue(wf.Payload + "x")
		})
		b.submit("1", "x")
		b.wantHistory(4*time.Minute, "round1 round2 end2")
		b.want("", done)
	})
}

func TestProgress_StaysAfterAFailureUntilARepair(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.reportFromCall(func(t reportingTask) {
			if t.Payload == "refuse" {
				t.SetProgress("of the old payload")
			}
		})
		b.submit("1", "refuse")
		b.wantProgress(time.Second, `"of the old payload"`)
		b.resubmit(`"repaired"`)
		b.wantProgress(time.Minute, "")
		b.want("refuse repaired", done)
	})
}

func TestProgress_CanBeAddedToAWaitingWorkflow(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.reportFromWorkflow(func(wf *reportingFlow) (string, error) {
			wf.Sleep("term", time.Minute)
			return "", nil
		})
		b.submit("1", "")
		b.reportFromWorkflow(func(wf *reportingFlow) (string, error) {
			wf.SetProgress("asleep")
			wf.Sleep("term", time.Minute)
			wf.SetProgress("awake")
			return "", nil
		})
		b.wantProgress(2*time.Minute, `"awake"`)
		b.want("", done)
	})
}

// A new patch sets aside a step that was tried without effect. The value before that step is old if the step comes next,
// and new if another step has run in between (progress/P3).
func TestProgress_FollowsAPatchInFrontOfARetriedStep(t *testing.T) {
	slowly := func(reportingTask) error {
		time.Sleep(time.Minute)
		return nil
	}
	ship := func(wf *reportingFlow) {
		wf.SetProgress("ready")
		_ = runReporting(wf, "ship", slowly)
	}
	for name, c := range map[string]struct {
		patched func(*reportingFlow)
		want    string
	}{
		"the same step": {ship, "shipping done"},
		"two patches": {func(wf *reportingFlow) {
			wf.SetProgress("ready")
			wf.Patched("other")
			ship(wf)
		}, "shipping done"},
		"a new step": {func(wf *reportingFlow) {
			_ = runReporting(wf, "check", slowly)
			ship(wf)
		}, "shipping ready done"},
		"a new sleep": {func(wf *reportingFlow) {
			wf.SetProgress("resting")
			wf.Sleep("rest", time.Minute)
		}, "shipping resting done"},
		"no step": {func(*reportingFlow) {}, "shipping done"},
	} {
		t.Run(name, func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.reportFromWorkflow(func(wf *reportingFlow) (string, error) {
					wf.SetProgress("ready")
					return "", runReporting(wf, "ship", func(t reportingTask) error {
						t.SetProgress("shipping")
						return oneeffect.RetryAfter(time.Minute, errors.New("the carrier is busy"))
					})
				})
				b.submit("1", "")
				b.wantProgress(time.Second, `"shipping"`)
				b.reportFromWorkflow(func(wf *reportingFlow) (string, error) {
					if wf.Patched("change") {
						c.patched(wf)
					}
					wf.SetProgress("done")
					return "", nil
				})
				b.wantHistory(5*time.Minute, c.want)
				b.want("", done)
			})
		})
	}
}
