package consolesvc_test

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
)

func TestProgress_IsTextOnThePageAndJSONInTheRoutes(t *testing.T) {
	withConsole(t, func(c *console) {
		time.Sleep(time.Second)
		id := decoder.ClaimID("orders", "", "1")
		_, err := c.conns.Cosmos.Claims().Record(id).Create(c.Context(), claim.Claim{
			ID: id, Status: claim.StatusInProgress, TaskType: "ship", Run: 1, Fence: 1, TTL: 86400, Version: 1, Released: true,
			Origin: &claim.Origin{Consumer: "orders", Key: "1"}, Progress: `{"rows":12345678901234567890,"at":"</pre><img src=x>"}`,
		})
		c.Must(err)
		c.expect(c.request("/find?key=1", nil), "12345678901234567890", "&lt;img src=x&gt;", "!<img src=x>")
		route := c.routes()
		c.expect(route(200, "GET ?source=orders&key=1", ""), `"progress":{"rows":12345678901234567890,`)
		c.expect(route(200, "GET s?source=orders", ""), `"progress":{"rows":12345678901234567890,`)
	})
}
