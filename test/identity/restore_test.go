package identity

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
	"oneeffect/internal/taskctl/command"
)

const (
	acceptRestore = "accept --queue orders --restored --reason outage"
	assertion     = "dead-letters replay 1 --queue orders --assert-not-applied --replay-settle 0s --reason checked"
)

func (s *shop) restore(backup *cosmos.Backup) { s.Must(s.Restore(backup, cosmos.Options{})) }

// transfer registers a workflow of idempotent steps, which sleeps between them for the duration in its order's Do. The
// credit is rejected while closed is set.
func (s *shop) transfer(closed *bool) func(*oneeffect.Worker) {
	return func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, "ship", func(wf *oneeffect.Workflow[order]) (int, error) {
			step := func(name string) (int, error) {
				return oneeffect.RunStep(wf, name, oneeffect.Idempotent(24*time.Hour), func(_ context.Context, t oneeffect.Task[order]) (int, error) {
					if name == "credit" && *closed {
						return 0, oneeffect.Permanent(errors.New("closed"))
					}
					return s.apply(name + t.Payload.ID)
				})
			}
			pause, _ := time.ParseDuration(wf.Payload.Do)
			if _, err := step("debit"); err != nil {
				return 0, err
			}
			wf.Sleep("review", pause)
			return step("credit")
		})
	}
}

// Every remaining step of a restored task is in doubt, even an idempotent one (claim/C49).
func TestRestored_TaskNeedsAnOperator(t *testing.T) {
	for end, effects := range map[string]string{
		assertion: "debit1 credit1",
		"resolve 1 --queue orders --all --result-ref r --reason done": "debit1",
		"cancel 1 --queue orders --reason refunded":                   "debit1",
	} {
		inShop(t, func(s *shop) {
			closed := true
			s.register = s.transfer(&closed)
			stop := s.deploy()
			s.send("orders", order{ID: "1", Do: "1m"})
			backup := s.Cosmos.Backup()
			s.pass(70 * time.Second)
			stop()
			s.restore(backup)
			closed = false
			s.taskctl(acceptRestore+" --dry-run", command.ExitOK, "would be failed & 1")
			s.follow(s.refused("--restored"), "--restored")
			s.deploy()
			s.taskctl("get 1 --queue orders", command.ExitOK, "Restored | unknown | resolve & --all | --assert-not-applied")
			s.taskctl("dead-letters replay 1 --queue orders --reason r", command.ExitFailed, "--assert-not-applied")
			s.taskctl("resolve 1 --queue orders --result-ref r --reason r", command.ExitFailed, "--all")
			s.send("orders", order{ID: "1", Do: "1m"})
			s.wantEffects("debit1")
			s.taskctl(end, command.ExitOK, "")
			s.pass(time.Minute)
			s.wantEffects(effects)
		})
	}
}

func TestRestored_ResolvesATaskThatHasCompletedSince(t *testing.T) {
	inShop(t, func(s *shop) {
		s.register = s.transfer(new(false))
		stop := s.deploy()
		s.send("orders", order{ID: "1", Do: "1m"})
		s.send("orders", order{ID: "2", Do: "10m"})
		backup := s.Cosmos.Backup()
		s.pass(70 * time.Second)
		stop()
		s.restore(backup)
		s.taskctl(acceptRestore, command.ExitOK, "Restored & 1 | sleeping & 1 | mark-done")
		s.deploy()
		s.taskctl("get 1 --queue orders", command.ExitOK, "resolve & --all")
		s.taskctl("resolve 1 --queue orders --result-ref r --reason done", command.ExitFailed, "--all")
		s.taskctl("resolve 1 --queue orders --all --result-ref r --reason done", command.ExitOK, "resolved")
		s.send("orders", order{ID: "1", Do: "1m"})
		s.pass(10 * time.Minute)
		s.wantEffects("debit1 debit2 credit1 credit2")
		s.taskctl("get 1 --queue orders", command.ExitOK, "COMPLETED")
	})
}

// A replay that was queued before the restore asserts nothing about the restored task (claim/C49).
func TestRestored_IgnoresAnEarlierAssertion(t *testing.T) {
	inShop(t, func(s *shop) {
		s.register = func(w *oneeffect.Worker) {
			oneeffect.Handle(w, "ship", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[order]) (int, error) {
				_, _ = s.apply("call")
				return 0, errors.New("no response")
			})
		}
		s.shipped()
		backup := s.Cosmos.Backup()
		s.taskctl(assertion, command.ExitOK, "")
		s.pass(time.Minute)
		s.restore(backup)
		s.taskctl(acceptRestore, command.ExitOK, "Restored & 1")
		s.deploy()
		s.wantEffects("call")
		s.taskctl("dead-letters list --queue orders", command.ExitOK, "Restored")
	})
}

// A schedule starts no time that may have run. An interrupted command admits no worker, and its repeat lists those times
// (registry/I3).
func TestRestored_ScheduleContinuesFromNow(t *testing.T) {
	inShop(t, func(s *shop) {
		s.register = func(w *oneeffect.Worker) {
			oneeffect.Handle(w, "bill", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (int, error) {
				return s.apply(t.Payload.Due.Format("04"))
			}, oneeffect.WithSchedule("* * * * *", "", oneeffect.MissedAll))
		}
		stop := s.deploy()
		backup := s.Cosmos.Backup()
		s.taskctl(acceptRestore, command.ExitFailed, "worker & stop")
		s.pass(2 * time.Minute)
		stop()
		s.restore(backup)

		s.Arm(control.Rule{Name: "interrupt", Match: control.Match{Service: "cosmos", Operation: "query"}, Do: "answer", Status: http.StatusForbidden})
		if code, out := s.run(acceptRestore); code == command.ExitOK {
			t.Fatalf("the command was not interrupted: %s", out)
		}
		s.Must(s.Hub.Disarm("interrupt"))
		s.refused("--restored")

		const times = "may have run & bill@2000-01-01T00:01:00Z | may have run & bill@2000-01-01T00:02:00Z"
		if out := s.taskctl(acceptRestore, command.ExitOK, times); strings.Contains(out, "taskctl start") {
			t.Errorf("a command starts a time that may have run: %s", out)
		}
		s.deploy()
		s.pass(time.Minute)
		s.wantEffects("01 02 03")
		s.taskctl(acceptRestore, command.ExitOK, "unchanged | "+times)
	})
}
