package execution_test

import (
	"encoding/json/jsontext"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

var (
	created = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	ended   = created.Add(time.Minute)
	now     = created.Add(time.Hour)
)

// inStatus returns an execution in run 2.
func inStatus(status execution.Status) execution.Execution {
	e := execution.New("82f3", "customer.create", jsontext.Value(`{}`), "sha256:req", created)
	e.Status, e.Run = status, 2
	e.History = append(e.History, execution.Note{At: created, What: "replayed", From: execution.Failed, To: execution.Running, Run: 2})
	switch status {
	case execution.Completed:
		e.EndedAt, e.Result = ended, &execution.Result{Ref: "/customers/7", Digest: "sha256:first", Fence: 3}
	case execution.Failed:
		e.EndedAt, e.Failure = ended, &execution.Failure{Reason: "TooOld", Outcome: "none", Fence: 3}
	case execution.Cancelled:
		e.EndedAt = ended
	}
	return e
}

func completion(run int, digest string) message.Event {
	return message.Event{Completed: &message.Completed{ExecutionID: "82f3", Run: run, Fence: 5, ResultRef: "/customers/7", ResultDigest: digest}}
}

func failure(run int) message.Event {
	return message.Event{Failed: &message.Failed{ExecutionID: "82f3", Run: run, Fence: 5, Reason: "OutcomeUnknown", Description: "cut off", Outcome: "unknown"}}
}

// The table checks the rules for completions, failures and cancels (execution/E1, E2, E3, E8). It covers every
// status, event, digest and order of runs, and fails if a status or a kind of event is added without a row.
func TestNext_EveryEventInEveryStatus(t *testing.T) {
	completed := func(what string, from execution.Status, run int, digest string) execution.Change {
		return execution.Change{
			From: from, FromRun: 2, Status: execution.Completed, EndedAt: now, Result: &execution.Result{Ref: "/customers/7", Digest: digest, Fence: 5},
			Note: execution.Note{At: now, What: what, From: from, To: execution.Completed, Run: run, Fence: 5},
		}
	}
	failed := func(run int) execution.Change {
		return execution.Change{
			From: execution.Running, FromRun: 2, Status: execution.Failed, EndedAt: now, Failure: &execution.Failure{Reason: "OutcomeUnknown", Description: "cut off", Outcome: "unknown", Fence: 5},
			Note: execution.Note{At: now, What: "failed", From: execution.Running, To: execution.Failed, Run: run, Fence: 5, Detail: "OutcomeUnknown"},
		}
	}
	recorded := func(status execution.Status, endedAt time.Time, what string, run int, detail string) execution.Change {
		return execution.Change{From: status, FromRun: 2, Status: status, EndedAt: endedAt, Note: execution.Note{At: now, What: what, Run: run, Fence: 5, Detail: detail}}
	}
	const same, other = "sha256:first", "sha256:other"
	nothing := execution.Change{}
	always := func(d execution.Decision, c execution.Change) [3]outcome { return [3]outcome{{d, c}, {d, c}, {d, c}} }
	byRun := func(d execution.Decision, make func(run int) execution.Change) (all [3]outcome) {
		for i := range all {
			all[i] = outcome{d, make(i + 1)}
		}
		return all
	}
	covered := map[string]bool{}
	for _, test := range []struct {
		name    string
		current execution.Status
		event   func(run int) message.Event
		want    [3]outcome // for an event of run 1, 2 and 3; the execution is in run 2
	}{
		{
			"E1: a completion completes a running execution", execution.Running, completionOf(same),
			byRun(execution.Transition, func(run int) execution.Change { return completed("completed", execution.Running, run, same) }),
		},
		{
			"E3: a completion wins over a failure", execution.Failed, completionOf(same),
			byRun(execution.Transition, func(run int) execution.Change { return completed("recovered", execution.Failed, run, same) }),
		},
		{"E1: a second completion with the same digest does nothing", execution.Completed, completionOf(same), always(execution.NoOp, nothing)},
		{
			"E1: whatever its digest is", execution.Running, completionOf(other),
			byRun(execution.Transition, func(run int) execution.Change { return completed("completed", execution.Running, run, other) }),
		},
		{
			"E3: whatever its digest is", execution.Failed, completionOf(other),
			byRun(execution.Transition, func(run int) execution.Change { return completed("recovered", execution.Failed, run, other) }),
		},
		{
			"E3: whatever its digest is, after cancel", execution.Cancelled, completionOf(other),
			byRun(execution.Record, func(run int) execution.Change {
				return recorded(execution.Cancelled, ended, "completed after cancel", run, "/customers/7")
			}),
		},
		{"E2: a completion with another digest is a contradiction", execution.Completed, completionOf(other), always(execution.Contradiction, nothing)},
		{
			"E3: a completion after cancel is recorded", execution.Cancelled, completionOf(same),
			byRun(execution.Record, func(run int) execution.Change {
				return recorded(execution.Cancelled, ended, "completed after cancel", run, "/customers/7")
			}),
		},
		{
			"E3: a failure fails a running execution, unless it is of an earlier run", execution.Running, failure,
			[3]outcome{
				{execution.Record, recorded(execution.Running, time.Time{}, "failure of an earlier run ignored", 1, "OutcomeUnknown")},
				{execution.Transition, failed(2)},
				{execution.Transition, failed(3)},
			},
		},
		{
			"E3: a failure after completion is recorded and ignored", execution.Completed, failure,
			byRun(execution.Record, func(run int) execution.Change {
				return recorded(execution.Completed, ended, "failure after completion ignored", run, "OutcomeUnknown")
			}),
		},
		{"a second failure does nothing", execution.Failed, failure, always(execution.NoOp, nothing)},
		{"a failure after cancel does nothing", execution.Cancelled, failure, always(execution.NoOp, nothing)},
		{"an unknown status contradicts a completion", "PAUSED", completionOf(same), always(execution.Contradiction, nothing)},
		{"a failure never changes an unknown status", "PAUSED", failure, always(execution.NoOp, nothing)},
	} {
		covered[caseOf(test.current, test.event(1))] = true
		for i, want := range test.want {
			t.Run(fmt.Sprintf("%s/event of run %d", test.name, i+1), func(t *testing.T) {
				current := inStatus(test.current)
				change, decision := execution.Next(current, test.event(i+1), now)
				if decision != want.decision || !reflect.DeepEqual(change, want.change) {
					t.Errorf("got  %s %+v\nwant %s %+v", decision, change, want.decision, want.change)
				}
				if !reflect.DeepEqual(current, inStatus(test.current)) {
					t.Errorf("Next modified its argument: %+v", current)
				}
			})
		}
	}
	for _, state := range execution.Statuses() {
		for field := range reflect.TypeFor[message.Event]().NumField() {
			for _, digest := range []string{same, other} {
				event := eventOf(t, field, 2, digest)
				if !covered[caseOf(state, event)] {
					t.Errorf("no row for %s in status %s", caseOf("", event), state)
				}
			}
		}
	}
}

// Statuses must list every declared status, because other tests range over that list and would miss the rest.
func TestStatuses_MatchDeclarations(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var declared []execution.Status
	for _, name := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			spec, ok := n.(*ast.ValueSpec)
			if !ok {
				return true
			}
			if of, ok := spec.Type.(*ast.Ident); !ok || of.Name != "Status" || file.Name.Name != "execution" {
				return true
			}
			for _, value := range spec.Values {
				text, err := strconv.Unquote(value.(*ast.BasicLit).Value)
				if err != nil {
					t.Fatal(err)
				}
				declared = append(declared, execution.Status(text))
			}
			return true
		})
	}
	if !slices.Equal(declared, execution.Statuses()) {
		t.Errorf("declared %q, but Statuses returns %q", declared, execution.Statuses())
	}
}

// caseOf names a test case by the status and the event type. For a completion, it adds the result's digest.
func caseOf(current execution.Status, e message.Event) string {
	if c := e.Completed; c != nil {
		return fmt.Sprintf("%s %s %s", current, e.Type(), c.ResultDigest)
	}
	return fmt.Sprintf("%s %s", current, e.Type())
}

// eventOf returns a message.Event in which the field with the given index is set. Each field is one kind of event.
func eventOf(t *testing.T, field, run int, digest string) message.Event {
	t.Helper()
	switch name := reflect.TypeFor[message.Event]().Field(field).Name; name {
	case "Completed":
		return completion(run, digest)
	case "Failed":
		return failure(run)
	default:
		t.Fatalf("no test makes an event of the kind %s", name)
		return message.Event{}
	}
}

type outcome struct {
	decision execution.Decision
	change   execution.Change
}

func completionOf(digest string) func(int) message.Event {
	return func(run int) message.Event { return completion(run, digest) }
}

// If a COMPLETED execution has no stored result, a completion cannot match it and changes nothing (execution/E2).
func TestNext_CompletedWithoutResultIsContradiction(t *testing.T) {
	current := inStatus(execution.Completed)
	current.Result = nil
	if change, decision := execution.Next(current, completion(2, "sha256:first"), now); decision != execution.Contradiction || !reflect.DeepEqual(change, execution.Change{}) {
		t.Errorf("%s %+v, want a contradiction", decision, change)
	}
}

// The test applies every sequence of up to five events to every status, and checks the invariants after each event.
func TestNext_EveryOrderKeepsInvariants(t *testing.T) {
	events := []message.Event{completion(1, "sha256:first"), completion(2, "sha256:first"), completion(2, "sha256:other"), failure(1), failure(2), failure(3)}
	var walk func(before execution.Execution, depth int)
	walk = func(before execution.Execution, depth int) {
		for _, ev := range events {
			change, decision := execution.Next(before, ev, now)
			after := before
			if decision == execution.Transition || decision == execution.Record {
				after = before.With(change)
			}
			checkStep(t, before, after, ev, decision)
			// A duplicate writes nothing.
			if _, again := execution.Next(after, ev, now.Add(time.Minute)); again == execution.Transition || again == execution.Record {
				t.Fatalf("%s twice on %+v: %s, then %s", ev.Type(), before, decision, again)
			}
			if depth > 1 {
				walk(after, depth-1)
			}
		}
	}
	for _, status := range execution.Statuses() {
		walk(inStatus(status), 5)
	}
}

func checkStep(t *testing.T, before, after execution.Execution, ev message.Event, d execution.Decision) {
	t.Helper()
	fail := func(invariant string) {
		t.Helper()
		t.Fatalf("%s: %s of run %d took %+v to %+v (%s)", invariant, ev.Type(), ev.Run(), before, after, d)
	}
	switch {
	case before.Status == execution.Completed && (after.Status != execution.Completed || !reflect.DeepEqual(after.Result, before.Result) || !after.EndedAt.Equal(before.EndedAt)):
		fail("E1: a completed execution stays as it is")
	case before.Status == execution.Cancelled && (after.Status != execution.Cancelled || after.Result != nil):
		fail("E3: a cancelled execution stays cancelled")
	case ev.Completed != nil && before.Status != execution.Cancelled && after.Status != execution.Completed:
		fail("E3: completed wins")
	case ev.Failed != nil && before.Status == execution.Running && ev.Failed.Run < before.Run && after.Status != execution.Running:
		fail("E3: a failure of an earlier run changes nothing")
	case d == execution.Transition && before.Status == after.Status:
		fail("a transition changes the state")
	case d == execution.Record && before.Status != after.Status:
		fail("a record leaves the state")
	case d == execution.Contradiction && !reflect.DeepEqual(before, after):
		fail("E2: unchanged")
	case after.Run != before.Run:
		fail("only a replay starts a run")
	}
}

// A late event leaves the status unchanged (execution/E3), and is noted in the history only once.
func TestNext_RecordsIgnoredEventOnce(t *testing.T) {
	for _, test := range []struct {
		name    string
		current execution.Status
		event   message.Event
	}{
		{"a completion after cancel", execution.Cancelled, completion(2, "sha256:first")},
		{"a failure after completion", execution.Completed, failure(2)},
		{"a failure of an earlier run", execution.Running, failure(1)},
	} {
		t.Run(test.name, func(t *testing.T) {
			change, decision := execution.Next(inStatus(test.current), test.event, now)
			if decision != execution.Record {
				t.Fatalf("the first: %s, want it recorded", decision)
			}
			after := inStatus(test.current).With(change)
			if change, decision := execution.Next(after, test.event, now.Add(time.Hour)); decision != execution.NoOp || !reflect.DeepEqual(change, execution.Change{}) {
				t.Errorf("the second: %s %+v, want nothing", decision, change)
			}
		})
	}
}

// A failure after completion is only noted in the history (execution/E3). A second such failure gets its own note
// if it has another fencing token.
func TestNext_RecordsEachFence(t *testing.T) {
	event := failure(2)
	change, _ := execution.Next(inStatus(execution.Completed), event, now)
	after := inStatus(execution.Completed).With(change)
	event.Failed.Fence++
	if _, decision := execution.Next(after, event, now); decision != execution.Record {
		t.Errorf("%s, want it recorded", decision)
	}
}

func TestNext_LimitsHistory(t *testing.T) {
	const most = 64
	for _, status := range []execution.Status{execution.Completed, execution.Cancelled, execution.Running} {
		e := inStatus(status)
		for fence := range int64(10 * most) {
			event := failure(1)
			if status == execution.Cancelled {
				event = completion(1, "sha256:first")
				event.Completed.Fence = fence + 1
			} else {
				event.Failed.Fence = fence + 1
			}
			if change, decision := execution.Next(e, event, now); decision == execution.Record {
				e = e.With(change)
			} else if decision != execution.NoOp {
				t.Fatalf("%s: %s", status, decision)
			}
		}
		if len(e.History) != most || e.History[0].What != "created" {
			t.Errorf("%s: %d notes, the first %q, want %d that begin with the creation", status, len(e.History), e.History[0].What, most)
		}
	}
}

// A full history must not keep an execution from finishing (execution/E1, orchestrator/E4).
func TestNext_TransitionsWithFullHistory(t *testing.T) {
	full := inStatus(execution.Running)
	for len(full.History) < 64 {
		full.History = append(full.History, execution.Note{What: "failure of an earlier run ignored", Fence: int64(len(full.History))})
	}
	for _, event := range []message.Event{completion(2, "sha256:first"), failure(2)} {
		change, decision := execution.Next(full, event, now)
		if decision != execution.Transition || len(full.With(change).History) != 65 {
			t.Errorf("%s: %s, want a transition that is noted", event.Type(), decision)
		}
	}
}

// Next decides the same for Expected(run) as for the stored execution. So while an event's ETag matches, the
// orchestrator need not read the execution.
func TestNext_ExpectedEqualsRead(t *testing.T) {
	for run := 1; run <= 3; run++ {
		started := inStatus(execution.Running)
		started.Run = run
		for _, event := range []message.Event{completion(1, "sha256:first"), completion(2, "sha256:other"), completion(3, "sha256:first"), failure(1), failure(2), failure(3)} {
			byRead, d1 := execution.Next(started, event, now)
			withoutRead, d2 := execution.Next(execution.Expected(run), event, now)
			if d1 != d2 || !reflect.DeepEqual(byRead, withoutRead) {
				t.Errorf("%s of run %d in run %d: after a read %s %+v, without one %s %+v", event.Type(), event.Run(), run, d1, byRead, d2, withoutRead)
			}
		}
	}
}

func TestDecision_String(t *testing.T) {
	for decision, want := range map[execution.Decision]string{
		0: "undecided", execution.Transition: "transition", execution.Record: "record", execution.NoOp: "no-op", execution.Contradiction: "contradiction",
	} {
		if got := decision.String(); got != want {
			t.Errorf("decision %d is %q, want %q", decision, got, want)
		}
	}
}
