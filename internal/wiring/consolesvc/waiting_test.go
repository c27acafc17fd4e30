package consolesvc_test

import (
	"net/http"
	"testing"

	"oneeffect/emulator/control"
)

func TestConsole_ListsTheTasksThatWaitForASignal(t *testing.T) {
	withConsole(t, func(c *console) {
		const source, heading = "/dead-letters?source=approvals", "Waiting for a signal"
		page, address := c.awaitApproval()
		c.expect(c.request("/sources", nil), `<a href="/dead-letters?source=approvals#waiting">1</a>`, `"Waiting for a signal">0<`)
		c.expect(c.request(source, nil), "<title>approvals ·", "!<h1>Dead letters")
		c.expect(c.request(source, nil), heading, `href="/find?key=a%26b"`, ">approval<", "!may be missing")
		c.expect(c.request("/dead-letters?source=orders", nil), "!"+heading)
		c.request(address, fill(page, "signal", "name", "approval", "value", `{"approved":true}`))
		c.expect(c.request(source, nil), "!"+heading)
		c.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "query", Client: "console"}, Do: "answer", Status: http.StatusForbidden})
		c.expect(c.request(source, nil), "No dead letters", "signal may be missing")
		c.expect(c.request("/sources", nil), "#waiting\">unknown<", `"Dead letters">0<`)
	})
}
