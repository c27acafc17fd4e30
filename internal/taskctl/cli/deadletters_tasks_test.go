package cli

import (
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/apitest"
)

// commandCase is a command line, its expected exit code, and the facts that its output must name.
type commandCase struct {
	line string
	code int
	want string
}

// These causes have no code, so their key words stand for them.
const (
	mayTakeEffect  = "still & effect"  // an assertion comes too early
	anotherMessage = "another message" // the check value of an ID does not match
)

func runCases(t *testing.T, env process.Environment, cases []commandCase) {
	t.Helper()
	for _, c := range cases {
		if got := taskctl(t, env, strings.Fields(c.line)...); got.code != c.code || !got.names(c.want) {
			t.Errorf("%s: got %+v, want exit %d and %q", c.line, got, c.code, c.want)
		}
	}
}

// startOrchestrator serves the API, with a dead letter for each of these failed executions.
func startOrchestrator(t *testing.T, idsAndReasons ...string) (*apitest.Env, process.Environment) {
	t.Helper()
	o := apitest.New(t, fixture.New(t, fixture.Options{NoDatabase: true}))
	for i := 0; i < len(idsAndReasons); i += 2 {
		failTask(o, idsAndReasons[i], idsAndReasons[i+1])
	}
	server := httptest.NewServer(o.Handler())
	t.Cleanup(server.Close)
	return o, process.Environment{"ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=" + server.URL}
}

func failTask(o *apitest.Env, id, reason string) {
	o.CreateRunning(id, 1)
	o.DeliverFailure(id, reason)
	o.DeadLetter(id, 1, reason)
	o.DLQ.Messages[len(o.DLQ.Messages)-1].Description = "no customer " + id
}

func TestReplay_DryRunIsTheOrchestratorsDecision(t *testing.T) {
	t.Parallel()
	o, env := startOrchestrator(t, "lost", message.OutcomeUnknown, "refused", message.DownstreamRejected)
	o.CreateRunning("running", 1)
	before := o.Load("lost").ETag
	runCases(t, env, []commandCase{
		{"dead-letters replay lost --dry-run", command.ExitOK, "lost & left & resolve & --assert-not-applied --run 1"},
		{"dead-letters replay lost --dry-run --assert-not-applied", command.ExitOK, "lost & left & run 1 & OutcomeUnknown & " + mayTakeEffect},
		{"dead-letters replay refused --dry-run", command.ExitOK, "would be replayed & run 1 & DownstreamRejected"},
		{"dead-letters replay refused --dry-run --assert-not-applied", command.ExitOK, "left & safe & --assert-not-applied"},
		{"dead-letters replay refused --dry-run --new-key", command.ExitOK, "left & --new-key"},
		{"dead-letters replay refused --dry-run --payload={}", command.ExitOK, "left & payload"},
		{"dead-letters replay running --dry-run", command.ExitOK, "0 would be replayed & 1 skipped & 0 rejected"},
	})
	o.ReplaySettle = -time.Minute
	runCases(t, env, []commandCase{{"dead-letters replay lost --dry-run --assert-not-applied", command.ExitOK, "1 would be replayed"}})
	if o.Load("lost").ETag != before || len(o.Sent()) > 0 {
		t.Errorf("a dry run changed the execution, or sent %d messages", len(o.Sent()))
	}
}

func TestSequence_NamesOneTask(t *testing.T) {
	t.Parallel()
	o, env := startOrchestrator(t, "a", message.OutcomeUnknown)
	o.ReplaySettle = -time.Minute
	noted := deadletter.IDOf(o.DLQ.Messages[0].Ref()).String()
	o.DLQ.Replace(nil) // the queue is recreated
	failTask(o, "b", message.OutcomeUnknown)
	failTask(o, "c", message.OutcomeUnknown)
	o.PutClaim("c", apitest.Failed)
	b, c := deadletter.IDOf(o.DLQ.Messages[0].Ref()).String(), deadletter.IDOf(o.DLQ.Messages[1].Ref()).String()
	if got := taskctl(t, env, "dead-letters", "list"); !got.names(b + " & b") {
		t.Errorf("the list lacks %s: %+v", b, got)
	}
	for _, line := range []string{
		"dead-letters show --sequence=", "dead-letters list --from=", "dead-letters replay --reason=r --all --through=", "resolve --result-ref=x --reason=r --sequence=",
		"dead-letters replay --reason=r --sequence=", "dead-letters replay --reason=r --assert-not-applied --sequence=2,", "dead-letters discard --reason=r --sequence=2,",
	} {
		runCases(t, env, []commandCase{{line + noted, command.ExitFailed, anotherMessage + " & 1"}})
	}
	if len(o.DLQ.Messages) != 2 || o.Load("b").Execution.Status != execution.Failed || o.Load("c").Execution.Status != execution.Failed {
		t.Fatal("a rejected command changed something")
	}
	runCases(t, env, []commandCase{
		{"dead-letters show b", command.ExitOK, "#1 | type & t | execution & b | run & 1 | OutcomeUnknown & no customer b | outcome unknown"},
		{"dead-letters show --sequence=9", command.ExitFailed, `"9"`},
		{"dead-letters show --sequence=b", command.ExitUsage, `"b" & ID`},
		{"dead-letters show b --sequence=1", command.ExitUsage, "--sequence"},
		{"dead-letters replay --reason=r --assert-not-applied --sequence=" + b, command.ExitOK, "#1 & b & replayed & run 2"},
		{"dead-letters replay --reason=r --assert-not-applied --sequence=" + b, command.ExitOK, "1 replayed before"},
		{"resolve --result-ref=x --reason=r --sequence=" + b, command.ExitFailed, "#1 & run 1 & run 2"},
		{"resolve --result-ref=x --reason=r --all --sequence=" + c, command.ExitOK, "execution & c | COMPLETED"},
	})
}

func TestList_SelectsTasksByCause(t *testing.T) {
	t.Parallel()
	_, env := startOrchestrator(t, "c1", message.DownstreamRejected, "c2", message.DownstreamRejected, "other", message.DownstreamRejected)
	runCases(t, env, []commandCase{{"dead-letters list --causes", command.ExitOK, "2 & no customer c1 & taskctl dead-letters list --type t --failure DownstreamRejected --cause 'no customer #' | 1 & no customer other"}})
	for _, cause := range []string{"no customer #", "no customer c2"} {
		for _, line := range []string{"list", "replay --dry-run", "discard --dry-run"} {
			got := taskctl(t, env, append(strings.Fields("dead-letters "+line), "--cause", cause)...)
			if !got.names("#1 & c1 | #2 & c2") || got.names("other") {
				t.Errorf("%s with %q: %+v", line, cause, got)
			}
		}
	}
}

func TestSignal_RejectsAValueWithoutAnExpectedField(t *testing.T) {
	t.Parallel()
	o, env := startOrchestrator(t)
	o.CreateRunning("order", 1)
	o.PutClaim("order", func(c *claim.Claim) {
		apitest.AwaitsApproval(c)
		c.Workflow.Wait.Expects = journal.Example{JSON: `{"approved":false}`}
	})
	s := startSystem(t, nil, "")
	s.setUp(t)
	runCases(t, append(s.env, env...), []commandCase{
		{"get order", command.ExitOK, `approval & {"approved":<true|false>}`},
		{"find order", command.ExitOK, `{"approved":<true|false>} & taskctl signal order approval VALUE`},
		{`signal order approval {"approve":true}`, command.ExitUsage, `{"approved":<true|false>} | --force`},
	})
	if n := len(o.Claim("order").Signals); n != 0 {
		t.Fatalf("%d signals are stored", n)
	}
	runCases(t, env, []commandCase{
		{`signal order other {"approve":true}`, command.ExitOK, `"approval" & "other"`},
		{`signal order approval {"approve":true} --force`, command.ExitOK, "accepted"},
		{`signal order approval {"approved":true}`, command.ExitOK, "accepted"},
	})
}
