package consolesvc_test

import "testing"

func TestEraseForm_RemovesTheDataAndShowsWhoAndWhy(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1,"iban":"DE89-3704"}`)
		page := c.request("/find?key=1", nil)
		address := c.formAddress(page, "erase")
		c.expect(c.request(address, fill(page, "erase", "reason", " ", "nonce", "another")), "reason is required", "DE89-3704")
		c.expect(c.request(c.request(address, fill(page, "erase")), nil), "CANCELLED", `id="erasure"`, "ada: incident 12", "no dead letter", "!not found", "!DE89-3704")
		c.expect(c.request("/sources/tasks?source=orders&status=all", nil), "(erased)")
		c.fixed.Store(true)
		c.send("orders", `{"id":1,"iban":"DE89-3704"}`)
		c.expectEffects(0)
	})
}
