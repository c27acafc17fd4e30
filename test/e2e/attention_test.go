package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

func (b *browser) visit(path string) {
	b.t.Helper()
	b.do(chromedp.Navigate(evaluate[string](b, "location.origin") + path))
}

// lists checks the keys of the list of tasks.
func (b *browser) lists(want string) {
	b.t.Helper()
	if got := evaluate[string](b, `[...document.querySelectorAll("#tasks tbody th")].map(e => e.innerText).sort().join()`); got != want {
		b.t.Errorf("the list has the keys %q, want %q", got, want)
	}
}

func TestOverview_ReportsAnAPIThatFailsEveryCall(t *testing.T) {
	t.Parallel()
	downstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	t.Cleanup(downstream.Close)
	s := startShop(t, "0 2 29 2 *")
	s.write("handlers.yaml", fmt.Sprintf("- {type: invoice.send, request: {url: %q}, idempotency: {honoured: true}}", downstream.URL))
	s.work()
	s.send(shopTask("invoice.send", "1", "", ""), shopTask("invoice.send", "2", "", ""))
	b := open(t, s.console)
	b.reloadUntil(`#work [data-label=Retrying]`, "2")
	b.reloadUntil("#attention.none #verdict", "Nothing needs a person") // a page does not wait for a slow search
	b.says("#work", "500")
	b.follow(`#work [data-label=Retrying] a`)
	b.lists("1,2")
	b.follow("#tasks tbody th a")
	b.reloadUntil(".happened .answer", "Waiting to retry.")
	b.says(".next", "continues by itself")

	s.jump(14 * time.Minute)
	b.visit("/")
	b.reloadUntil("#needs-failing h3", "Failing task types: 1")
	b.says("#attention.needed #needs-retrying", "has retried for 14 min")
	b.inspect("overview-failing")
	b.visit("/sources")
	b.reloadUntil("#sources .state > a", "Needs a person")
	b.says("#sources .state", "failing task types")
	b.inspect("sources-verdict")
}

func TestOverview_CountsHeldTasksAndRejectsAMisspelledPause(t *testing.T) {
	t.Parallel()
	s := startShop(t, "0 2 29 2 *")
	s.work()
	s.send(shopTask("seats.add", "holder", "42", "no seats left"))
	b := open(t, s.console)
	b.reloadUntil("#blocked h3", "1 blocked key")
	s.send(shopTask("seats.add", "second", "42", ""), shopTask("seats.add", "third", "42", ""))
	pause := func(taskType string, early bool) {
		b.visit("/")
		b.fill(`input[name=type]`, taskType)
		b.fill(`input[name=reason]`, "audit")
		if early {
			b.do(chromedp.Click(chromedp.CSS(`input[name=early]`)))
		}
		b.follow(`form[action$=pause] button`)
	}
	pause("Order.ship", false)
	b.says(".problem", "the registered type is order.ship")
	pause("order.split", true)
	b.visit("/sources")
	b.says(".paused", "order.split is paused")
	pause("order.ship", false)
	b.reloadUntil(`#work [data-label=Held] a`, "2")
	b.says("#work .uncounted", "cannot be counted")
	b.inspect("overview-held")
	b.follow(`#work [data-label=Held] a`)
	b.lists("second,third")
	b.inspect("tasks-held")

	// A new search has none of that link's filters.
	b.fill("#find input[name=q]", "account=42")
	b.follow("#find button")
	b.lists("holder,second,third")
}

func TestConsole_FindsOneApprovalAmongManyLoops(t *testing.T) {
	t.Parallel()
	p, address := startOrders(t, &carrier{})
	p.startApprover()
	p.run("oneeffect", "send", longQueue, `{"id":"refund-7"}`)
	loops := []string{"send", longQueue}
	for i := range 55 {
		loops = append(loops, fmt.Sprintf(`{"id":"loop-%d","loop":true}`, i))
	}
	p.run("oneeffect", loops...)
	b := open(t, address)
	b.visit("/sources/overview?source=" + longQueue)
	b.reloadUntil("#waiting", "Waiting for a signal: 56")
	b.inspect("overview-signals")
	b.follow("#waiting a")
	b.says("main", "refund-7")
	b.follow("#signals a")
	b.lists("refund-7")
}

func TestDev_NoLinkHidesTheDeadLettersOfAQueue(t *testing.T) {
	t.Parallel()
	p := programs{t: t, dir: t.TempDir()}
	args := []string{"dev", "-queue", "orders", "-no-worker", "-env-file", "dev.env"}
	for _, name := range []string{"api", "amqp", "cosmos", "control", "downstream", "projector"} {
		args = append(args, "-"+name, "127.0.0.1:0")
	}
	address := strings.TrimSpace(strings.TrimPrefix(p.start("oneeffect", args...)["Dashboard"], "and API"))
	exports, err := os.ReadFile(filepath.Join(p.dir, "dev.env"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(exports)) {
		if variable, ok := strings.CutPrefix(strings.TrimSpace(line), "export "); ok {
			p.env = append(p.env, strings.ReplaceAll(variable, "'", ""))
		}
	}
	p.write("handlers.yaml", `- {type: order.ship, request: {url: "${CRM_URL}/letters"}, idempotency: {honoured: false}}`)
	s := shop{programs: p}
	s.work()
	s.send("unreadable")
	b := open(t, address)
	b.reloadUntil("#causes h3", "1 dead letter")
	b.inspect("dev-first-page")
	for _, link := range append(evaluate[[]string](b, `[...document.querySelectorAll("nav a")].map(a => a.getAttribute("href"))`), "/dead-letters") {
		b.visit(link)
		if text := b.text("body"); strings.Contains(text, "No dead letters") || strings.Contains(text, "Executions") {
			t.Errorf("%s shows %s", link, text)
		}
	}
}

func TestConsole_AgreesWithTheLogAndFollowsATaskToItsErase(t *testing.T) {
	t.Parallel()
	s := startShop(t, "0 2 * * *")
	handlers, err := os.ReadFile(filepath.Join(s.dir, "handlers.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	s.write("handlers.yaml", strings.NewReplacer("missed: latest", "zone: Europe/Berlin, missed: latest", "labels: {", "labels: {kind: .payload.type, ").Replace(string(handlers)))
	stop := s.work()
	s.send(shopTask("seats.add", "half", "42", "no seats left"), shopTask("seats.add", "by-hand", "43", "no seats left"))
	b := open(t, s.console)
	b.reloadUntil("#causes h3", "2 dead letters")
	b.visit("/sources/schedules?source=orders")
	b.says(".schedule time", "02:00 in Europe/Berlin")
	b.inspect("schedules-zone")

	b.search("by-hand")
	s.run("taskctl", "resolve", "by-hand", "--queue", "orders", "--result-ref", "seat/9", "--reason", "granted by phone", "--id", "ada")
	b.do(chromedp.Reload())
	b.says(".happened", "by ada: granted by phone")

	b.search("half")
	id := evaluate[string](b, `document.querySelector(".claim code").textContent`)
	s.run("taskctl", "cancel", "half", "--queue", "orders", "--reason", "refunded")
	b.search("kind=seats.add, account=42")
	b.lists("half")
	b.says("#tasks .alarm", "partial")
	stop()
	log, err := os.ReadFile(filepath.Join(s.dir, workerLog))
	for line := range strings.Lines(string(log)) {
		if strings.Contains(line, id) && (!strings.Contains(line, "seats.add") || strings.Contains(line, "dead-letter") && !strings.Contains(line, "partial")) {
			t.Errorf("the line lacks the type, or the effect that the list shows: %s", line)
		}
	}
	if err != nil || !strings.Contains(string(log), id) {
		t.Errorf("the log lacks the task: %v\n%s", err, log)
	}

	b.search(strings.ToUpper(id))
	b.says(".found bdi", "half")
	b.do(chromedp.Click(chromedp.CSS("#erase summary")))
	evaluate[bool](b, `document.querySelector("#erase [name=halfDone]")?.click() ?? true`)
	b.fill("#erase input[name=reason]", "request 7")
	b.follow("#erase button")
	b.says("#erasure", "request 7")
	if text := b.text("main"); strings.Contains(text, "not found") {
		t.Errorf("the erase ends on %s", text)
	}
	b.inspect("task-erased")
}
