package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

// shopHandlers has the downstream's URL and a cron expression as its arguments. A rejected second step of seats.add blocks the account.
const shopHandlers = `
- {type: order.ship, request: {url: "%[1]s/ship"}, idempotency: {honoured: false}}
- type: seats.add
  labels: {account: .payload.account}
  retry: {attempts: 50}
  limits: {exclusive: .payload.account}
  steps:
    - {name: charge, request: {url: "%[1]s/charge"}, idempotency: {honoured: true}}
    - {name: grant, request: {url: "%[1]s/grant"}, idempotency: {honoured: true}}
- {type: report.send, schedule: {cron: %[2]q, missed: latest}, request: {url: "%[1]s/report"}, idempotency: {honoured: true}}
`

// shop is a console with one source, whose downstream rejects a task with the text in its field "reject".
type shop struct {
	programs
	console, control string
}

func startShop(t *testing.T, schedule string) shop {
	downstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var task struct{ Reject string }
		if err := json.NewDecoder(r.Body).Decode(&task); err != nil || task.Reject != "" && r.URL.Path != "/charge" {
			http.Error(w, task.Reject, http.StatusUnprocessableEntity)
			return
		}
		w.Header().Set("Location", "done/1")
		w.WriteHeader(http.StatusCreated)
	}))
	t.Cleanup(downstream.Close)
	p, control := startEmulators(t)
	p.write("handlers.yaml", fmt.Sprintf(shopHandlers, downstream.URL, schedule))
	return shop{p, p.start("taskctl", "console", "--listen", "127.0.0.1:0")["Console"], control}
}

// workerLog is the file with the output of the last worker.
const workerLog = "worker.log"

// work runs a worker until the test ends or calls stop.
func (s shop) work() (stop func()) {
	worker := s.command("worker", "-queue", "orders", "-format", "json", "-key", ".body.id", "-type-from", ".body.type")
	log, err := os.Create(filepath.Join(s.dir, workerLog))
	if err == nil {
		defer log.Close()
		worker.Stdout, worker.Stderr = log, log
		err = worker.Start()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	stop = func() {
		_ = worker.Process.Signal(syscall.SIGTERM) // these fail if it has been stopped before
		_ = worker.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

func (s shop) send(tasks ...string) {
	s.run("oneeffect", append([]string{"send", "orders"}, tasks...)...)
}

func (s shop) jump(d time.Duration) {
	(&system{t: s.t}).ask(http.MethodPost, s.control+"/control/clock", fmt.Sprintf(`{"jump":%q}`, d))
}

func shopTask(taskType, id, account, reject string) string {
	return fmt.Sprintf(`{"type":%q,"id":%q,"account":%q,"reject":%q}`, taskType, id, account, reject)
}

// inspect checks the page's accessibility, and saves it at the widths of a laptop and a phone.
func (b *browser) inspect(name string) {
	b.t.Helper()
	evaluate[bool](b, `dispatchEvent(new Event("beforeunload"))`) // stops the reloads
	b.shoot(name)
	for _, width := range []int64{390, 1366} {
		b.size(width, 768)
		b.accessible(name)
		if over := evaluate[int](b, "document.documentElement.scrollWidth - innerWidth"); over > 0 {
			b.t.Errorf("%s is %d px wider than %d px", name, over, width)
		}
		picture, err := b.picture()
		if err == nil {
			err = os.WriteFile(filepath.Join(shots, fmt.Sprint(name, "-", width, ".png")), picture, 0o644)
		}
		if err != nil {
			b.t.Fatal(err)
		}
	}
}

func TestOverview_ShowsAnIncidentAndLeadsToItsTasks(t *testing.T) {
	t.Parallel()
	s := startShop(t, "*/5 * * * *")
	stop := s.work()
	s.send(shopTask("order.ship", "1", "", ""), shopTask("order.ship", "2", "", hostileNote), shopTask("order.ship", "3", "", hostileNote),
		shopTask("seats.add", "key "+hostileNote, "account "+hostileNote, hostileNote), shopTask("type "+hostileNote, "5", "", ""))
	b := open(t, s.console)
	b.reloadUntil("#causes h3", "4 dead letters")
	stop()
	s.jump(10 * time.Minute)

	// A second console has not counted the totals yet.
	b = open(t, s.start("taskctl", "console", "--listen", "127.0.0.1:0")["Console"])
	home := evaluate[string](b, "location.href")
	day := func() {
		b.do(chromedp.Navigate(home))
		b.follow(`nav[aria-label=Period] a[href$="24h"]`)
		b.reloadUntil("#failed strong", "3")
		b.reloadUntil("#late h3", "1 late schedule")
		b.reloadUntil("#blocked h3", "1 blocked key")
		b.reloadUntil("#causes h3", "4 dead letters")
	}
	day()
	b.says("#attention.needed #blocked", "key "+hostileNote)
	b.says("#blocked", "account=account "+hostileNote)
	b.says("#causes", "type "+hostileNote)
	b.says("#late", "report.send")
	b.inspect("overview-incident")
	for link, want := range map[string]struct {
		rows string
		n    int
	}{"#failed": {"#tasks", 3}, "#types .alarm a": {"#tasks", 2}, "#causes li a": {"#letters", 2}} {
		day()
		b.follow(link)
		if got := evaluate[int](b, fmt.Sprintf(`document.querySelectorAll("%s tbody tr").length`, want.rows)); got != want.n {
			t.Errorf("%s leads to %d rows, want %d", link, got, want.n)
		}
	}
	day()
	b.follow("#blocked li a")
	b.says(".found", "key "+hostileNote)
	day()
	b.follow("#late li a")
	b.says("main", "*/5 * * * *")
}

func TestOverview_ReportsThatNothingNeedsAPerson(t *testing.T) {
	t.Parallel()
	s := startShop(t, "0 2 29 2 *")
	s.work()
	b := open(t, s.console)
	b.reloadUntil("#attention.none h2", "Nothing needs a person")
	b.inspect("overview-calm")
	b.fill(`input[name=type]`, "order.ship")
	b.fill(`input[name=reason]`, hostileNote)
	b.follow(`form[action$=pause] button`)
	b.says("#attention.needed .paused", hostileNote)
	b.inspect("overview-paused")
	b.follow(".paused button")
	b.reloadUntil("#attention.none h2", "Nothing needs a person")
	s.send(shopTask("seats.add", "1", "42", "no seats left"))
	b.do(chromedp.WaitVisible(chromedp.CSS("#blocked"))) // the page reloads by itself
}

func TestOverview_ShowsATaskWhoseStepWasRenamed(t *testing.T) {
	t.Parallel()
	const key, handlers = "key " + hostileNote, `
- type: seats.add
  retry: {attempts: 50}
  steps:
    - {name: %s, request: {url: %q}, idempotency: {honoured: true}}
`
	downstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	t.Cleanup(downstream.Close)
	s := startShop(t, "0 2 29 2 *")
	s.write("handlers.yaml", fmt.Sprintf(handlers, "charge", downstream.URL))
	stop := s.work()
	s.send(shopTask("seats.add", key, "42", ""))
	b := open(t, s.console)
	home := evaluate[string](b, "location.origin") + "/"
	b.do(chromedp.Navigate(home + "find?key=" + url.QueryEscape(key)))
	b.reloadUntil(".happened .answer", "Waiting to retry.")
	stop()
	s.write("handlers.yaml", fmt.Sprintf(handlers, "bill", downstream.URL))
	s.work()

	b = open(t, s.start("taskctl", "console", "--listen", "127.0.0.1:0")["Console"]) // has no earlier count
	b.reloadUntil("#attention.needed #parked h3", "1 task waits for a handler")
	b.says("#parked li", `step "charge"`)
	b.inspect("overview-parked")
	b.follow("#parked li a")
	b.says(".found", key)
	const advice = "tried again by itself"
	b.says(".next", advice)
	if got, err := s.command("taskctl", "get", key, "--queue", "orders").CombinedOutput(); !strings.Contains(string(got), advice) {
		t.Errorf("taskctl get lacks %q: %v\n%s", advice, err, got)
	}
}
