package consolesvc_test

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
)

// A half-done task is discarded or erased only after a separate confirmation (deadletter/O11).
func TestConsole_AsksAboutHalfDoneTasks(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`)
		c.send("orders", `{"id":2}`, `{"id":3}`, `{"id":4}`)
		for _, key := range []string{"1", "2", "3"} {
			record := c.conns.Cosmos.Claims().Record(decoder.ClaimID("orders", "", key))
			stored, err := record.Read(c.Context())
			c.Must(err)
			stored.Claim.Failure.Outcome = journal.EffectPartial
			_, err = record.Replace(c.Context(), stored.Claim, stored.ETag)
			c.Must(err)
		}
		const list, discard = "/dead-letters?source=orders", "/dead-letters/discard"
		preview := c.request(discard, url.Values{"source": {"orders"}, "filter": {"{}"}})
		c.expect(preview, "4 to discard", ">partial<", ">none<")
		c.expect(c.request(discard, fill(preview, "confirm", "confirm", "yes")), "1 discarded")
		c.expect(c.request(list, nil), "3 in total", ">partial<", "!>none<")

		failed := c.request("/find?key=2", nil)
		c.expect(failed, "!/find/erase")
		c.expect(c.call("POST /v1/task/erase?source=orders&key=2", `{"reason":"r"}`).Body.String(), `"status":409`, "cancel")
		c.request(c.formAddress(failed, "cancel"), fill(failed, "cancel"))
		for form, address := range map[string]string{"discard": "/message?source=orders&id=1", "erase": "/find?key=2"} {
			page := c.request(address, nil)
			c.expect(c.request(c.formAddress(page, form), fill(page, form)), "(409)", `name="halfDone"`)
			c.expect(c.request(c.formAddress(page, form), fill(page, form, "halfDone", "yes")), "!(409)")
		}
		c.expect(c.request(list, nil), "1 in total")

		checkbox := regexp.MustCompile(`name="halfDone" value="([^"]*)"`).FindStringSubmatch(preview)
		c.expect(c.request(discard, fill(preview, "confirm", "confirm", "yes", "halfDone", checkbox[1])), "1 discarded")
		c.expect(c.request(list, nil), "!in total")
	})
}

func TestFind_ReportsAMissingClaimBeforeItOffersAnything(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":1}`)
		c.inherit(`{"id":2}`)
		c.expect(c.request("/find?key=1", nil), "!not found")
		for _, key := range []string{"2", "typo"} {
			before, after, _ := strings.Cut(c.request("/find?key="+key, nil), "not found")
			c.expect(before, `!method="post"`, "!cancel")
			c.expect(after, `id="waiting0-cancel"`)
		}
	})
}
