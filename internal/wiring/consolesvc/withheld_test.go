package consolesvc_test

import (
	"net/url"
	"testing"
)

// Without the role read, the console's routes and forms return only ids and statuses (api/O14, dashboard/P2).
func TestHosted_GivesOnlyIDsAndStatusesWithoutRead(t *testing.T) {
	withConsole(t, func(c *console) {
		c.awaitApproval()
		c.send("orders", `{"id":"lost"}`)
		c.send("orders", `{"id":"secret"}`)
		call := c.routes()
		i := c.host("orders", "approvals")
		reader, other := i.header("al", "read operate"), i.header("bo", "submit operate")

		const signal, task = "POST /signal?source=approvals&key=a%26b", "?source=orders&key=lost"
		c.expect(call(202, signal, `{"name":"first"}`, reader...), `"warning"`, "approval")
		c.expect(call(202, signal, `{"name":"second"}`, other...), `"warning"`, "!approval")
		c.expect(call(200, "POST /cancel"+task, "", other...), `"status":"CANCELLED"`, `"effect":"unknown"`, "!no response", "!ship")
		c.expect(call(200, "POST /cancel"+task, "", reader...), "no response")
		c.expect(call(200, "POST /erase"+task, `{"reason":"ticket 7"}`, reader...), "ticket 7")
		c.expect(call(200, "POST /erase"+task, `{"reason":"again"}`, other...), `"status":"CANCELLED"`, "!ticket 7", "!id-al")

		preview := url.Values{"source": {"orders"}, "filter": {"{}"}}
		for _, action := range []string{"replay", "discard"} {
			c.expect(c.request("/dead-letters/"+action, preview, reader...), "1 to "+action, "secret")
			c.expect(c.request("/dead-letters/"+action, preview, other...), "1 to "+action, "!secret")
		}
		page := c.request("/message?source=orders&id=2", nil, reader...)
		c.expect(c.request(c.formAddress(page, "discard"), fill(page, "discard"), other...), "did=discard", "!secret")
	})
}
