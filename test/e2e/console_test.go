package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
)

const hostileNote = `</textarea></pre><img src=x onerror=window.ran=1>`

const longQueue = "orders.from.the.webshop"

// carrier is a downstream without idempotency keys, which counts shipments by order.
type carrier struct {
	mu        sync.Mutex
	suspended bool
	shipments map[int]int
}

func (c *carrier) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var order struct {
		OrderID  int
		Postcode string
	}
	err := json.NewDecoder(r.Body).Decode(&order)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err != nil, order.Postcode == "0000":
		http.Error(w, "no such postcode "+hostileNote, http.StatusUnprocessableEntity)
	case order.Postcode == "9999": // the order is shipped, but the response is an error
		c.shipments[order.OrderID]++
		w.WriteHeader(http.StatusInternalServerError)
	case c.suspended && order.OrderID >= 5000:
		http.Error(w, "account suspended", http.StatusBadRequest)
	default:
		c.shipments[order.OrderID]++
		w.Header().Set("Location", fmt.Sprint("shipment/", order.OrderID))
		w.WriteHeader(http.StatusCreated)
	}
}

// programs runs the binaries in one directory and environment.
type programs struct {
	t   *testing.T
	dir string
	env []string
}

func (p programs) command(name string, args ...string) *exec.Cmd {
	path, _ := filepath.Abs(filepath.Join("../../bin", name)) // if Abs fails, so does starting the command
	cmd := exec.Command(path, args...)
	cmd.Dir, cmd.Env = p.dir, p.env
	return cmd
}

func (p programs) run(name string, args ...string) {
	p.t.Helper()
	if out, err := p.command(name, args...).CombinedOutput(); err != nil {
		p.t.Fatalf("%s %.200q: %v\n%s", name, args, err, out)
	}
}

// start runs a program until the test ends. It returns the "name value" lines that precede "ready".
func (p programs) start(name string, args ...string) map[string]string {
	p.t.Helper()
	var log strings.Builder
	cmd := p.command(name, args...)
	cmd.Stderr = &log
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		p.t.Fatalf("%v (make build makes it)", err)
	}
	p.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_, _ = io.Copy(io.Discard, out)
		if err := cmd.Wait(); err != nil || strings.Contains(log.String(), "token=") {
			p.t.Errorf("%s failed or logged its token: %v\n%s", name, err, &log)
		}
	})
	printed := map[string]string{}
	for lines := bufio.NewScanner(out); lines.Scan() && lines.Text() != "ready"; {
		name, value, _ := strings.Cut(lines.Text(), " ")
		printed[name] = strings.TrimSpace(value)
	}
	return printed
}

func (p programs) write(name, content string) {
	p.t.Helper()
	if err := os.WriteFile(filepath.Join(p.dir, name), []byte(content), 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// startEmulators runs the emulators with the queue "orders" and a database. It returns the URL of their control API.
func startEmulators(t *testing.T) (p programs, control string) {
	t.Helper()
	p = programs{t: t, dir: t.TempDir()}
	p.write("entities.json", `{"UserConfig":{"Namespaces":[{"Name":"sbemulatorns","Queues":[{"Name":"orders","Properties":{"LockDuration":"PT1M"}},{"Name":"`+longQueue+`","Properties":{"LockDuration":"PT1M"}}],"Topics":[]}],"Logging":{"Type":"File"}}}`)
	const anyPort = "127.0.0.1:0"
	at := p.start("emulator", "-config", "entities.json", "-amqp", anyPort, "-cosmos", anyPort, "-control", anyPort, "-downstream", anyPort)
	p.env = []string{
		"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://" + at["amqp"] + ";SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true",
		"COSMOS_KEY=" + accountKey, "ONEEFFECT_WORKER_COSMOS_ENDPOINT=http://" + at["cosmos"], "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=http://" + at["cosmos"],
	}
	p.run("taskctl", "setup")
	return p, "http://" + at["control"]
}

// startOrders runs the emulators, a worker on the queue "orders" and the console, whose URL it returns.
func startOrders(t *testing.T, downstream http.Handler) (programs, string) {
	t.Helper()
	server := httptest.NewServer(downstream)
	t.Cleanup(server.Close)
	p, _ := startEmulators(t)
	p.write("handlers.yaml", fmt.Sprintf("- {type: order.ship, request: {url: %q}, idempotency: {honoured: false}}", server.URL))
	p.start("worker", "-queue", "orders", "-format", "json", "-key", ".body.orderId", "-type", "order.ship", "-type-from", "none", "-pause-poll", "200ms")
	return p, p.start("taskctl", "console", "--listen", "127.0.0.1:0")["Console"]
}

func TestConsole_Incident(t *testing.T) {
	t.Parallel()
	c := &carrier{suspended: true, shipments: map[int]int{}}
	p, address := startOrders(t, c)
	order := func(id int, postcode string) string {
		return fmt.Sprintf(`{"orderId":%d,"postcode":%q,"note":%q}`, id, postcode, hostileNote)
	}
	p.write("binary.bin", "\x00\x01\xff"+strings.Repeat("\x80", 2000))
	bodies, want := []string{"@binary.bin"}, map[int]int{}
	for id := 4999; id < 5010; id++ {
		postcode := map[int]string{5004: "0000", 5007: "9999"}[id]
		bodies, want[id] = append(bodies, order(id, postcode)), 1
	}
	p.run("oneeffect", append([]string{"send", "orders"}, bodies...)...)

	b := open(t, address)
	home := evaluate[string](b, "location.href")
	if strings.Contains(home, "token") || evaluate[string](b, "document.cookie") != "" {
		t.Errorf("the token is in the address %s, or scripts can read the cookie", home)
	}
	b.do(chromedp.Navigate(home + "sources"))
	b.reloadUntil(`#sources [data-label="Dead letters"]`, "11")
	b.fill(`input[name=type]`, "order.ship")
	b.fill(`input[name=reason]`, "the account is suspended")
	b.follow(`form[action$=pause] button`)
	b.says(".paused", "order.ship is paused")
	b.shoot("console-sources")
	b.follow(".paused button")
	b.follow("#sources a")
	b.reloadUntil("#causes h3", "11 dead letters")
	b.follow("#causes h3 a")
	b.says("#groups td", "8")
	b.shoot("console-letters")
	c.mu.Lock()
	c.suspended = false
	c.mu.Unlock()

	find := func(key string) {
		t.Helper()
		b = open(t, home+"find") // the home page would refresh while the test types
		b.fill("#find input", key)
		b.follow("#find button")
	}
	act := func(form, confirmation string) {
		t.Helper()
		b.fill(form+" input[name=reason]", "incident 12")
		b.follow(form + " button")
		b.says("main [role=status]", confirmation)
	}
	find("4999")
	b.says(".applied", "shipment/4999")
	find("5004")
	b.shoot("console-find")
	b.follow("#letters tbody a")
	b.says("#body", hostileNote)
	b.do(chromedp.Click(chromedp.CSS("#repair summary")))
	b.shoot("console-message")
	evaluate[string](b, `(t => t.value = t.value.replace("0000", "1011"))(document.querySelector("#repair textarea"))`)
	act("#repair", "repaired message was sent")

	find("5007")
	b.follow("#letters tbody a")
	b.says(".applied", "may or may not")
	b.says("#body", "5007")
	b.says("#assert", "may still take effect")
	b.says("#assert button:disabled", "It is not there")
	b.shoot("console-unknown")
	b.fill("#resolve input[name=resultRef]", "shipment/5007")
	act("#resolve", "Resolved as applied")

	b = open(t, home+"dead-letters?source=orders")
	b.follow("#all button[formaction$=replay]")
	b.says("main [role=status]", "8 to replay, 1 skipped")
	b.shoot("console-bulk")
	act("#confirm", "8 replayed, 0 skipped, 0 failed")
	b.follow(`main a[href^="/dead-letters"]`)
	b.follow("#letters tbody a")
	b.says("#body", "00 01 ff 80")
	b.shoot("console-binary")
	b.do(chromedp.Click(chromedp.CSS("#discard summary")))
	act("#discard", "discarded")

	for id := range want {
		b.do(chromedp.Navigate(fmt.Sprint(home, "find?key=", id)))
		b.reloadUntil(".found .status", "COMPLETED")
	}
	b = open(t, home+"workers")
	b.says("main", "order.ship")
	b.shoot("console-workers")
	b.do(chromedp.Navigate(home + "dead-letters?source=orders"))
	b.says(".none", "No dead letters.")
	b.follow(`.tabs a[href^="/sources/tasks"]`)
	b.follow(`#statuses a[href$="status=COMPLETED"]`)
	b.says("#tasks", "5004")
	b.shoot("console-tasks")
	c.mu.Lock()
	defer c.mu.Unlock()
	if !maps.Equal(c.shipments, want) {
		t.Errorf("shipments by order are %v, want %v", c.shipments, want)
	}
}

// reloadUntil reloads the page until an element has the wanted text. It is for pages that have no live updates.
func (b *browser) reloadUntil(selector, want string) {
	b.t.Helper()
	for b.text(selector) != want {
		time.Sleep(100 * time.Millisecond)
		b.do(chromedp.Reload()) // fails the test once the browser tab times out, so the loop cannot run for ever
	}
}

func TestConsole_SourcesRefreshByThemselves(t *testing.T) {
	t.Parallel()
	p, address := startOrders(t, &carrier{})
	b := open(t, address)
	b.follow(`.top a[href="/sources"]`)
	b.reloadUntil(`#sources [data-label="Dead letters"]`, "0")
	p.run("oneeffect", "send", "orders", `{"orderId":1,"postcode":"0000"}`)
	b.do(chromedp.WaitVisible(chromedp.CSS(`#sources .alarm[data-label="Dead letters"]`)))
}

func TestConsole_CutsNoShortText(t *testing.T) {
	t.Parallel()
	p, address := startOrders(t, &carrier{})
	p.start("worker", "-queue", longQueue, "-consumer", longQueue, "-format", "json", "-key", ".body.orderId", "-type", "order.ship", "-type-from", "none")
	p.run("oneeffect", "send", "orders", `{"orderId":1,"postcode":"0000","name":"Ada","street":"Main Street 1","city":"Delft","cents":500}`)
	b := open(t, address)
	home := evaluate[string](b, "location.href")
	b.do(chromedp.Navigate(home + "workers"))
	b.reloadUntil("tbody tr:last-child th", longQueue)
	if height := evaluate[int](b, `(r => (r.selectNodeContents(document.querySelector("tbody tr:last-child th")), Math.round(r.getBoundingClientRect().height)))(new Range())`); height > 25 {
		t.Errorf("the source's name is %d px high, so it is split over lines", height)
	}
	b.do(chromedp.Navigate(home + "find?key=1"))
	b.reloadUntil(".found .status", "FAILED")
	b.reloadUntil(".body h2", "PAYLOAD")
	b.size(400, 900)
	if hidden := evaluate[int](b, `(e => e.scrollHeight - e.clientHeight)(document.querySelector("#body"))`); hidden > 0 {
		t.Errorf("%d px of a payload of eight lines are hidden at 400 px", hidden)
	}
}
