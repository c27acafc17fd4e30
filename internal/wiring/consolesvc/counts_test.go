package consolesvc_test

import (
	"net/url"
	"slices"
	"testing"
	"time"
)

func TestSources_DoesNotWaitForASlowCount(t *testing.T) {
	withConsole(t, func(c *console) {
		show := func(texts ...string) {
			t.Helper()
			start := time.Now()
			if c.expect(c.request("/sources", nil), texts...); time.Since(start) > time.Second {
				t.Errorf("the page took %v", time.Since(start))
			}
		}
		c.send("orders", slices.Repeat([]string{"unreadable"}, 800)...)
		show(`"Dead letters">counting<`, `"Backlog">0<`, `data-refresh="2000"`)
		time.Sleep(9 * time.Second)
		c.send("orders", "unreadable")
		show(`"Dead letters">800<`, `id="age">20s<`, `data-refresh="10000"`)
		c.stopWorker()
		c.send("orders", `{"id":1}`)
		show(`"Dead letters">800<`, `"Backlog">1<`) // a quick count is not retained with a slow one

		c.request("/sources/resume", url.Values{"type": {"ship"}})
		c.expect(c.request("/sources", nil), `"Dead letters">800<`, `data-refresh="2000"`)
		time.Sleep(10 * time.Second)
		show(`"Dead letters">801<`)

		c.startWorker()
		time.Sleep(5 * time.Minute)
		show(`"Dead letters">801<`)
		time.Sleep(10 * time.Second)
		show(`"Dead letters">802<`)
	})
}
