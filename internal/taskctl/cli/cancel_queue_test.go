package cli

import (
	"testing"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

func TestCancel_StopsATaskOfAnExistingQueue(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected","n":2}`, `ship {"id":"7"}`, `ship {"id":"8"}`)
	runCases(t, s.env, []commandCase{
		{"cancel rejected --queue=shop --reason=by-hand", command.ExitOK, "CANCELLED | none | 2 removed"},
		{"cancel rejected --queue=shop --output=json", command.ExitOK, `"status": "CANCELLED" | "effect": "none" | "repeated": true | DownstreamRejected`},
		{"get rejected --queue=shop", command.ExitOK, "CANCELLED | by-hand"},
		{"cancel 7 --queue=shop", command.ExitOK, "CANCELLED | unknown | downstream"},
		{"resolve 8 --queue=shop --all --result-ref=tray/8 --reason=r", command.ExitOK, "resolved"},
		{"cancel 8 --queue=shop", command.ExitFailed, "completed"},
		{"cancel 9 --queue=shop", command.ExitFailed, "--early & taskctl mark-done 9 --queue shop --message-type <TYPE> --reason"},
		{"cancel 9 --queue=shop --early", command.ExitFailed, "--message-type"},
		{"cancel 9 --queue=shop --early --message-type=ship", command.ExitOK, "CANCELLED | no claim"},
		{"cancel --type=ship --dry-run --queue=shop", command.ExitUsage, "--type"},
		{"cancel 9 --early", command.ExitUsage, "--early"},
	})
}

func TestCancel_NamesTheTypeIfTheSourceHasSeveral(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"8"}`)
	s.expect(t, "resolve 8 --queue=shop --all --result-ref=tray/8 --reason=r", command.ExitOK, "resolved")
	const other = `warning: & "ship" & "order" & taskctl cancel & --early --message-type`
	s.expect(t, "cancel rejected --queue=shop --early", command.ExitFailed, `"order" & "ship" | --message-type`)
	s.expect(t, "cancel rejected --queue=shop --message-type=", command.ExitFailed, "no claim")
	s.expect(t, "get rejected --queue=shop", command.ExitOK, "FAILED")
	s.expect(t, "cancel rejected --queue=shop", command.ExitOK, "message type & ship | "+other)
	s.expect(t, "cancel rejected --queue=shop --output=json", command.ExitOK, `"messageType": "ship" | otherMessageTypes`)
	s.expectOnly(t, "cancel rejected --queue=shop --message-type=ship", command.ExitOK, "CANCELLED", "warning:")
	s.expect(t, "cancel 8 --queue=shop", command.ExitFailed, other)
	s.expect(t, "cancel 8 --queue=shop", command.ExitFailed, `"8" & "ship" & completed`)
	s.expectOnly(t, "signal rejected approval --queue=shop", command.ExitFailed, "CANCELLED", "check the id")
	s.expectOnly(t, advised(t, s, "cancel rejected --queue=shop", "--early"), command.ExitOK, "CANCELLED | no claim", "recorded")
}

// startWithTypes registers a worker that runs a workflow for every message, and has recorded the given message types.
func startWithTypes(t *testing.T, types ...string) *system {
	s := startExisting(t)
	s.register("w1", registry.Setup{
		Service: registry.ServiceWorker, Queue: "orders", Consumer: "orders", Format: "json", Key: ".body.id",
		Type: "ship", Types: []string{"ship"}, Requires: map[string]int{"ship": registry.RequiresWorkflow},
	})
	for _, name := range types {
		s.Must(s.OpenCosmos("worker").Finder().AddScopes(t.Context(), []registry.Scope{{Consumer: "orders", Type: name}}))
	}
	return s
}

func TestCancel_ChecksTheTypeOfAnEarlyCancel(t *testing.T) {
	t.Parallel()
	s := startWithTypes(t, "OrderPlaced")
	const early = " --queue=orders --early --message-type="
	s.expect(t, "cancel 1"+early+"orderplaced", command.ExitFailed, `case-sensitive & "OrderPlaced"`)
	s.expect(t, "signal 1 go"+early+"orderplaced", command.ExitFailed, `case-sensitive & "OrderPlaced"`)
	s.expect(t, "cancel 1 --queue=orders --early", command.ExitFailed, `required & "OrderPlaced"`)
	s.expectOnly(t, "cancel 1"+early+"OrderPlaced", command.ExitOK, "CANCELLED", "recorded")
	s.expect(t, "cancel 2"+early+"OrderPlcaed", command.ExitOK, `warning: & recorded & "OrderPlaced"`)
	s.expect(t, "cancel 2"+early+"OrderPlcaed --output=json", command.ExitOK, `"warning" & OrderPlaced`)
	s.expect(t, "cancel 3"+early, command.ExitOK, `(none) | warning: & recorded & "OrderPlaced"`)
	s.expect(t, "signal 4 go"+early, command.ExitOK, "accepted")
}

func TestCancel_WarnsIfNoTypeIsRecorded(t *testing.T) {
	t.Parallel()
	s := startWithTypes(t)
	const unchecked = "cannot be checked & Subject & empty type"
	s.expect(t, "find 1 --queue=orders", command.ExitFailed, unchecked+" & --early")
	s.expect(t, "cancel 1 --queue=orders --early --message-type=ship", command.ExitOK, "warning: & "+unchecked)
	s.expectOnly(t, "find 1 --queue=orders", command.ExitOK, "CANCELLED", "--early")
	s.expect(t, "cancel 1 --queue=orders --early --message-type=", command.ExitOK, "(none)")
}

func TestCancel_PrecedesAMessageWithoutAType(t *testing.T) {
	t.Parallel()
	s, ship := startExisting(t), &countedShip{}
	startShipping(t, s, "w1", ship, func(c *workersvc.Config) { c.Queue, c.Type = "orders", "ship" })
	s.expect(t, "cancel 1 --queue=orders --early", command.ExitFailed, "--message-type ''")
	s.expect(t, "cancel 1 --queue=orders --early --message-type=", command.ExitOK, "CANCELLED")
	orders, err := services.Open(s.Fixture, "shop").ServiceBus.Sender("orders")
	s.Must(err)
	for _, id := range []string{"1", "2"} {
		s.Must(orders.Send(t.Context(), message.Message{ID: id, Body: []byte(`{"id":` + id + `}`)}))
	}
	s.await(t, "get 2 --queue=orders", "COMPLETED")
	s.await(t, "cancel 3 --queue=orders --early", "CANCELLED") // once the worker has recorded the empty type
	if calls := ship.calls.Load(); calls != 1 {
		t.Errorf("got %d calls, want only that of order 2", calls)
	}
	startWithTypes(t, "").expect(t, "signal 4 go --queue=orders --early", command.ExitOK, "accepted")
}

func TestCancel_NamesTheStepsThatStayApplied(t *testing.T) {
	t.Parallel()
	j := journal.Journal{Plan: journal.NextStep(handler.Step{Name: "refund", Idempotent: true}, 1), Workflow: &journal.Workflow{
		Undoing: "no carrier", Entries: []journal.Entry{{Name: "charge"}, {Name: "reserve"}, {Name: "release", Kind: journal.KindUndo, Undoes: 2}},
	}}
	j.Fail(journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown})
	s := startShopWith(t, j)
	s.expectOnly(t, "cancel rejected --queue=shop", command.ExitOK, `"charge" & compensations & never | "refund" & until`, "reserve")
	s.expect(t, "cancel rejected --queue=shop --output=json", command.ExitOK, "appliedSteps | mayApplyUntil")
}

func TestDiscard_NamesTheCancelOfATaskThatCanStillRun(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`)
	const discard = "dead-letters discard rejected --queue=shop --reason=r"
	s.expectOnly(t, discard+" --dry-run --output=json", command.ExitOK, `"canStillRun": true`)
	runCases(t, s.env, []commandCase{{advised(t, s, discard, "cancel rejected"), command.ExitOK, "CANCELLED | 0 removed"}})
}
