package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/support/prose"
)

const runQueued, resendAdvice = string(advice.RunQueued), string(advice.Resend)

// putShopClaim stores a claim for a task of the queue "shop", without sending the task's message.
func (s *system) putShopClaim(t *testing.T, key string, c claim.Claim) {
	t.Helper()
	c.ID, c.TaskType, c.Origin = decoder.ClaimID("shop", "", key), "order", &claim.Origin{Consumer: "shop", Key: key}
	c.Run, c.Fence, c.TTL, c.Version = max(c.Run, 1), 1, 86400, 1
	_, err := s.OpenCosmos("worker").Claims().Record(c.ID).Create(t.Context(), c)
	s.Must(err)
}

// expectOnly runs a taskctl command line, and checks that it names the facts in want and none of the unwanted ones.
func (s *system) expectOnly(t *testing.T, line string, code int, want string, unwanted ...string) {
	t.Helper()
	got := taskctl(t, s.env, strings.Fields(line)...)
	if got.code != code || !got.names(want) || slices.ContainsFunc(unwanted, got.names) {
		t.Errorf("%s: got %+v, want exit %d and %q, without %q", line, got, code, want, unwanted)
	}
}

func TestNoDeadLetter_AdvisesAResendOnlyIfTheMessageIsGone(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"there"}`, `ship {"id":"rejected"}`, `approve {"id":"waits"}`)
	s.putShopClaim(t, "lost", claim.Claim{Status: claim.StatusFailed, Journal: journal.Journal{Failure: &journal.Failure{Reason: "OutcomeUnknown", Outcome: journal.EffectUnknown}}})
	s.putShopClaim(t, "late", claim.Claim{Status: claim.StatusInProgress, Released: true, NotBefore: time.Now()})
	const resolve, replay, resend = "resolve --queue=shop --result-ref=tray/2 --reason=r ", "dead-letters replay --queue=shop --reason=r ", resendAdvice

	s.expectOnly(t, resolve+"there", command.ExitOK, "resolved")
	s.expectOnly(t, resolve+"there", command.ExitFailed, "COMPLETED & run 1", resend)
	s.expectOnly(t, resolve+"waits", command.ExitFailed, "RUNNING & run 1 & taskctl get waits --queue shop", resend)
	s.expectOnly(t, resolve+"typo", command.ExitFailed, "taskctl dead-letters list --queue shop", resend)
	s.expectOnly(t, resolve+"lost", command.ExitFailed, "FAILED & run 1 & "+resend)
	s.expectOnly(t, "find rejected", command.ExitOK, "FAILED", "resend")

	s.Hub.Jump(20 * time.Minute)
	s.expectOnly(t, resolve+"late", command.ExitFailed, "overdue & "+resend)
	// No worker receives the replayed message, so the second replay finds the task still FAILED.
	s.expectOnly(t, replay+"rejected --new-key", command.ExitOK, "replayed")
	s.expectOnly(t, replay+"rejected --new-key", command.ExitFailed, runQueued, resend)
	// The queued message could also be a replay of this task by another tool, which the claim does not record.
	s.putShopClaim(t, "recent", claim.Claim{Status: claim.StatusFailed, Journal: journal.Journal{Failure: &journal.Failure{Reason: "OutcomeUnknown", Outcome: journal.EffectUnknown}}})
	s.expectOnly(t, resolve+"recent", command.ExitFailed, "FAILED & run 1 & queued", resend)
}

func TestNoDeadLetter_AdvisesTheRepairedPayload(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.putShopClaim(t, "7", claim.Claim{Status: claim.StatusFailed, Run: 2, Repairs: []claim.Repair{{Run: 2}}, Journal: journal.Journal{Failure: &journal.Failure{Reason: message.DownstreamRejected}}})
	s.expectOnly(t, "dead-letters replay 7 --queue=shop --reason=r", command.ExitFailed, "repaired", resendAdvice)
}

func TestNoDeadLetter_ShowsHowToPassAPrintedID(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"7"}`)
	id := regexp.MustCompile(`(?m)^1-[0-9a-f]{4}`).FindString(taskctl(t, s.env, "dead-letters", "list", "--queue=shop").out)
	s.expectOnly(t, "dead-letters show --queue=shop "+id, command.ExitFailed, "--sequence "+id, "changed")
	s.expectOnly(t, "dead-letters show --queue=shop --sequence=9", command.ExitFailed, `"9"`, "changed")
	s.expectOnly(t, "dead-letters show --queue=shop 9", command.ExitFailed, `"9" | taskctl dead-letters list --queue shop`, "changed")
	s.expectOnly(t, "resolve --queue=shop --result-ref=r --reason=r "+id, command.ExitFailed, "changed | --sequence "+id)
	s.expectOnly(t, "resolve --queue=shop --result-ref=r --reason=r --sequence "+id, command.ExitOK, "resolved")
}

// findOnBothSources returns the output of taskctl find for the same failed task, once on an existing queue and
// once as an execution.
func findOnBothSources(t *testing.T, key string, j journal.Journal) map[string]result {
	t.Helper()
	s := startShop(t, `ship {"id":"`+key+`"}`) // the message is dead-lettered
	o, env := startOrchestrator(t)
	o.CreateRunning(key, 1)
	o.Deliver(message.Event{Failed: &message.Failed{ExecutionID: key, Run: 1, Fence: 1, Reason: j.Failure.Reason, Outcome: j.Failure.Outcome}}, 1)
	o.DeadLetter(key, 1, j.Failure.Reason)
	o.PutClaim(key, func(c *claim.Claim) {
		c.Status, c.Journal = claim.StatusFailed, j
	})
	s.setJournal(t, key, j)
	asExecution := taskctl(t, append(startShop(t).env, env...), "find", key)
	return map[string]result{"": asExecution, " --queue shop": taskctl(t, s.env, "find", key, "--queue=shop")}
}

// stopCommand returns the command that gives up the failed task "o1" of a source of findOnBothSources.
func stopCommand(source string) string {
	if source == "" {
		return "taskctl dead-letters discard o1 --reason <TEXT>"
	}
	return "taskctl cancel o1" + source + " --message-type ship --reason <TEXT>"
}

// suggestsBefore reports whether the advice has both commands in this order, which is that of preference.
func (r result) suggestsBefore(first, second string) bool {
	i := strings.Index(r.errOut, first)
	return i >= 0 && i < strings.Index(r.errOut, second)
}

func TestFind_PrintsTheResolveThatCorrectsAValue(t *testing.T) {
	t.Parallel()
	expects := journal.Example{JSON: `{"id":""}`}
	for name, j := range map[string]journal.Journal{
		"workflow": {
			Plan:     journal.Plan{Workflow: true, Idempotent: true},
			Workflow: &journal.Workflow{Entries: []journal.Entry{{Name: "reserve", Ref: "res 1", Value: `{"id":77}`, Problem: "not a string", Expects: expects}}},
			Failure:  &journal.Failure{Reason: message.WorkflowStopped, Outcome: journal.EffectPartial},
		},
		"list": {
			Plan:    journal.Plan{Idempotent: true, Steps: []journal.PlannedStep{{Name: "reserve", Expects: expects}, {Name: "ship"}}},
			Steps:   journal.Steps{"reserve": {Ref: "res 1"}},
			Failure: &journal.Failure{Reason: message.InvalidPayload, Outcome: journal.EffectPartial},
		},
	} {
		j.Resolutions = []journal.Resolution{{Step: "reserve"}} // an operator resolved this step in an earlier run
		for source, got := range findOnBothSources(t, "o1", j) {
			want := `{"id":<string>} & taskctl resolve o1` + source + " --step reserve --result-ref 'res 1' --value VALUE --reason <TEXT>"
			if !got.names(want) || got.names("REF") || got.suggestsBefore("taskctl dead-letters replay", stopCommand(source)) {
				t.Errorf("%s%s: got %+v, want %q and no other resolve", name, source, got, want)
			}
		}
	}
}

func TestFind_OffersAWayOutOfALaterStepThatIsRejected(t *testing.T) {
	t.Parallel()
	for source, got := range findOnBothSources(t, "o1", journal.Journal{
		Plan:    journal.Plan{Idempotent: true, Steps: []journal.PlannedStep{{Name: "charge"}, {Name: "reserve", Expects: journal.Example{JSON: `{"id":""}`}}}},
		Steps:   journal.Steps{"charge": {Ref: "ch-1"}},
		Failure: &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectPartial},
	}) {
		for _, want := range []string{
			`{"id":<string>} & taskctl resolve o1` + source + " --step reserve --result-ref <REF> --value VALUE --reason <TEXT>",
			stopCommand(source),
		} {
			if !got.names(want) || got.names("--payload") {
				t.Errorf("got %+v, want %q and no repair", got, want)
			}
		}
	}
}

func TestFind_NamesTheStepWithoutACompensation(t *testing.T) {
	t.Parallel()
	outputs := findOnBothSources(t, "o1", journal.Journal{
		Plan: journal.Plan{Workflow: true, Idempotent: true},
		Workflow: &journal.Workflow{Undoing: "no carrier", UndoFinished: true, Entries: []journal.Entry{
			{Name: "charge", Ref: "ch-1"}, {Name: "reserve", Ref: "res-1"}, {Name: "refund", Kind: journal.KindUndo, Undoes: 1},
		}},
		Failure: &journal.Failure{Reason: message.WorkflowFailed, Outcome: journal.EffectPartial},
	})
	for source, got := range outputs {
		want := "reserve & res-1 | " + stopCommand(source) + " | taskctl dead-letters replay o1"
		if !got.names(want) || !got.suggestsBefore(stopCommand(source), "taskctl dead-letters replay") || prose.Names(got.errOut, "charge") {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}

func TestReplay_WarnsOfAnInertDeadLetter(t *testing.T) {
	t.Parallel()
	s := startShop(t, `unknown {"id":"1"}`, `ship {"id":"rejected"}`)
	s.expectOnly(t, "dead-letters replay --queue=shop --sequence=1 --dry-run", command.ExitOK, "#1 & would be replayed & configuration", "warning")
	s.expectOnly(t, "dead-letters replay --queue=shop --sequence=1 --reason=r", command.ExitOK, "warning: & #1 & inert & configuration")
	s.expectOnly(t, "dead-letters replay rejected --queue=shop --reason=r", command.ExitOK, "replayed", "warning")
}

func TestResolve_WithoutAValueNamesTheRemedy(t *testing.T) {
	t.Parallel()
	s := startShop(t, `order {"id":"o1"}`)
	s.expectOnly(t, "resolve o1 --queue=shop --result-ref=ch_1 --reason=r", command.ExitOK, "warning: & taskctl find")
}

func TestResolve_WithAnEmptyObjectPromisesNoCorrection(t *testing.T) {
	t.Parallel()
	s := startShop(t, `order {"id":"o1"}`)
	s.expectOnly(t, "resolve o1 --queue=shop --result-ref=ch_1 --value={} --reason=r", command.ExitOK, "warning: & downstream", "taskctl find")
}

func TestFindAndGet_DescribeAHealthyWait(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	until := time.Now().Add(10 * time.Minute)
	c := claim.Claim{Status: claim.StatusInProgress, Released: true, NotBefore: until, Waiting: &claim.Waiting{Reason: claim.WaitSignal, Description: `the wait for signal "approval"`, Fence: 1}}
	c.Plan, c.Workflow = journal.Plan{Workflow: true, Idempotent: true}, &journal.Workflow{Entries: []journal.Entry{{Name: "charge"}}, Wait: &journal.Timer{Name: "approval", Kind: journal.KindSignal, Until: until}}
	s.putShopClaim(t, "waits", c)
	c.Waiting, c.Workflow = nil, &journal.Workflow{Entries: c.Workflow.Entries}
	s.putShopClaim(t, "retries", c)

	s.expectOnly(t, "find waits --queue=shop", command.ExitOK, `partial & the wait for signal "approval"`)
	s.expectOnly(t, "get waits --queue=shop", command.ExitOK, "effect & applied", "partial")
	s.expectOnly(t, "find retries --queue=shop", command.ExitOK, "partial & retrying")
	s.Hub.Jump(11 * time.Minute)
	s.expectOnly(t, "find waits --queue=shop", command.ExitOK, `the wait for signal "approval" & over`)
}

func TestListMessages_NamesTheStepOnce(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	namesStepOnce(t, s, `step "charge" was rejected: no funds`)
	namesStepOnce(t, s, "step charge was rejected: no funds")
}

func namesStepOnce(t *testing.T, s *system, description string) {
	t.Helper()
	var out strings.Builder
	a := &app{App: command.App{Stdout: &out, Stderr: &out, Env: s.env}}
	c := &claim.Claim{Status: claim.StatusFailed, Journal: journal.Journal{Plan: journal.Plan{Steps: []journal.PlannedStep{{Name: "charge"}}}, Failure: &journal.Failure{}}}
	r := deadletter.Message{Claim: c, Dead: delivery.Dead{Description: description}}
	rows := &messageStream{stream: stream[messageView]{app: a, line: a.progress()}}
	s.Must(cmp.Or(rows.addMessage(r, nil, ""), rows.end(rows.rest)))
	if strings.Count(out.String(), "charge") != 1 {
		t.Errorf("got %q, want the step once", out.String())
	}
}

func TestThrottling_IsReportedWhileASendIsRepeated(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`)
	s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "answer", Condition: "com.microsoft:server-busy", Times: 5})
	got := taskctl(t, s.env, "dead-letters", "replay", "rejected", "--queue=shop", "--reason=r")
	if got.code != command.ExitOK || got.lines("warning: & throttling") != 1 {
		t.Errorf("got %+v, want success after one warning", got)
	}
}

func TestFind_OffersNoCommandWhileAReplayIsHeld(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`)
	const replay, held = "dead-letters replay rejected --queue=shop --new-key --reason=r", runQueued
	s.Must(s.OpenCosmos("operator").Types().SetPause(t.Context(), typestate.Pause{Type: "ship", Paused: true, At: time.Now()}))
	s.expectOnly(t, "find rejected", command.ExitOK, "taskctl dead-letters replay rejected", held)
	s.expectOnly(t, replay, command.ExitOK, "replayed")
	for _, line := range []string{"find rejected", "find rejected --queue=shop", "get rejected --queue=shop"} {
		s.expectOnly(t, line, command.ExitOK, held+" | taskctl resume ship | taskctl cancel rejected --queue shop", "dead-letters", "taskctl resolve")
	}
	s.expectOnly(t, replay, command.ExitFailed, held)
}

func TestExplain_RefersToRowsOnlyIfItPrintedSome(t *testing.T) {
	for _, printed := range []bool{false, true} {
		l := &letters{target: target{app: &app{}, isExisting: true}, printedRows: printed}
		e, _ := errors.AsType[*command.Error](l.target.explain(l.explain(t.Context(), queues.QueueError{Send: true, Err: context.Canceled})))
		if prose.Names(e.Next, "rows") != printed {
			t.Errorf("after rows (%v): got %q", printed, e.Next)
		}
	}
}

func TestSignal_ReportsAThrottledWakeUpOnce(t *testing.T) {
	cause := queues.QueueError{Entity: "shop", Send: true, Err: fmt.Errorf("%w: *Error{Condition: com.microsoft:server-busy, Info: map[]}", servicebus.ErrThrottled)}
	err := (&target{app: &app{}, isExisting: true}).explainSignal(tasks.Error{Kind: tasks.Incomplete, Err: cause, State: "the signal is stored"}, tasks.SignalRequest{Key: "k"})
	e, _ := errors.AsType[*command.Error](err)
	if !prose.Names(e.Error(), `the signal is stored & "shop"`) || strings.Contains(e.Error(), "server-busy") || !strings.Contains(e.Next, "--idempotency-key k") || !strings.Contains(e.Next, "throttled") {
		t.Errorf("got %v, next: %s", e, e.Next)
	}
}
