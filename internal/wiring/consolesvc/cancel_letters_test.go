package consolesvc_test

import (
	"net/url"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/decode/decoder"
)

func TestCancel_SearchesAllDeadLettersOnlyForAFailedTask(t *testing.T) {
	withConsole(t, func(c *console) {
		cancel := func(key string) (page string, took time.Duration) {
			start := time.Now()
			next := c.request("/find/cancel?"+url.Values{"source": {"orders"}, "key": {key}, "claim": {decoder.ClaimID("orders", "", key)}}.Encode(), url.Values{})
			took = time.Since(start)
			return c.request(next, nil), took
		}
		c.send("orders", slices.Repeat([]string{"unreadable"}, 500)...)
		c.send("orders", `{"id":"failed","name":"lovelace"}`)
		c.putLost("orders", "waiting")

		page, took := cancel("waiting")
		if c.expect(page, "CANCELLED", "oldest dead letters"); took > time.Second {
			t.Errorf("the cancel of a waiting task took %v", took)
		}
		page, _ = cancel("failed")
		c.expect(page, "CANCELLED", "!oldest dead letters")
		if left := c.Search("lovelace", "orders"); len(left) > 0 {
			t.Errorf("the failed task's dead letter remains: %q", left)
		}
	})
}
