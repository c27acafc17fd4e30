package library_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/decode/decoder"
)

// These tests follow the recipes of docs/reference/changing.md. In each, a charge has been applied without a response
// when the change is deployed, and its order is repeated afterwards.

// migration is a shop that moves from the payment API v1 to v2. Neither API knows the other's idempotency keys.
type migration struct {
	*office
	worker *oneeffect.Worker
	stop   func()

	keys    map[string]bool // guarded by office.mu, like charges
	charges []string
}

func inMigration(t *testing.T, test func(*migration)) {
	t.Helper()
	inOffice(t, func(o *office) { test(&migration{office: o, stop: func() {}, keys: map[string]bool{}}) })
}

// charge applies a call unless the API knows its key, and then loses the response.
func (m *migration) charge(api, key, order string) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.keys[api+key] {
		return order, nil
	}
	m.keys[api+key], m.charges = true, append(m.charges, api+":"+order)
	return "", errors.New("no response")
}

// retryLater leaves time for a deployment before a charge is retried.
var retryLater = oneeffect.WithBackoff(30*time.Second, 30*time.Second)

// charging returns a handler that charges its payload through an API.
func (m *migration) charging(name, api string, opts ...oneeffect.Option) func(*oneeffect.Worker) {
	return func(w *oneeffect.Worker) {
		oneeffect.Handle(w, name, oneeffect.Idempotent(24*time.Hour), func(_ context.Context, t oneeffect.Task[string]) (string, error) {
			return m.charge(api, t.IdempotencyKey, t.Payload)
		}, append(opts, oneeffect.WithVersion(api), retryLater)...)
	}
}

// release replaces the worker.
func (m *migration) release(configure func(*oneeffect.Config), handlers ...func(*oneeffect.Worker)) {
	m.stop()
	m.worker = m.bare(fmt.Sprint("worker-", m.Hub.Last()), configure)
	for _, register := range handlers {
		register(m.worker)
	}
	m.stop = m.Go(m.worker.Run)
	m.pass(time.Second)
}

// order sends a producer's message. Its type is in the Subject and in a property.
func (m *migration) order(messageType, key string) {
	m.produce(&azservicebus.Message{MessageID: &key, Subject: &messageType, ApplicationProperties: map[string]any{"kind": messageType}, Body: []byte(`"` + key + `"`)})
}

// wantCharges waits for the retries, and checks every charge so far, sorted.
func (m *migration) wantCharges(want string) {
	m.t.Helper()
	m.pass(time.Minute)
	m.mu.Lock()
	defer m.mu.Unlock()
	if got := strings.Join(slices.Sorted(slices.Values(m.charges)), " "); got != want {
		m.t.Fatalf("got the charges %q, want %q", got, want)
	}
}

func (m *migration) wantDone(messageType string, keys ...string) {
	m.t.Helper()
	for _, key := range keys {
		m.wantState(m.worker, oneeffect.Ref{Key: key, MessageType: messageType}, "COMPLETED")
	}
	if n := m.deadLettered(); n > 0 {
		m.t.Errorf("%d dead letters", n)
	}
}

func TestChange_StartKeepsItsMessageType(t *testing.T) {
	inMigration(t, func(m *migration) {
		v1, v2, api := m.charging("seats", "v1"), m.charging("seats.v2", "v2"), m.bare("api")
		m.release(asDeployed, v1)
		m.start(api, seats("a"))
		m.pass(time.Second)
		m.release(asDeployed, v1, v2)
		m.start(api, seatsV2("a"))
		m.start(api, seatsV2("b"))
		m.pass(time.Second)
		m.wantStartError(api, seats("b"), true, "seats.v2") // a caller that is rolled back
		m.wantCharges("v1:a v2:b")
		m.wantDone("seats", "a", "b")

		m.release(asDeployed, v2)
		m.start(api, seatsV2("a"))
		m.wantCharges("v1:a v2:b")
		m.wantStartError(api, oneeffect.Start{Type: "seats.v2", Key: "a", Payload: "a"}, true, `Start.MessageType & "seats"`)
		m.wantCharges("v1:a v2:b")
	})
}

func fixedType(handler string) func(*oneeffect.Config) {
	return func(c *oneeffect.Config) { c.Type, c.TypeFrom, c.RetryQueue = handler, decoder.NoType, "retry" }
}

func typeFromProperty(c *oneeffect.Config) { c.TypeFrom, c.RetryQueue = ".properties.kind", "retry" }

// Each order stays with the handler that has started it, also in the rollback (claim/C55).
func TestChange_PreviousHandlerFinishesItsTasks(t *testing.T) {
	for messageType, flags := range map[string]func(*oneeffect.Config){"": fixedType("order"), "order": typeFromProperty} {
		inMigration(t, func(m *migration) {
			m.release(flags, m.charging("order", "v1"))
			m.order("order", "a")
			m.release(flags, m.charging("order", "v2"), m.charging("order", "v1", oneeffect.Previous()))
			m.order("order", "a")
			m.order("order", "b")
			m.release(flags, m.charging("order", "v2", oneeffect.Previous()), m.charging("order", "v1"))
			m.order("order", "b")
			m.order("order", "c")
			m.wantCharges("v1:a v1:c v2:b")
			m.wantDone(messageType, "a", "b", "c")
		})
	}
}

func TestChange_AnotherFixedTypeStrandsATask(t *testing.T) {
	inMigration(t, func(m *migration) {
		v1 := m.charging("order", "v1")
		m.release(fixedType("order"), v1)
		m.order("order", "a")
		m.release(fixedType("order.v2"), v1, m.charging("order.v2", "v2"))
		m.wantCharges("v1:a")
		m.wantState(m.worker, oneeffect.Ref{Key: "a"}, "RUNNING handler-changed")
		m.release(fixedType("order"), v1)
		m.pass(4 * time.Minute)
		m.wantCharges("v1:a")
		m.wantDone("", "a")
	})
}

func TestChange_ProducerSendsANewTypeForNewOrders(t *testing.T) {
	inMigration(t, func(m *migration) {
		v1 := m.charging("order", "v1")
		m.release(typeFromProperty, v1)
		m.order("order", "a")
		m.release(typeFromProperty, v1, m.charging("order.v2", "v2"))
		m.order("order", "a")
		m.order("order.v2", "b")
		m.order("order", "c") // the producer is rolled back
		m.order("order.v2", "b")
		m.wantCharges("v1:a v1:c v2:b")
		m.wantDone("order", "a", "c")
		m.wantDone("order.v2", "b")

		m.order("order.v2", "a") // a resend under the new type
		m.wantCharges("v1:a v1:c v2:a v2:b")
	})
}

func TestChange_ScheduleMovesToANewHandler(t *testing.T) {
	inMigration(t, func(m *migration) {
		job := func(api string, scheduled bool) func(*oneeffect.Worker) {
			opts := []oneeffect.Option{oneeffect.WithVersion(api), retryLater}
			if scheduled {
				opts = append(opts, oneeffect.WithSchedule("*/2 * * * *", "", oneeffect.MissedAll))
			}
			return func(w *oneeffect.Worker) {
				oneeffect.Handle(w, "job."+api, oneeffect.Idempotent(24*time.Hour), func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (string, error) {
					return m.charge(api, t.IdempotencyKey, fmt.Sprint(t.Payload.Due.Minute()))
				}, opts...)
			}
		}
		m.release(asDeployed, job("v1", true))
		m.until("2m10s")
		m.release(asDeployed, job("v1", false), job("v2", true))
		m.accept("job.v2", "job.v1")
		m.until("4m10s")
		m.release(asDeployed, job("v1", true), job("v2", false)) // the rollback
		m.accept("job.v1", "job.v2")
		m.until("6m10s")
		m.wantCharges("v1:2 v1:6 v2:4")
		m.wantDone("job.v1", keyAt("job.v1", 2), keyAt("job.v1", 6))
		m.wantDone("job.v2", keyAt("job.v2", 4))
	})
}

type orderFlow = oneeffect.Workflow[string]

func orderWorkflow(fn func(*orderFlow) (string, error)) func(*oneeffect.Worker) {
	return func(w *oneeffect.Worker) { oneeffect.HandleWorkflow(w, "order", fn, retryLater) }
}

func TestChange_ParentPatchesItsChildrensType(t *testing.T) {
	inMigration(t, func(m *migration) {
		run := func(wf *orderFlow, childType string) (string, error) {
			return "", oneeffect.RunChildren[string](wf, "items", []oneeffect.Child{{Name: "1", Type: childType, Payload: wf.Payload}})[0].Err
		}
		v1 := m.charging("item", "v1")
		m.release(asDeployed, v1, orderWorkflow(func(wf *orderFlow) (string, error) { return run(wf, "item") }))
		m.order("order", "a")
		m.release(asDeployed, v1, m.charging("item.v2", "v2"), orderWorkflow(func(wf *orderFlow) (string, error) {
			if wf.Patched("item.v2") {
				return run(wf, "item.v2")
			}
			return run(wf, "item")
		}))
		m.order("order", "a")
		m.order("order", "b")
		m.wantCharges("v1:a v2:b")
		m.wantDone("order", "a", "b")
	})
}

// chargeStep is a workflow's step that charges the payload through an API.
func (m *migration) chargeStep(wf *orderFlow, api string, idempotency oneeffect.Idempotency) (string, error) {
	return oneeffect.RunStep(wf, "charge", idempotency, func(_ context.Context, t oneeffect.Task[string]) (string, error) {
		return m.charge(api, t.ID, t.Payload)
	}, oneeffect.WithVersion(api))
}

// After the rollback, the task that has taken the new branch waits for it, and makes no call.
func TestChange_WorkflowKeepsBothRequests(t *testing.T) {
	inMigration(t, func(m *migration) {
		keyed := oneeffect.Idempotent(24 * time.Hour)
		old := orderWorkflow(func(wf *orderFlow) (string, error) { return m.chargeStep(wf, "v1", keyed) })
		patched := orderWorkflow(func(wf *orderFlow) (string, error) {
			if wf.Patched("v2") {
				return m.chargeStep(wf, "v2", keyed)
			}
			return m.chargeStep(wf, "v1", keyed)
		})
		m.release(asDeployed, old)
		m.order("order", "a")
		m.release(asDeployed, patched)
		m.order("order", "a")
		m.wantCharges("v1:a")
		m.order("order", "b")
		m.release(asDeployed, old)
		m.wantCharges("v1:a v2:b")
		m.wantState(m.worker, oneeffect.Ref{Key: "b", MessageType: "order"}, "RUNNING handler-changed")
		m.release(asDeployed, patched)
		m.pass(4 * time.Minute)
		m.wantCharges("v1:a v2:b")
		m.wantDone("order", "a", "b")
	})
}

func TestChange_StepBecomesATryStep(t *testing.T) {
	for name, c := range map[string]struct {
		was     oneeffect.Idempotency
		patched bool
		want    string
	}{
		"patched":       {oneeffect.Idempotent(24 * time.Hour), true, "COMPLETED"},
		"idempotent":    {oneeffect.Idempotent(24 * time.Hour), false, "RUNNING handler-changed"},
		"at least once": {oneeffect.AtLeastOnce(), false, "RUNNING handler-changed"},
	} {
		t.Run(name, func(t *testing.T) {
			inMigration(t, func(m *migration) {
				m.release(asDeployed, orderWorkflow(func(wf *orderFlow) (string, error) { return m.chargeStep(wf, "v1", c.was) }))
				m.order("order", "a")
				m.release(asDeployed, orderWorkflow(func(wf *orderFlow) (string, error) {
					if c.patched && !wf.Patched("try") {
						return m.chargeStep(wf, "v1", c.was)
					}
					return string(oneeffect.TryStep(wf, "charge", func(_ context.Context, t oneeffect.Task[string]) error {
						_, err := m.charge("try", t.ID, t.Payload)
						return err
					}, oneeffect.WithVersion("v1"))), nil
				}))
				m.order("order", "a")
				m.order("order", "b")
				m.wantCharges("try:b v1:a")
				m.wantState(m.worker, oneeffect.Ref{Key: "a", MessageType: "order"}, c.want)
				m.wantDone("order", "b")
			})
		})
	}
}
