package consolesvc_test

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
)

func TestConsole_ShowsAnOverdueClaim(t *testing.T) {
	withConsole(t, func(c *console) {
		c.putLost("orders", "7")
		time.Sleep(time.Minute)
		c.expect(c.request("/find?key=7", nil), "RUNNING", "!IN_PROGRESS", "!overdue")
		c.expect(c.request("/dead-letters?source=orders", nil), "No dead letters", "!Overdue tasks")
		c.Hub.Jump(time.Hour)
		c.expect(c.request("/find?key=7", nil), "is overdue", "send the message again")
		c.expect(c.request("/dead-letters?source=orders", nil), "Overdue tasks", `href="/find?key=7"`, "send the message again")
		c.expect(c.request("/dead-letters?source=orders&key=8", nil), "!Overdue tasks")
		c.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "query", Client: "console"}, Do: "answer", Status: http.StatusForbidden})
		c.expect(c.request("/dead-letters?source=orders", nil), "No dead letters", "Overdue tasks may be missing")
	})
}

func TestConsole_WarnsThatADiscardStopsNoTask(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`)
		c.expect(c.request("/message?source=orders&id=1", nil), "can still run")
		c.expect(c.request("/dead-letters/discard", url.Values{"source": {"orders"}, "filter": {"{}"}}), "can still run")
	})
}

func TestConsole_ShowsALostDeadLetter(t *testing.T) {
	withConsole(t, func(c *console) {
		id := decoder.ClaimID("orders", "", "7")
		_, err := c.conns.Cosmos.Claims().Record(id).Create(c.Context(), claim.Claim{
			ID: id, Status: claim.StatusFailed, TaskType: "ship", Run: 1, Fence: 1, TTL: 86400, Version: 1,
			Journal: journal.Journal{Failure: &journal.Failure{Reason: "DownstreamRejected"}}, Origin: &claim.Origin{Consumer: "orders", Key: "7"},
		})
		c.Must(err)
		time.Sleep(time.Minute)
		c.Hub.Jump(time.Hour)
		c.expect(c.request("/dead-letters?source=orders", nil), "No dead letters", `href="/find?key=7"`, ">FAILED<", "recreates its dead letter")
		c.expect(c.request("/find?key=7", nil), "send the message again")
		manager := claim.Manager{Store: c.conns.Cosmos.Claims(), Timeout: time.Minute}
		c.Must(manager.RecordQueuedRun(c.Context(), id, claim.RunRequest{Run: 2}))
		c.expect(c.request("/find?key=7", nil), "next run is queued", "!send the message again")
		c.expect(c.request("/dead-letters?source=orders", nil), "!Overdue tasks")
		c.Hub.Jump(claim.OverdueAfter + time.Minute)
		c.expect(c.request("/dead-letters?source=orders", nil), `href="/find?key=7"`, "recreates its dead letter")
	})
}
