package cli

import (
	"context"
	"encoding/json/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture/services"
)

const readOrders = " --queue=orders --format=json --key=.body.id --type-from=.body.type"

func keyFile(t *testing.T, text string) (flag string) {
	path := filepath.Join(t.TempDir(), "done.csv")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return " --file=" + path
}

func TestMarkDone_PrecedesTheFirstWorker(t *testing.T) {
	t.Parallel()
	s, ship := startExisting(t), &countedShip{}
	const mark = "mark-done --reason=old --message-type=ship --consumer=shop" + readOrders
	runCases(t, s.env, []commandCase{
		{"mark-done 3 --queue=orders --message-type=ship --reason=r", command.ExitUsage, "registered | --format & --key & --type-from"},
		{"mark-done 3 --queue=orders --message-type=ship --reason=r --format=json", command.ExitUsage, "--key"},
		{"mark-done 3 --message-type=ship" + readOrders, command.ExitUsage, "--reason"},
		{"mark-done 3 --reason=r" + readOrders, command.ExitFailed, "--message-type"},
		{"mark-done 3 --reason=r --queue=orders --format=cloudevents --message-type=ship", command.ExitFailed, "full key"},
		{mark + " 3 --type-from=.body[", command.ExitUsage, "--type-from .body["},
		{mark + " done.csv --key-column=id", command.ExitUsage, "--file"},
		{mark + keyFile(t, "3\n1.5E+15\n"), command.ExitUsage, "line 2"},
		{mark + " 3 --dry-run", command.ExitOK, "would be marked & 1"},
		{mark + keyFile(t, "id;n\n1;5\n2;6\n1;7\n") + " --key-column=id -o json", command.ExitOK, `"marked": 2 | "existing": 0`},
		{mark + " 1 2 -o json", command.ExitOK, `"marked": 0 | "existing": 2`},
	})
	s.sendOrders(`{"type":"ship","id":1}`, `{"type":"ship","id":"2"}`, `{"type":"ship","id":2,"n":2}`, `{"type":"ship","id":3}`, `{"type":"ship","id":"bad"}`)
	startShipping(t, s, "w1", ship, func(c *workersvc.Config) { c.Queue, c.TypeFrom, c.Consumer = "orders", ".body.type", "shop" })
	s.await(t, "peek -o json"+readOrders, `"messages": 0`)
	if calls := ship.calls.Load(); calls != 2 {
		t.Errorf("got %d calls, want those of the two unmarked orders", calls)
	}
	const registered = "mark-done --queue=orders --reason=old --message-type="
	runCases(t, s.env, []commandCase{
		{"get 1 --queue=orders", command.ExitOK, "done elsewhere & old"},
		{"cancel 1 --queue=orders --reason=withdrawn", command.ExitFailed, "completed & done elsewhere"},
		{"cancel 2 --queue=orders --message-type=ship --early --reason=withdrawn", command.ExitFailed, "completed & done elsewhere"},
		{"find 1 --queue=orders", command.ExitOK, "done elsewhere"},
		{"list --queue=orders --status=CANCELLED", command.ExitOK, "done elsewhere"},
		{registered + "ship 3 4 bad -o json", command.ExitFailed, `"marked": 1 | "existing": 1 | "unfinished": 1 | "bad"`},
		{"get bad --queue=orders", command.ExitOK, "status & FAILED"},
		{"list --queue=orders --status=FAILED", command.ExitOK, "bad & none"},
		{"list --queue=orders --status=COMPLETED --all -o json", command.ExitOK, `"effect": "applied"`},
		{registered + "shipp 5", command.ExitFailed, `"shipp" & no handler`},
		{registered + "ship 5 --type-from=none", command.ExitUsage, "--type-from & .body.type"},
	})
}

func TestMarkDone_StopsAWorkerThatWouldOverlookTheMarks(t *testing.T) {
	t.Parallel()
	s, ship := startExisting(t), &countedShip{}
	const mark = "mark-done 1 --reason=old --message-type=ship" + readOrders
	s.expect(t, mark, command.ExitOK, "marked & 1")
	s.expect(t, mark+" --key=.messageId --dry-run", command.ExitOK, "existing & 1")
	s.sendOrders(`{"type":"ship","id":1}`, `{"type":"ship","id":2}`)
	rejects := func(flag string, configure func(*workersvc.Config)) {
		t.Helper()
		c := workersvc.Defaults()
		deps := services.Connect(s.Fixture, &c.Settings, "wrong")
		c.Queue, c.Format, c.Key, c.TypeFrom = "Orders", "json", ".body.id", ".body.type"
		c.HandlersFile, c.Handlers = "", []*handler.Handler{ship.handler()}
		configure(&c)
		worker, err := workersvc.New(c, deps)
		s.Must(err)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		if err := worker.Serve(ctx, func(net.Addr) { stop() }); err == nil || !strings.Contains(err.Error(), "mark-done ran with "+flag) {
			t.Errorf("got %v, want an error about %s", err, flag)
		}
	}
	rejects("-type-from", func(c *workersvc.Config) { c.TypeFrom, c.Type = "", "ship" })
	rejects("-key", func(c *workersvc.Config) { c.Key = ".messageId" })
	rejects("-format", func(c *workersvc.Config) { c.Format = "raw" })

	s.expectOnly(t, mark, command.ExitOK, "existing & 1", "earlier mark-done")
	s.expect(t, mark+" --key=.payload.id", command.ExitOK, "existing & 1 | earlier mark-done & taskctl peek")
	stop := startShipping(t, s, "w1", ship, func(c *workersvc.Config) { c.Queue, c.Key, c.TypeFrom = "orders", ".payload.id", ".body.type" })
	s.await(t, "peek -o json"+readOrders, `"messages": 0`)
	if calls := ship.calls.Load(); calls != 1 {
		t.Errorf("got %d calls, want that of the unmarked order", calls)
	}

	// Marks that a worker has confirmed, or that were made while it ran, do not bind its successor any further.
	const registered = "mark-done --queue=orders --reason=old --message-type=ship "
	s.expect(t, registered+"3", command.ExitOK, "marked & 1")
	stop()
	s.expect(t, "accept --queue=orders --key=.body.id --same-keys --reason=same", command.ExitOK, "accepted & ship")
	startShipping(t, s, "w2", ship, func(c *workersvc.Config) { c.Queue, c.TypeFrom = "orders", ".body.type" })()

	// After a rollback, the flags come from the stopped worker's registration.
	s.expect(t, registered+"4", command.ExitOK, "marked & 1")
	rejects("-type-from", func(c *workersvc.Config) { c.TypeFrom, c.Type = "none", "ship" })
}

func TestMarkDone_LeavesATaskUnderAFormerID(t *testing.T) {
	t.Parallel()
	s, ship := startExisting(t), &countedShip{}
	s.sendOrders(`{"type":"ship","id":"bad"}`)
	stop := startShipping(t, s, "w1", ship, func(c *workersvc.Config) { c.Queue, c.Type = "orders", "ship" })
	s.await(t, "get bad --queue=orders", "FAILED")
	stop()
	s.expect(t, "mark-done bad 1 --message-type=ship --reason=r -o json"+readOrders, command.ExitFailed, `"marked": 1 | "unfinished": 1`)
	s.expectOnly(t, "list --queue=orders --all --status=CANCELLED", command.ExitOK, "done elsewhere", "bad")
}

func TestMarkDone_MarksAClaimThatOnlyHoldsASignal(t *testing.T) {
	t.Parallel()
	s := startWithTypes(t, "")
	s.expect(t, "signal 1 go --queue=orders --early", command.ExitOK, "accepted")
	s.expect(t, "mark-done 1 --queue=orders --message-type= --reason=r -o json", command.ExitOK, `"marked": 1`)
	s.expect(t, "get 1 --queue=orders", command.ExitOK, "CANCELLED | done elsewhere")
}

func TestMarkDone_RejectsProjectionsAndTheTaskQueue(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	s.register("w1", registry.Setup{Queue: "orders", Consumer: "orders", Format: "json", Key: ".body.id", Types: []string{"ship"}, Projections: []registry.Projection{{Container: "stock"}}})
	s.register("w2", registry.Setup{Queue: "retry", Consumer: "retry", Format: "json", Projections: []registry.Projection{{Type: "paid", Container: "balances"}}})
	s.register("w3", registry.Setup{Queue: message.Tasks, Format: registry.FormatTask})
	runCases(t, s.env, []commandCase{
		{"mark-done 1 --reason=r --queue=orders --message-type=paid", command.ExitFailed, "projection stock"},
		{"mark-done 1 --reason=r --queue=orders --message-type=ship", command.ExitOK, "marked & 1"},
		{"mark-done 1 --reason=r --queue=retry --message-type=paid", command.ExitFailed, "projection balances"},
		{"mark-done 1 --reason=r --queue=tasks --message-type=ship", command.ExitUsage, "orchestrator"},
	})
}

func TestList_AllExportsWholeKeysOfOneConsumer(t *testing.T) {
	t.Parallel()
	s, long := startExisting(t), strings.Repeat("k1", 100)
	keys := []string{long}
	for i := range 250 {
		keys = append(keys, strconv.Itoa(i))
	}
	const mark = "mark-done --reason=r --message-type=ship" + readOrders
	s.expect(t, mark+keyFile(t, strings.Join(keys, "\n")), command.ExitOK, "marked & 251")
	s.expect(t, mark+" foreign --consumer=other", command.ExitOK, "marked & 1")
	s.expectOnly(t, "list --queue=orders --all", command.ExitOK, long, "foreign")
	s.expect(t, "list --all", command.ExitUsage, "--all")
	s.expect(t, "list --all --queue=order", command.ExitFailed, `"order"`)
	for filter, want := range map[string]int{"--status=COMPLETED,CANCELLED": 251, "--status=RUNNING": 0, "--type=bill": 0} {
		var list tasks.Page
		s.Must(json.Unmarshal([]byte(taskctl(t, s.env, "list", "--queue=orders", "--all", "-o=json", filter).out), &list))
		if len(list.Tasks) != want || list.More {
			t.Errorf("%s: got %d tasks and more = %t, want %d", filter, len(list.Tasks), list.More, want)
		}
	}
}
