package identity

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
)

// A retry starts its task again only if that can have had no effect (worker/W24).
func TestRetry_NeverCreatesAClaimAfterAnEffect(t *testing.T) {
	for _, waitsAt := range []string{"charge", "notify"} {
		inShop(t, func(s *shop) {
			busyUntil := time.Now().Add(time.Minute)
			s.register = func(w *oneeffect.Worker) {
				oneeffect.HandleWorkflow(w, "ship", func(wf *oneeffect.Workflow[order]) (_ int, err error) {
					for _, name := range []string{"charge", "notify"} {
						if _, err = oneeffect.RunStep(wf, name, oneeffect.Idempotent(24*time.Hour), func(context.Context, oneeffect.Task[order]) (int, error) {
							if name == waitsAt && time.Now().Before(busyUntil) {
								return 0, oneeffect.RetryAfter(2*time.Minute, errors.New("busy"))
							}
							return s.apply(name)
						}); err != nil {
							break
						}
					}
					return 0, err
				})
			}
			s.shipped()
			s.delete(decoder.ClaimID("orders", "ship", "1"))
			s.deploy()
			s.pass(5 * time.Minute)
			if waitsAt == "charge" {
				s.wantEffects("charge notify")
				return
			}
			s.wantEffects("charge")
			list := s.taskctl("dead-letters list --queue orders", command.ExitOK, "ClaimMissing")
			replay := "dead-letters replay --queue orders --reason r --sequence " + regexp.MustCompile(`\b\d+-[0-9a-f]{4}\b`).FindString(list)
			s.taskctl(replay, command.ExitFailed, "--assert-not-applied")
			s.taskctl(replay+" --assert-not-applied", command.ExitOK, "")
			s.pass(time.Minute)
			s.wantEffects("charge charge notify")
		})
	}
}

// receivedElsewhere sends an order, which another consumer receives and does not settle.
func (s *shop) receivedElsewhere(id string) {
	s.send("orders", order{ID: id})
	client := s.ServiceBusSDK("previous")
	receiver, err := client.NewReceiverForQueue("orders", nil)
	s.Must(err)
	messages, err := receiver.ReceiveMessages(s.Context(), 1, nil)
	s.Must(err)
	s.Must(errors.Join(receiver.AbandonMessage(s.Context(), messages[0], nil), client.Close(s.Context())))
}

func (s *shop) wantInherited() {
	s.t.Helper()
	s.taskctl("dead-letters list --queue orders -o json", command.ExitOK, `Inherited | "inherited": true`)
}

// A message that a previous consumer had received waits for an operator, even if its type is paused (worker/W23).
func TestInherited_NeedsAnAssertion(t *testing.T) {
	inShop(t, func(s *shop) {
		s.receivedElsewhere("1")
		s.send("orders", order{ID: "2"})
		s.register = func(w *oneeffect.Worker) { // a worker whose only type is paused receives nothing
			s.handle("ship")(w)
			s.handle("bill")(w)
		}
		s.taskctl("pause ship --reason r --early", command.ExitOK, "")
		s.deploy()
		s.wantInherited()
		s.taskctl("resume ship", command.ExitOK, "")
		s.pass(6 * time.Minute)
		s.taskctl("dead-letters replay --sequence 1 --queue orders --reason r", command.ExitFailed, "--assert-not-applied")
		s.wantEffects("2")
		s.taskctl("dead-letters replay --all --assert-not-applied --queue orders --reason r", command.ExitOK, "")
		s.pass(time.Minute)
		s.wantEffects("2 1")
	})
}

// A retry has a new delivery count, but stays inherited (worker/W23).
func TestInherited_OutlastsACopy(t *testing.T) {
	inShop(t, func(s *shop) {
		s.receivedElsewhere("1")
		s.Arm(control.Rule{Name: "outage", Match: control.Match{Service: "cosmos", Key: decoder.ClaimID("orders", "ship", "1")}, Do: "answer", Status: http.StatusServiceUnavailable})
		s.deploy()
		s.pass(time.Minute)
		s.Must(s.Hub.Disarm("outage"))
		s.pass(5 * time.Minute)
		s.wantEffects("")
		s.wantInherited()
	})
}

// Only the first worker, the first after -finish-only and a restore make earlier deliveries suspect (worker/W23).
func TestInherited_CountsFromWhenTheWorkersBegan(t *testing.T) {
	finishOnly := func(c *oneeffect.Config) { c.RetryQueue, c.FinishOnly = "retry", true }
	for name, c := range map[string]struct {
		before, after func(*shop)
		inherited     bool
	}{
		"a restart":  {before: func(s *shop) { s.deploy()() }},
		"an upgrade": {before: func(s *shop) { s.released("orders", "ship", ".body.ID", false) }},
		"a mark": {after: func(s *shop) {
			s.taskctl("mark-done 1 --queue orders --format json --key .body.ID --message-type ship --reason r", command.ExitOK, "marked & 1")
		}},
		"a rollback": {inherited: true, before: func(s *shop) {
			s.deploy()()
			s.deploy(finishOnly)()
			s.delete("~workers")
		}},
		"a restore": {inherited: true, before: func(s *shop) { s.deploy()() }, after: func(s *shop) {
			s.restore(s.Cosmos.Backup())
			s.taskctl(acceptRestore, command.ExitOK, "")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				if c.before != nil {
					c.before(s)
				}
				if s.receivedElsewhere("1"); c.after != nil {
					c.after(s)
				}
				s.deploy()
				switch {
				case c.inherited:
					s.wantEffects("")
					s.wantInherited()
				case c.before == nil:
					s.wantEffects("")
					if out := s.taskctl("dead-letters list --queue orders", command.ExitOK, ""); strings.Contains(out, "Inherited") {
						t.Errorf("the marked order is a dead letter: %s", out)
					}
				default:
					s.wantEffects("1")
				}
			})
		})
	}
}
