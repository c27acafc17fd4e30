//go:build linux

package cli

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
)

// answer runs taskctl in a pseudo-terminal, with one line of input, and checks its exit code and output.
func (s *system) answer(t *testing.T, line, input string, code int, want string) {
	t.Helper()
	master, slave := openTerminal(t, 300)
	defer master.Close()
	_, err := master.WriteString(input + "\n")
	s.Must(err)
	shown := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(master) // fails when the other side closes
		shown <- text
	}()
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	a := &app{App: command.App{Env: append(s.env, "NO_COLOR=1"), Stdout: slave, Stderr: slave}, transport: transport}
	root := a.root()
	root.SetArgs(strings.Fields(line))
	root.SetIn(slave)
	got := result{code: a.Exit(root.ExecuteContext(t.Context()))}
	s.Must(slave.Close())
	if got.out = string(<-shown); got.code != code || !got.names(want) {
		t.Errorf("%s, answered with %q: got %+v, want exit %d and %q", line, input, got, code, want)
	}
}

// withOwedRefunds runs a test on each source. The tasks o1, o2 and o3 have failed in their refund, and "rejected" has
// no effect. source is the flag that selects them.
func withOwedRefunds(t *testing.T, test func(t *testing.T, s *system, source string)) {
	t.Parallel()
	keys, j := []string{"o1", "o2", "o3"}, journal.Journal{
		Plan:     journal.NextStep(handler.Step{Name: "refund", Idempotent: true}, 1),
		Workflow: &journal.Workflow{Undoing: "no carrier", Entries: []journal.Entry{{Name: "charge", Ref: "ch-1"}}},
		Failure:  &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectPartial},
	}
	t.Run("existing queue", func(t *testing.T) {
		s := startShop(t, `ship {"id":"o1"}`, `ship {"id":"o2"}`, `ship {"id":"o3"}`, `ship {"id":"rejected"}`)
		for _, key := range keys {
			s.setJournal(t, key, j)
		}
		test(t, s, " --queue=shop")
	})
	t.Run("task queue", func(t *testing.T) {
		o, env := startOrchestrator(t, "rejected", message.DownstreamRejected)
		for _, key := range keys {
			o.CreateRunning(key, 1)
			o.Deliver(message.Event{Failed: &message.Failed{ExecutionID: key, Run: 1, Fence: 1, Reason: j.Failure.Reason, Outcome: j.Failure.Outcome}}, 1)
			o.DeadLetter(key, 1, j.Failure.Reason)
			o.PutClaim(key, func(c *claim.Claim) { c.Status, c.Journal = claim.StatusFailed, j })
		}
		test(t, &system{Fixture: o.Fixture, env: env}, "")
	})
}

// At a terminal, a half-done task is discarded only after a separate confirmation (deadletter/O11).
func TestDiscard_AsksAboutHalfDoneTasks(t *testing.T) {
	withOwedRefunds(t, func(t *testing.T, s *system, source string) {
		list, discard := "dead-letters list"+source, "dead-letters discard --reason=r"+source
		s.answer(t, discard+" --all --dry-run", "", command.ExitOK, "o1 & partial & would be discarded | warning & 3")
		s.answer(t, discard+" o1", "no", command.ExitOK, "o1 & partial | skipped")
		s.answer(t, discard+" --all", "", command.ExitOK, "3 & o1 & o2 & o3 | rejected & none & discarded")
		s.expectOnly(t, list, command.ExitOK, "o1 & safe & partial | o2 & safe | o3 & safe")
		s.expectOnly(t, discard+" o1", command.ExitOK, "o1 & discarded | warning & o1 & partial")
		s.answer(t, discard+" --key=o2 --yes", "no", command.ExitOK, "o2 & discarded | warning & o2 & partial")
		s.answer(t, discard+" --all", "yes", command.ExitOK, "o3 & discarded")
		s.expectOnly(t, list, command.ExitOK, "EFFECT", "partial")
	})
}

// A half-done task is erased only after its cancel (claim/C35), and at a terminal after a confirmation (deadletter/O11).
func TestErase_AsksAboutAHalfDoneTask(t *testing.T) {
	withOwedRefunds(t, func(t *testing.T, s *system, source string) {
		const warning = "warning & partial"
		erase := "erase --reason=r" + source
		for _, how := range []string{" o1", " o1 --yes", " o1 o2"} {
			s.answer(t, erase+how, "yes", command.ExitFailed, "taskctl cancel")
		}
		s.expectOnly(t, "get o1"+source, command.ExitOK, "FAILED | ch-1")
		for _, key := range []string{"o1", "o2", "o3"} {
			s.expectOnly(t, "cancel "+key+source, command.ExitOK, "CANCELLED")
		}
		s.answer(t, erase+" o1", "", command.ExitFailed, warning+" & compensations | taskctl get")
		s.expectOnly(t, "get o1"+source, command.ExitOK, "CANCELLED | ch-1")
		s.answer(t, erase+" o1", "yes", command.ExitOK, warning+" | erased")
		s.answer(t, erase+" o1", "no", command.ExitOK, "erased")
		s.answer(t, erase+" rejected", "no", command.ExitOK, "erased")
		s.expectOnly(t, erase+" o2", command.ExitOK, warning+" | erased")
		s.answer(t, erase+" o2 o3", "no", command.ExitFailed, warning+" | o3 & taskctl get")
		s.expectOnly(t, "get o3"+source, command.ExitOK, "CANCELLED | ch-1")
		s.expectOnly(t, erase+" o2 o3", command.ExitOK, warning+" | o3 & CANCELLED")
	})
}

// At a terminal, an erase by label asks about a cancelled task that may be half done (deadletter/O11).
func TestErase_ByLabelAsksAboutACancelledTask(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"unlabelled"}`)
	partial := journal.Journal{Failure: &journal.Failure{Outcome: journal.EffectPartial}}
	s.putShopClaim(t, "o1", claim.Claim{Status: claim.StatusCancelled, Fingerprint: "f", Journal: partial, Labels: map[string]string{"account": "42"}})
	const erase = "erase --queue=shop --reason=r --label=account=42"
	s.answer(t, erase, "no", command.ExitFailed, "warning & partial | taskctl get")
	s.answer(t, erase+" --dry-run", "no", command.ExitOK, "warning & partial | o1 & would be erased")
	s.answer(t, erase, "yes", command.ExitOK, "warning & partial | 1 erased")
}
