package compat

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/cosmos"
)

const queues = `{"UserConfig": {"Logging": {"Type": "Console"}, "Namespaces": [{"Name": "sbemulatorns", "Queues": [
	{"Name": "jobs", "Properties": {"LockDuration": "PT1M"}},
	{"Name": "orders", "Properties": {"LockDuration": "PT1M"}},
	{"Name": "transactions", "Properties": {"LockDuration": "PT1M"}}
]}]}}`

func TestInProgress_ExistingQueuesAndProjections(t *testing.T) { bothWays(t, second, testStandalone) }

// A YAML worker, a Go worker and a projection are killed with work in every state.
// The other version takes over, and receives every message again as a duplicate.
func testStandalone(t *testing.T, release, from, to version) {
	s := newSystem(t)
	s.handlers += polling
	programs := map[version]string{from: examples(t, from), to: examples(t, to)}
	consume := func(v version) (kill []func()) {
		return []func(){
			s.spawn(v.bin("worker"), "-queue=jobs", "-format=json", "-key=.body.name", "-handlers="+tempFile(t, "handlers.yaml", s.handlers)),
			s.spawn(filepath.Join(programs[v], "orders"), "-queue=orders", "-format=json", "-key=.body.orderId", "-type=OrderPlaced"),
			s.spawn(filepath.Join(programs[v], "balance"), "-queue=transactions"),
		}
	}
	finished := func() {
		s.sendJobs("pay/done", "print/done")
		s.send("orders", "", `{"orderId":"done"}`)
		s.send("transactions", "", `{"id":"t1","account":"a","cents":500}`, `{"id":"t2","account":"a","cents":-120}`)
	}
	unfinished := func() {
		s.sendJobs("pay/retrying", "pay/in-flight", "order/steps", "report/polling")
		s.send("orders", "", `{"orderId":"retrying"}`, `{"orderId":"in-flight"}`)
	}

	config := "-config=" + tempFile(t, "config.json", queues)
	s.startEmulator(from, config)
	s.taskctl(release, "setup")
	// The first worker to start stores the database's format version. So run the earlier release's worker briefly.
	s.stop(s.start(release, "worker"))
	s.fail(map[string]int{
		"pay/rejected": 400, "pay/retrying": 503, "pay/steps": 503, "shipments/retrying": 503, "status/polling": pending,
		"pay/in-flight": noResponse, "print/in-flight": noResponse, "shipments/in-flight": noResponse,
	})
	workers := consume(from)
	finished()
	s.sendJobs("pay/rejected")
	s.awaitEmpty("jobs", "orders", "transactions")
	unfinished()
	s.sendJobs("print/in-flight")
	s.awaitCalls("pay/retrying", "pay/in-flight", "pay/steps", "status/polling", "print/in-flight", "shipments/retrying", "shipments/in-flight")
	for _, kill := range workers {
		kill()
	}
	s.send("transactions", "", `{"id":"t3","account":"a","cents":7}`)
	s.stopAll()

	s.fail(nil)
	s.startEmulator(to, config)
	s.expireLocks()
	s.wantUpgrade(release)
	finished()
	consume(to)
	s.awaitEmpty("jobs", "orders", "transactions")
	dead := s.deadLetters("jobs")
	if len(dead) != 2 || dead["DownstreamRejected"] == "" || dead["OutcomeUnknown"] == "" {
		t.Fatalf("dead letters by reason: %v, want the rejected payment and the interrupted print", dead)
	}
	s.taskctl(to, "dead-letters", "replay", "--queue=jobs", "--all", "--reason=repaired")
	s.taskctl(to, "resolve", "--queue=jobs", "--sequence="+dead["OutcomeUnknown"], "--result-ref=tray/7", "--reason=found")
	unfinished()
	s.sendJobs("print/in-flight")
	s.awaitEmpty("jobs", "orders")

	for _, queue := range []string{"jobs", "orders", "transactions"} {
		if dead := s.deadLetters(queue); len(dead) > 0 {
			t.Errorf("%s has dead letters: %v", queue, dead)
		}
	}
	s.wantOneEffect("pay/done", "print/done", "pay/rejected", "pay/retrying", "pay/in-flight", "print/in-flight", "reserve/steps", "pay/steps",
		"report/polling", "pay/polling", "shipments/done", "shipments/retrying", "shipments/in-flight")
	s.wantCalls(1, "pay/done", "shipments/done", "reserve/steps")
	if got := s.balance("a"); got != 387 {
		t.Errorf("the balance is %d, want 500 - 120 + 7", got)
	}
}

// spawn starts a worker without waiting for it. A failed test shows its output.
func (s *system) spawn(binary string, args ...string) (kill func()) {
	s.t.Helper()
	var output bytes.Buffer
	cmd := exec.CommandContext(s.t.Context(), binary, append(args, "-probes=", "-cosmos-endpoint=http://"+s.emulator.Cosmos)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), s.environment("worker")...), &output, &output
	must(s.t, cmd.Start())
	kill = sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // the process may already have been killed as the test ended
		s.t.Logf("%s: %v\n%s", binary, cmd.Wait(), &output)
	})
	s.t.Cleanup(kill)
	return kill
}

func (s *system) withBus(use func(*azservicebus.Client)) {
	s.t.Helper()
	client, err := azservicebus.NewClientFromConnectionString(s.connectionString(), nil)
	must(s.t, err)
	defer client.Close(s.t.Context())
	use(client)
}

func (s *system) send(queue, subject string, bodies ...string) {
	s.t.Helper()
	s.withBus(func(client *azservicebus.Client) {
		sender, err := client.NewSender(queue, nil)
		must(s.t, err)
		for _, body := range bodies {
			m := &azservicebus.Message{Body: []byte(body)}
			if subject != "" {
				m.Subject = &subject
			}
			must(s.t, sender.SendMessage(s.t.Context(), m, nil))
		}
	})
}

// sendJobs sends one message for each "type/name".
func (s *system) sendJobs(jobs ...string) {
	s.t.Helper()
	for _, job := range jobs {
		subject, name, _ := strings.Cut(job, "/")
		s.send("jobs", subject, fmt.Sprintf(`{"name":%q,"amount":10.50,"id":1234567890123456789}`, name))
	}
}

// peek returns a queue's dead letters, or its active, locked and scheduled messages.
func (s *system) peek(queue string, dead bool) (messages []*azservicebus.ReceivedMessage) {
	s.t.Helper()
	s.withBus(func(client *azservicebus.Client) {
		var options azservicebus.ReceiverOptions
		if dead {
			options.SubQueue = azservicebus.SubQueueDeadLetter
		}
		receiver, err := client.NewReceiverForQueue(queue, &options)
		must(s.t, err)
		messages, err = receiver.PeekMessages(s.t.Context(), 100, nil)
		must(s.t, err)
	})
	return messages
}

func (s *system) awaitEmpty(queues ...string) {
	s.t.Helper()
	for _, queue := range queues {
		s.eventually(func() (bool, string) {
			if left := s.peek(queue, false); len(left) > 0 {
				return false, fmt.Sprintf("%s has %d messages, the first %s", queue, len(left), left[0].Body)
			}
			return true, ""
		})
	}
}

// deadLetters returns the sequence numbers of a queue's dead letters, by reason.
func (s *system) deadLetters(queue string) map[string]string {
	s.t.Helper()
	byReason := map[string]string{}
	for _, m := range s.peek(queue, true) {
		if byReason[*m.DeadLetterReason] != "" {
			s.t.Errorf("%s has a second dead letter with the reason %s: %s", queue, *m.DeadLetterReason, m.Body)
		}
		byReason[*m.DeadLetterReason] = strconv.FormatInt(*m.SequenceNumber, 10)
	}
	return byReason
}

// balance reads the state of examples/balance as another program would.
func (s *system) balance(account string) int64 {
	s.t.Helper()
	key, err := azcosmos.NewKeyCredential(cosmos.EmulatorKey)
	must(s.t, err)
	client, err := azcosmos.NewClientWithKey("http://"+s.emulator.Cosmos, key, nil)
	must(s.t, err)
	container, err := client.NewContainer("oneeffect", "balances")
	must(s.t, err)
	response, err := container.ReadItem(s.t.Context(), azcosmos.NewPartitionKeyString(account), "item", nil)
	must(s.t, err)
	var item struct{ State int64 }
	must(s.t, json.Unmarshal(response.Value, &item))
	return item.State
}
