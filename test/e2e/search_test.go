package e2e

import (
	"fmt"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// Support knows only an account number and a day.
func TestConsole_FindsTheFailedOrderOfAnAccount(t *testing.T) {
	t.Parallel()
	c := &carrier{shipments: map[int]int{}}
	p, address := startOrders(t, c)
	server := httptest.NewServer(c)
	t.Cleanup(server.Close)
	p.write("labelled.yaml", fmt.Sprintf("- {type: order.ship, labels: {account: .payload.account, note: .payload.note}, request: {url: %q}, idempotency: {honoured: false}}", server.URL))
	p.start("worker", "-queue", longQueue, "-consumer", longQueue, "-handlers", "labelled.yaml", "-format", "json", "-key", ".body.orderId", "-type", "order.ship", "-type-from", "none")
	from := time.Now().UTC().Format(time.DateOnly)
	p.run("oneeffect", "send", longQueue, `{"orderId":7001,"account":42,"note":"gift"}`, `{"orderId":7002,"account":43,"postcode":"0000","note":"gift"}`,
		fmt.Sprintf(`{"orderId":7003,"account":42,"postcode":"0000","note":%q}`, hostileNote))

	b := open(t, address)
	home := evaluate[string](b, "location.origin") + "/"
	for key, status := range map[string]string{"7001": "COMPLETED", "7002": "FAILED", "7003": "FAILED"} {
		b.do(chromedp.Navigate(home + "find?key=" + key))
		b.reloadUntil(".found .status", status)
	}
	b.follow(`.top a[href="/find"]`)
	b.inspect("console-search-box")
	b.search("account=42") // only the second source has it
	b.says("h1", longQueue)
	choose := func(name, value string) {
		evaluate[string](b, fmt.Sprintf(`document.querySelector("#search [name=%s]").value = %q`, name, value))
	}
	choose("source", "orders")
	choose("status", "FAILED")
	choose("since", from)
	choose("until", time.Now().UTC().Format(time.DateOnly))
	b.follow("#search button")
	b.says("#none", "-keep")
	// The longest name of a source must not widen the filters.
	evaluate[int](b, `document.querySelector("#search select").appendChild(new Option("webshop-events/subscriptions/billing-and-invoices")).index`)
	b.inspect("console-search-empty")

	b.follow("#elsewhere a")
	b.lists("7003")
	b.follow("#tasks tbody th a")
	b.says(".about", hostileNote)
	b.says(".about time", evaluate[string](b, `document.querySelector(".about time").dateTime.slice(0, 10)`))
	b.inspect("console-labels")
	b.follow(`.about a[href*="account"]`)
	b.lists("7001,7003")
	b.inspect("console-search")
}

func TestSearchBox_AcceptsKeysClaimIDsAndLabels(t *testing.T) {
	t.Parallel()
	s := startShop(t, "0 2 29 2 *")
	s.work()
	const label = "account=" + hostileNote // of one task, and the key of another
	s.send(shopTask("seats.add", "half", hostileNote, "no seats left"), shopTask("order.ship", label, "", ""))
	b := open(t, s.console)
	for key, status := range map[string]string{"half": "FAILED", label: "COMPLETED"} {
		b.do(chromedp.Navigate(evaluate[string](b, "location.origin") + "/find?key=" + url.QueryEscape(key)))
		b.reloadUntil(".found .status", status)
	}
	b.search("half")
	b.search(evaluate[string](b, `document.querySelector(".claim code").textContent`))
	b.says(".found bdi", "half")
	b.search(label)
	b.says("#tasks .alarm", "partial")
	b.inspect("console-search-effects")
	b.follow("#also-key a")
	b.says(".found bdi", label)
	b.inspect("console-hostile-key")
}

// search submits the text in the search box of the tab Search.
func (b *browser) search(text string) {
	b.t.Helper()
	b.follow(`.top a[href="/find"]`)
	b.fill("#find input", text)
	b.follow("#find button")
}
