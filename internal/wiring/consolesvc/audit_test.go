package consolesvc_test

import (
	"html"
	"net/url"
	"testing"
	"time"

	"oneeffect/internal/decode/decoder"
)

// Each way to replay names its author and reason on the task's page after the run, and logs the task's claim once.
func TestReplay_NamesItsAuthorOnThePageAndItsClaimInTheLog(t *testing.T) {
	withConsole(t, func(c *console) {
		const bulk = "/dead-letters/replay"
		reason := func(key string) string { return `<b> "ticket" ` + key }
		c.send("orders", `{"id":"single"}`, `{"id":"lost"}`, `{"id":"bulk1"}`, `{"id":"bulk2"}`)
		c.inherit(`{"id":"inherited"}`)
		time.Sleep(2 * time.Minute)
		c.fixed.Store(true)
		for _, one := range []struct{ id, form, key string }{{"1", "replay", "single"}, {"2", "assert", "lost"}, {"5", "assert", "inherited"}} {
			page := c.request("/message?source=orders&id="+one.id, nil)
			c.expect(c.request(c.formAddress(page, one.form), fill(page, one.form, "reason", reason(one.key))), "did=replay")
		}
		preview := c.request(bulk, url.Values{"source": {"orders"}, "filter": {"{}"}})
		c.expect(c.request(bulk, fill(preview, "confirm", "confirm", "yes", "reason", reason("bulk"))), "2 replayed")
		c.expectEffects(5)
		for key, action := range map[string]string{"single": "single", "lost": "lost", "inherited": "inherited", "bulk1": "bulk", "bulk2": "bulk"} {
			c.expect(c.request("/find?key="+key, nil), "The task completed", " by ada: "+html.EscapeString(reason(action))+"</p>")
			if n := c.Log.Count("operation=replay", "claim="+decoder.ClaimID("orders", "", key), "count=1", "by=ada"); n != 1 {
				c.t.Errorf("the replay of %s is logged %d times", key, n)
			}
		}
	})
}

// A dead letter still carries the record of the replay before it, which must not be stored again or replace the next.
func TestReplay_RecordsEachRunOnce(t *testing.T) {
	withConsole(t, func(c *console) {
		c.send("orders", `{"id":"a"}`)
		for _, reason := range []string{"first", "second"} {
			page := c.request("/find?key=a", nil)
			c.expect(c.request(c.formAddress(page, "replay"), fill(page, "replay", "reason", reason)), "did=replay")
			time.Sleep(time.Minute)
		}
		stored, err := c.conns.Cosmos.Claims().Record(decoder.ClaimID("orders", "", "a")).Read(c.Context())
		if r := stored.Claim.Replays; err != nil || len(r) != 2 || r[0].Run != 2 || r[0].Reason != "first" || r[1].Run != 3 || r[1].Reason != "second" || !r[1].At.After(r[0].At) {
			c.t.Errorf("replays %+v, %v", r, err)
		}
	})
}

func TestSignalForm_ApprovesWithAButton(t *testing.T) {
	withConsole(t, func(c *console) {
		page, address := c.awaitApproval()
		c.expect(page, `<button name="field0" value="true">Approve<`)
		c.expect(c.request(address, fill(page, "signal")), "choose an answer")
		c.expect(c.request(address, fill(page, "signal", "field0", "true")), "done=signal")
		id := decoder.ClaimID("approvals", "", "a&b")
		stored, err := c.conns.Cosmos.Claims().Record(id).Read(c.Context())
		if s := stored.Claim.Signals; err != nil || len(s) != 1 || s[0].Value != `{"approved":true}` || c.Log.Count("operation=signal", "claim="+id) != 1 {
			c.t.Errorf("signals %+v, %v", s, err)
		}
	})
}
