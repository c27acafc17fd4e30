package order

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/taskctl/cli"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture/services"
)

func (m *market) taskctl(line string) {
	m.t.Helper()
	var at process.Settings
	deps := services.Connect(m.Fixture, &at, "taskctl")
	deps.Management = m.Management()
	env := process.Environment{"SERVICEBUS_CONNECTION_STRING=" + at.ConnectionString, "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + at.Endpoint, "COSMOS_KEY=" + at.CosmosKey}
	line += map[bool]string{false: " --queue in", true: " --topic shop --subscription sub"}[m.subscription]
	var out bytes.Buffer
	if code := cli.RunWith(m.Context(), strings.Fields(line), env, deps, &out, &out); code != 0 {
		m.t.Fatalf("taskctl %s: exit %d:\n%s", line, code, &out)
	}
}

// Dead letters that are replayed together keep their order among themselves, also if they are postponed (exclusive/O4, O11).
func TestOrdered_KeepsTheOrderOfABulkReplay(t *testing.T) {
	for name, paused := range map[string]bool{"at once": false, "during a pause": true} {
		t.Run(name, func(t *testing.T) {
			inEachMarket(t, func(m *market) {
				m.start(3)
				m.fail(func(listing) error { return oneeffect.Permanent(errors.New("refused")) })
				m.burst(6, 0, 4)
				time.Sleep(10 * time.Second)
				m.wantDeadLetters(30)
				m.fail(nil)
				m.pauseList(paused)
				m.taskctl("dead-letters replay --all --out-of-order --reason mended")
				if paused {
					time.Sleep(time.Minute)
					m.pauseList(false)
				}
				m.burst(6, 5, 5)
				m.want(10*time.Second, 6, upTo(5)...)
			})
		})
	}
}

// A failed task that its key's item still names gets no earlier place from that (exclusive/O13).
func TestOrdered_ReplayIgnoresItsOldPlace(t *testing.T) {
	refuse := func(listing) error { return oneeffect.Permanent(errors.New("refused")) }
	t.Run("as the last holder", func(t *testing.T) {
		inMarket(t, false, func(m *market) {
			const sellers = 20
			m.start(3)
			m.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "delete"}, Do: "answer", Status: http.StatusServiceUnavailable})
			m.fail(refuse)
			m.burst(sellers, 0, 4)
			time.Sleep(time.Minute)
			m.fail(nil)
			m.stopAll() // so that the replays arrive together
			m.taskctl("dead-letters replay --all --out-of-order --reason mended")
			m.start(3)
			m.want(time.Minute, sellers, upTo(4)...)
		})
	})
	t.Run("with a message that is still queued", func(t *testing.T) {
		inMarket(t, false, func(m *market) {
			m.start(3)
			m.fail(refuse)
			m.burst(6, 0, 1)
			time.Sleep(time.Minute)
			m.fail(nil)
			m.stopAll()
			m.burst(6, 1, 1)
			// The resends stay locked, like the messages of a killed worker.
			receiver, err := m.bus.NewReceiverForQueue("in", nil)
			m.Must(err)
			_, err = receiver.ReceiveMessages(m.Context(), 6, nil)
			m.Must(err)
			m.taskctl("dead-letters replay --all --out-of-order --reason mended")
			m.start(3)
			m.want(3*time.Minute, 6, 0, 1)
			m.Must(receiver.Close(m.Context()))
		})
	})
	for name, waiters := range map[string]int{"as a waiter": 8, "in a page": 100} {
		t.Run(name, func(t *testing.T) {
			inMarket(t, false, func(m *market) {
				m.options = []oneeffect.Option{oneeffect.WithAttempts(1), oneeffect.WithDeadline(time.Minute)}
				m.start(3)
				m.fail(func(listing) error { return errors.New("no response") })
				m.burst(1, 0, waiters)
				time.Sleep(5 * time.Minute)
				m.wantDeadLetters(waiters + 1)
				m.fail(nil)
				for _, n := range []int{waiters, waiters / 2, 1, 0} { // task 0 has kept the key
					m.taskctl(fmt.Sprint("dead-letters replay s0-", n, " --out-of-order --reason mended"))
					time.Sleep(5 * time.Second)
				}
				m.want(2*time.Minute, 1, 0, waiters, waiters/2, 1)
			})
		})
	}
}

// The same holds if a new TypeFrom has given the task's message another id than its claim (exclusive/O13).
func TestOrdered_ReplayIgnoresThePlaceOfItsFormerID(t *testing.T) {
	t.Run("as the last holder", func(t *testing.T) {
		inMarket(t, false, func(m *market) {
			const sellers = 20
			m.deploy(".messageId", "")
			m.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "delete"}, Do: "answer", Status: http.StatusServiceUnavailable})
			m.fail(func(listing) error { return oneeffect.Permanent(errors.New("refused")) })
			m.burst(sellers, 0, 4)
			time.Sleep(time.Minute)
			m.fail(nil)
			m.deploy(".messageId", `"listing"`)
			time.Sleep(time.Minute)
			m.stopAll() // so that the replays arrive together
			m.taskctl("dead-letters replay --all --out-of-order --reason mended")
			m.start(3)
			m.want(time.Minute, sellers, upTo(4)...)
		})
	})
	t.Run("as a waiter", func(t *testing.T) {
		inMarket(t, false, func(m *market) {
			m.options = []oneeffect.Option{oneeffect.WithAttempts(1), oneeffect.WithDeadline(time.Minute)}
			m.deploy(".messageId", "")
			m.fail(func(listing) error { return errors.New("no response") })
			m.burst(1, 0, 8)
			time.Sleep(5 * time.Minute)
			m.wantDeadLetters(9)
			m.fail(nil)
			m.deploy(".messageId", `"listing"`)
			for _, n := range []int{8, 4, 1, 0} { // task 0 has kept the key
				m.taskctl(fmt.Sprint("dead-letters replay s0-", n, " --out-of-order --reason mended"))
				time.Sleep(5 * time.Second)
			}
			m.want(2*time.Minute, 1, 0, 8, 4, 1)
		})
	})
}

// A replay can remove the holder after the first waiter has read the item, and then reopen that claim (exclusive/O13). The test
// makes that write itself, because the race is rare.
func TestOrdered_FirstWaiterNoticesARemovedHolder(t *testing.T) {
	inMarket(t, false, func(m *market) {
		m.start(1)
		m.fail(func(listing) error { return oneeffect.RetryAfter(5*time.Minute, nil) })
		m.burst(1, 0, 1)
		time.Sleep(5 * time.Second)
		m.fail(nil)
		item := m.item("s0")
		item.Holder = ""
		_, err := m.OpenCosmos("replay").ExclusiveKeys().Write(m.Context(), exclusive.Hash("s0"), item)
		m.Must(err)
		m.want(5*time.Second, 1, 1)
	})
}

// Children have no order, but those that were enqueued together must not leave their key idle.
func TestOrdered_RunsSiblingsWithoutAStall(t *testing.T) {
	inMarket(t, false, func(m *market) {
		const siblings = 30
		var w *oneeffect.Worker
		for range 3 {
			w, _ = m.newWorker()
			oneeffect.HandleWorkflow(w, "parent", func(wf *oneeffect.Workflow[int]) (bool, error) {
				var children []oneeffect.Child
				for n := range siblings {
					l := listing{"s0", n}
					children = append(children, oneeffect.Child{Name: l.id(), Type: "list", Payload: l})
				}
				oneeffect.RunChildren[bool](wf, "all", children)
				return true, nil
			})
			m.Go(w.Run)
		}
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(m.Context(), time.Minute)
		defer cancel()
		_, err := w.Start(ctx, oneeffect.Start{Type: "parent", Key: "p", Payload: 0})
		m.Must(err)
		time.Sleep(20 * time.Second)
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.applied["s0"]) != siblings {
			m.t.Errorf("only the children %v have run", m.applied["s0"])
		}
	})
}
