package takeover

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/cli"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

func TestPage_SwitchesRollsBackAndSwitchesAgain(t *testing.T) {
	if testing.Short() {
		t.Skip("taskctl workers wait takes real time")
	}
	for _, language := range []string{"go", "yaml"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			team := newTeam(t, language)
			stopProducer, stopOld := team.Go(team.produce), team.startOldConsumer()
			team.follow("taskctl peek", nil)
			team.awaitShipped("5")
			team.provoke("charged1", "shipped1", "rejected1", "lost1")
			stopOld()

			stopWorker := team.switchOver()
			team.Must(team.send("new1"))
			team.awaitShipped("new1", "charged1", "rejected1")
			team.resendAll()
			team.provoke("rejected2", "lost2", declinedThenBusy)
			team.awaitDeadLetters("rejected2", "lost2", declinedThenBusy)
			team.provoke("busy2")
			stopWorker()
			team.Hub.Jump(6 * time.Minute) // ends the throttling, and makes its retries due

			team.rollBack()
			team.Hub.Jump(11 * time.Minute) // ends the throttling, and makes the leftover retries due
			stopOld = team.startOldConsumer()
			team.resendAll()
			team.provoke("charged3", "shipped3", "rejected3", "lost3")
			stopOld()

			team.switchOver()
			stopProducer()
			team.awaitIdle()
			team.resendAll()
			team.awaitIdle()
			for id := range team.sent.Range {
				if charged, shipped := team.count(charges, id.(string)), team.count(parcels, id.(string)); charged != 1 || shipped != 1 {
					t.Errorf("order %s was charged %d times and shipped %d times", id, charged, shipped)
				}
			}
			if left := team.deadOrders(); len(left) > 0 {
				t.Errorf("the dead letters %q are left", left)
			}
		})
	}
}

// team follows the page.
type team struct {
	*shop
	t              *testing.T
	page, language string
	env            process.Environment
}

func newTeam(t *testing.T, language string) *team {
	o := fixture.Options{ServiceBus: fixture.Deployed(t)}
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "orders"}, {Name: "orders-retry"}}
	f := fixture.New(t, o)
	page, err := os.ReadFile("../../docs/replace-your-consumer.md")
	f.Must(err)
	env := process.Environment{"SERVICEBUS_CONNECTION_STRING=" + f.ListenServiceBus(), "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + f.ListenHTTP(f.Cosmos)}
	return &team{openShop(f), t, strings.ReplaceAll(string(page), "\\\n", ""), language, env}
}

func (m *team) switchOver() (stopWorker func()) {
	var waiting queues.Census
	m.follow("taskctl peek --queue orders .* -o json", &waiting)
	doubtful := m.deadOrders()
	for _, e := range waiting.Examples {
		if slices.Contains(e.Findings, "redelivered") {
			doubtful = append(doubtful, e.Key)
		}
	}
	for _, id := range doubtful {
		if m.count(parcels, id) > 0 {
			m.finished.Store(id, true)
		}
	}
	table, path := []byte("orderId,amount\r\n"), filepath.Join(m.t.TempDir(), "done.csv")
	for id := range m.finished.Range {
		table = fmt.Appendf(table, "%s,5\r\n", id)
	}
	m.Must(os.WriteFile(path, table, 0o600))
	m.follow("taskctl mark-done", nil, "done.csv", path)
	stopWorker = m.startWorker("worker -queue")
	m.await("no message is redelivered", func() bool {
		var left queues.Census
		m.follow("taskctl peek --queue orders .* -o json", &left)
		for _, e := range left.Examples {
			if slices.Contains(e.Findings, "redelivered") {
				return false
			}
		}
		return true
	})
	m.follow("taskctl dead-letters discard", nil)
	m.follow("taskctl dead-letters replay", nil)
	return stopWorker
}

func (m *team) rollBack() {
	stopWorker := m.startWorker("worker -finish-only")
	var fleet registry.Report
	m.follow("taskctl workers", &fleet)
	for _, w := range fleet.Workers {
		if w.State == registry.StateLive && !w.FinishOnly {
			m.t.Fatalf("worker %+v still starts tasks", w)
		}
	}
	m.Must(m.send("new2"))
	m.run(nil, "dead-letters", "replay", "--queue=orders", "--key=rejected2", "--reason=corrected")
	m.await("the retry and the replay have completed", func() bool {
		return !slices.ContainsFunc(m.unfinished(), func(task tasks.Row) bool { return task.Key == "busy2" || task.Key == "rejected2" })
	})
	m.run(nil, "dead-letters", "replay", "--queue=orders", "--key="+declinedThenBusy, "--reason=corrected")
	m.await("the replay is throttled", func() bool {
		return slices.ContainsFunc(m.unfinished(), func(task tasks.Row) bool { return task.Key == declinedThenBusy && task.Waiting == "retrying" })
	})
	m.finishByHand()
	m.expectSettled()
	stopWorker()
	m.follow("taskctl workers wait", nil)
	m.handOver()
	m.expectSettled()
	if m.count(parcels, "busy2") != 1 || m.count(parcels, "rejected2") != 1 || m.count(charges, "new2") != 0 {
		m.t.Error("want the retried and the replayed order shipped, and the new one left to the old consumer")
	}
}

func (m *team) unfinished() []tasks.Row {
	var list tasks.Page
	m.follow("taskctl list .* RUNNING", &list)
	return list.Tasks
}

func (m *team) expectSettled() {
	m.t.Helper()
	var waiting queues.Census
	m.follow("taskctl peek --queue orders .* --limit", &waiting)
	if left := m.unfinished(); len(left) > 0 || waiting.Copies > 0 || waiting.Messages == 0 {
		m.t.Fatalf("got the tasks %+v, and %d copies among %d messages; want only new orders", left, waiting.Copies, waiting.Messages)
	}
}

func (m *team) finishByHand() {
	unfinished := m.unfinished()
	if len(unfinished) < 2 {
		m.t.Fatalf("got the unfinished tasks %+v, want at least the lost and the throttled one", unfinished)
	}
	for _, task := range unfinished {
		var cancelled struct {
			Effect       string
			AppliedSteps []string
		}
		m.follow("taskctl cancel", &cancelled, "1042", task.Key)
		for step, path := range map[string]string{"charge": charges, "ship": parcels} {
			if !slices.Contains(cancelled.AppliedSteps, step) && (cancelled.Effect != "unknown" || m.count(path, task.Key) == 0) {
				m.apply(path, task.Key, "")
			}
		}
	}
}

func (m *team) handOver() {
	var finished tasks.Page
	m.follow("taskctl list .* COMPLETED", &finished)
	for _, task := range finished.Tasks {
		m.finished.Store(task.Key, true)
	}
	var retries queues.Census
	if m.follow("taskctl peek --queue orders-retry", &retries); retries.Copies == 0 {
		m.t.Errorf("got %+v, want the throttled order's retry", retries)
	}
	for _, e := range retries.Examples {
		if !has(&m.finished, e.Key) {
			m.Must(m.send(e.Key))
		}
	}
}

func (m *team) startWorker(command string) (stop func()) {
	cfg, err := oneeffect.ConfigFromArgs(m.arguments(command))
	m.Must(err)
	var at process.Settings
	deps := services.Connect(m.Fixture, &at, "worker")
	cfg.ServiceBusConnectionString, cfg.CosmosEndpoint, cfg.CosmosKey = at.ConnectionString, at.Endpoint, at.CosmosKey
	cfg.Logger, cfg.ServiceBusDialer, cfg.CosmosTransport, cfg.HandlersFile = deps.Log, deps.Dial, deps.CosmosTransport, ""
	if m.language == "yaml" {
		cfg.HandlersYAML, cfg.Getenv = []byte(m.excerpt("(?s)```yaml\n(.*?)```")), func(string) string { return m.url }
	}
	w := oneeffect.NewWorker(cfg)
	if m.language == "go" {
		registerOrders(w, m.url, m.url)
	}
	stop = m.Go(w.Run)
	db := m.OpenCosmos("team")
	m.await("the worker has registered", func() bool {
		fleet, err := db.Fleet(m.Context())
		return err == nil && fleet.Serves("orders", "")
	})
	return stop
}

// excerpt returns the first group of the pattern's first match in the page.
func (m *team) excerpt(pattern string) string {
	found := regexp.MustCompile(pattern).FindStringSubmatch(m.page)
	if found == nil {
		m.t.Fatalf("the page has no %s", pattern)
	}
	return found[1]
}

var shellWord = regexp.MustCompile(`'[^']*'|\S+`)

// arguments returns those of the page's first command that starts with the pattern.
func (m *team) arguments(pattern string, oldnew ...string) []string {
	words := shellWord.FindAllString(m.excerpt("[\n`]("+pattern+"[^>\n`]*)"), -1)[1:]
	for i, word := range words {
		words[i] = strings.NewReplacer(oldnew...).Replace(strings.Trim(word, "'"))
	}
	return words
}

// follow runs a command of the page, which must succeed, and decodes its JSON output unless result is nil.
func (m *team) follow(pattern string, result any, oldnew ...string) {
	m.t.Helper()
	m.run(result, m.arguments(pattern, oldnew...)...)
}

func (m *team) run(result any, args ...string) {
	m.t.Helper()
	var out, problems bytes.Buffer
	args = append(args, "-o=json")
	if code := cli.Run(m.Context(), args, m.env, &out, &problems); code != 0 {
		m.t.Fatalf("taskctl %q: exit %d\n%s%s", args, code, &out, &problems)
	}
	if result != nil {
		m.Must(json.Unmarshal(out.Bytes(), result))
	}
}

// deadOrders returns the order of each dead letter.
func (m *team) deadOrders() (ids []string) {
	var list struct{ DeadLetters []struct{ ID string } }
	m.follow("taskctl dead-letters list", &list)
	for _, letter := range list.DeadLetters {
		var shown struct{ Body string }
		var o placedOrder
		m.follow("taskctl dead-letters show", &shown, "ID", letter.ID)
		m.Must(json.Unmarshal([]byte(shown.Body), &o))
		ids = append(ids, o.OrderID)
	}
	return ids
}

// provoke sends orders, and waits for their faults.
func (m *team) provoke(ids ...string) {
	m.Must(m.send(ids...))
	for _, id := range ids {
		m.await(id+" has failed", func() bool { return has(&m.faults, id) })
	}
}

// resendAll resends every shipped order. A resend of another could hide that it was lost.
func (m *team) resendAll() {
	for id := range m.sent.Range {
		if m.count(parcels, id.(string)) > 0 {
			m.Must(m.send(id.(string)))
		}
	}
}

func (m *team) awaitDeadLetters(ids ...string) {
	for _, id := range ids {
		m.await(id+" is a dead letter", func() bool { return slices.Contains(m.deadOrders(), id) })
	}
}

func (m *team) awaitShipped(ids ...string) {
	for _, id := range ids {
		m.await(id+" is shipped", func() bool { return m.count(parcels, id) > 0 })
	}
}

func (m *team) awaitIdle() {
	for id := range m.sent.Range {
		m.awaitShipped(id.(string))
	}
	m.await("the queues are empty", func() bool {
		var waiting, retries queues.Census
		m.follow("taskctl peek", &waiting)
		m.follow("taskctl peek --queue orders-retry", &retries)
		return waiting.Messages+retries.Messages == 0
	})
}

func (m *team) await(what string, reached func() bool) {
	for start := time.Now(); !reached(); time.Sleep(20 * time.Millisecond) {
		if time.Since(start) > 2*time.Minute {
			m.t.Fatalf("timed out waiting until %s", what)
		}
	}
}
