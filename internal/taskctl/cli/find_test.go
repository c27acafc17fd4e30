package cli

import (
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	cosmosemulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/test/support/prose"
)

func TestLists_ShowKeysFirstAsText(t *testing.T) {
	const rows = `[{"key":"\u001b[2J注文\n7","id":"3-00aa","sequence":3,"executionId":"e1","type":"t","waiting":{"reason":"paused"},"preview":"{}"},{"id":"4-00aa","sequence":4,"executionId":"e2","type":"t"}]`
	env, _ := stubAPI(t, http.StatusOK, "application/json", `{"executions":`+rows+`,"deadLetters":`+rows+`,"results":`+rows+`}`)
	for line, want := range map[string]string{
		"list":                                   "t & paused & e1",
		"dead-letters list --key=7":              "3-00aa & t & {} & e1 | 4-00aa & e2",
		"dead-letters discard --key=7 --dry-run": "3-00aa & e1 | 4-00aa & e2",
	} {
		got := taskctl(t, env, strings.Fields(line)...)
		if !strings.Contains(got.out, "\n\uFFFD[2J注文 7 ") || !strings.Contains(got.out, "\ne2 ") || !got.names("注文 & "+want) {
			t.Errorf("%s: got %+v, want %q", line, got, want)
		}
	}
}

func TestFind_ReceiptWhileTheOrchestratorIsDown(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	db, err := cosmos.Open(cosmos.Options{Endpoint: s.env.Get("ONEEFFECT_TASKCTL_COSMOS_ENDPOINT"), Database: "oneeffect", Key: cosmosemulator.EmulatorKey})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	item, r, err := receipt.Decide(nil, receipt.Event{Key: "inventory:pen:7", Version: 7, Effect: receipt.Replace(inventory.State(1))})
	if r.TTL = 3600; err == nil {
		_, err = db.Receipts(inventory.Layout).Insert(t.Context(), "pen", r, item)
	}
	if err == nil {
		setup := registry.Setup{Service: registry.ServiceProjector, Queue: "stock", Consumer: "stock", Projections: []registry.Projection{{Container: "inventory"}}}
		err = db.Registrar(setup, "projector", "v").Renew(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	env := append(s.env, "ONEEFFECT_TASKCTL_ORCHESTRATOR_URL=http://"+unusedAddress(t))
	got := taskctl(t, env, "find", "inventory:pen:7")
	if want := "inventory:pen:7 & stock & applied & receipt & version 7 | warning: & executions"; got.code != command.ExitOK || !got.names(want) {
		t.Errorf("got %+v, want %q", got, want)
	}
}

func TestFind_MarkIsNoEffect(t *testing.T) {
	mark := queues.FoundView{Container: "balances", Entity: "A", Receipt: &receipt.Receipt{Outcome: receipt.OutcomeStale, ReplacedBy: &receipt.Ref{Entity: "B"}}}
	if got, want := strings.Join(outcomeOf(mark), " "), "replaced & balances & A & B"; !prose.Names(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestFind_AdviceWithoutAnOrchestratorURL(t *testing.T) {
	of := func(s registry.Setup) registry.Fleet {
		return registry.Fleet{Registrations: []registry.Registration{{Setup: s}}}
	}
	for want, fleet := range map[string]registry.Fleet{
		"--queue | --cosmos-database": {},
		"--orchestrator-url":          of(registry.Setup{Queue: "tasks", Format: "task"}),
	} {
		if err, ok := errors.AsType[*command.Error](withoutOrchestrator(fleet)); !ok || err.Code != command.ExitFailed || !prose.Names(err.Error()+"\n"+err.Next, want) {
			t.Errorf("got %+v, want %q", err, want)
		}
	}
	if err := withoutOrchestrator(of(registry.Setup{Queue: "orders", Format: "json", Consumer: "orders"})); err != nil {
		t.Errorf("with only an existing queue: %v", err)
	}
}

func TestFind_UnknownKeyIsNoFailureOfTheOrchestrator(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"7"}`)
	s.registerTaskWorker()
	o, env := startOrchestrator(t)
	o.Log = o.Fixture.Log.Logger(slog.LevelWarn)
	s.env = append(s.env, env...)
	s.expectOnly(t, "find 7", command.ExitOK, "FAILED", "not searched")
	if log := o.Fixture.Log.String(); log != "" {
		t.Errorf("the orchestrator logged %s", log)
	}
	o.Fixture.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "executions"}, Do: "answer", Status: http.StatusForbidden})
	s.expectOnly(t, "get 7", command.ExitFailed, "orchestrator & log")
	if log := o.Fixture.Log.String(); !strings.Contains(log, "request failed") {
		t.Errorf("after a rejected read, the orchestrator logged %q", log)
	}
}

func TestFind_UnknownKeyNamesTheExistingQueues(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"2"}`)
	_, env := startOrchestrator(t)
	runCases(t, append(s.env, env...), []commandCase{{"find none", command.ExitFailed, "--key=none & --queue shop"}})
}

func TestFind_AdvisesTheCancelOfAKeyWithoutAClaim(t *testing.T) {
	t.Parallel()
	s := startShop(t, `order {"id":"9"}`)
	s.Must(s.OpenCosmos("ada").Types().SetPause(t.Context(), typestate.Pause{Type: "ship", Paused: true, By: "ada", Reason: "audit"}))
	const cancel = "taskctl cancel 8 --queue shop --early --message-type <TYPE> --reason <TEXT>"
	runCases(t, s.env, []commandCase{
		{"find 8 --queue=shop", command.ExitFailed, "ship & paused & audit | waiting & " + cancel},
		{"find 8", command.ExitUnreachable, "ship & paused & audit | waiting & " + cancel},
		{strings.Replace(advised(t, s, "find 8", "--early"), "<TYPE>", "ship", 1), command.ExitOK, "CANCELLED"},
	})
	s.expectOnly(t, "find 8 --queue=shop", command.ExitOK, "CANCELLED", "--early")
	for _, find := range []string{"find 9", "find 9 --queue=shop"} { // the task 9 has another type than the pause
		s.expectOnly(t, find, command.ExitOK, "order", "--early")
		s.expectOnly(t, find, command.ExitOK, "order", "audit")
	}
}

func TestFind_CancelsOnlyTheTypesThatHaveATask(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"7"}`, `order {"id":"7"}`)
	for _, find := range []string{"find rejected", "find rejected --queue=shop"} {
		s.expectOnly(t, find, command.ExitOK, `only & "ship" & cancel rejected --queue shop --message-type ship`, "--early")
	}
	runCases(t, s.env, []commandCase{
		{advised(t, s, "find rejected", "cancel & --message-type ship"), command.ExitOK, "CANCELLED | ship"},
		{advised(t, s, "find 7", "cancel & --message-type order"), command.ExitOK, "CANCELLED | order"},
	})
	s.expectOnly(t, "find 7", command.ExitOK, "CANCELLED", "--early")
}

func TestFind_PrintsAPauseOnce(t *testing.T) {
	t.Parallel()
	s := startShop(t, `order {"id":"9"}`)
	s.register("w2", registry.Setup{Service: registry.ServiceWorker, Queue: "other", Consumer: "other", Format: "json", Types: []string{"ship"}})
	s.Must(s.OpenCosmos("ada").Types().SetPause(t.Context(), typestate.Pause{Type: "ship", Paused: true, By: "ada", Reason: "audit"}))
	if got := taskctl(t, s.env, "find", "8"); strings.Count(got.errOut, "audit") != 1 || strings.Count(got.errOut, "--early") != 2 {
		t.Errorf("got %+v, want one pause and two cancels", got)
	}
}

func TestFind_OffersTheCancelOfARunningTask(t *testing.T) {
	t.Parallel()
	s := startShop(t, `approve {"id":"5"}`)
	runCases(t, s.env, []commandCase{{advised(t, s, "find 5", "for good & cancel"), command.ExitOK, "CANCELLED"}})
}

func TestFind_ShowsTheStoredSignalOfAFailedTask(t *testing.T) {
	c := claim.Claim{Status: claim.StatusFailed, Fingerprint: "f", Run: 1}
	c.Failure, c.Workflow = &journal.Failure{Reason: message.AttemptsExhausted}, &journal.Workflow{}
	c, _ = claim.Signal(&c, claim.Execution{Run: 1}, journal.Signal{ID: "s", Name: "withdraw"}, claim.Policy{})
	if got := strings.Join(outcomeOf(queues.FoundView{Claim: &c, Task: tasks.OfClaim(claim.Stored{Claim: c}, time.Now())}), " "); !prose.Names(got, "signal & withdraw") {
		t.Errorf("got %q", got)
	}
}

func TestDiscard_NamesTheCancelOfATaskWithoutAClaim(t *testing.T) {
	t.Parallel()
	s := startShop(t, `pack {"id":"7"}`)
	const show, discard = "dead-letters show 7 --queue=shop", "dead-letters discard 7 --queue=shop --dry-run"
	s.expectOnly(t, show, command.ExitOK, "dead-letters discard", "taskctl cancel")
	s.expectOnly(t, discard, command.ExitOK, "resend & cancel & handler", "taskctl cancel")
	s.register("packer", registry.Setup{Service: registry.ServiceWorker, Queue: "shop", Consumer: "shop", Format: "json", Key: ".body.id", Types: []string{"pack"}})
	s.expect(t, discard, command.ExitOK, "resend & taskctl cancel 7 --queue shop --early --message-type pack --reason")
	runCases(t, s.env, []commandCase{{advised(t, s, show, "--early"), command.ExitOK, "CANCELLED | 1 removed"}})
}
