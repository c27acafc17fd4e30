package advice_test

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
)

// An event is something that happens to the order, without being advised.
type event func(*operator)

func (e event) play(o *operator) { e(o) }

var (
	orderID = decoder.ClaimID("orders", taskTypes[0], orderKey)
	childID = claim.ChildID(orderID, 1)
)

func payloadTo(address string) string { return `{"order":"` + orderKey + `","to":"` + address + `"}` }

// deploy replaces the worker. The programs are those of the order, its child and its grandchild: see register.
func deploy(programs ...string) event {
	return func(o *operator) {
		o.programs = programs
		o.startWorker()
	}
}

// with sets the handlers' options for the next deployment.
func with(options ...oneeffect.Option) event { return func(o *operator) { o.options = options } }

// withLookup gives the next deployment a lookup for the effect of a step. It fails while the step "lookup" has a fault.
func withLookup(name string) event {
	return func(o *operator) {
		o.options = []oneeffect.Option{oneeffect.WithAttempts(1), oneeffect.WithLookup(func(context.Context, task) (r result, found bool, err error) {
			o.downstream.change(func() {
				if _, faulty := o.downstream.faults["lookup"]; faulty {
					err = errors.New("the search is down")
				}
			})
			return result{effectID}, slices.Contains(o.downstream.applied(), name), err
		})}
	}
}

func step(name string, f fault) event {
	return func(o *operator) { o.downstream.change(func() { o.downstream.faults[name] = f }) }
}

// byHand applies effects without a worker.
func byHand(effects ...string) event {
	return func(o *operator) {
		o.downstream.change(func() { o.downstream.effects = append(o.downstream.effects, effects...) })
	}
}

// orderTo places the order, or sends its key again with another address.
func orderTo(address string) event {
	return func(o *operator) {
		if o.payload == "" {
			o.payload = payloadTo(address)
		}
		o.place(orderKey, payloadTo(address))
	}
}

func (o *operator) place(key, payload string) {
	if o.source == orchestrator {
		o.mustRun("taskctl submit order " + payload + " --execution-id " + key)
	} else {
		o.send(payload)
	}
}

func pause(taskType string) event {
	return func(o *operator) { o.mustRun("taskctl pause " + taskType + " --reason incident") }
}

func resume(taskType string) event {
	return func(o *operator) { o.mustRun("taskctl resume " + taskType) }
}

func pass(d time.Duration) event { return func(*operator) { time.Sleep(d) } }

func skip(d time.Duration) event { return func(o *operator) { o.skip(d) } }

// run runs a command on the source that was not advised.
func run(line string) event { return func(o *operator) { o.mustRun(line + o.source.flags) } }

// interrupt runs a command that fails, because the operations that match do.
func interrupt(line string, m control.Match) event {
	return func(o *operator) {
		defer o.Disarm(o.Arm(failing(m)))
		if ok, out := o.run(line + o.source.flags); ok {
			o.t.Fatalf("%s was not interrupted:\n%s", line, out)
		}
	}
}

// The operations that can interrupt a command.
var (
	sends       = control.Match{Service: "servicebus", Operation: "send"}
	removals    = control.Match{Service: "servicebus", Operation: "complete", Client: "taskctl"}
	childWrites = control.Match{Service: "cosmos", Operation: "replace", Key: childID}
)

func failing(m control.Match) control.Rule {
	if m.Service == "cosmos" {
		return control.Rule{Name: "failing", Match: m, Do: "answer", Status: 403}
	}
	return control.Rule{Name: "failing", Match: m, Do: "answer", Condition: "amqp:not-allowed"}
}

// lookAt makes the operator read the advice of another command, and of the console's page that corresponds to it.
func lookAt(line, page string) event {
	return func(o *operator) { o.command, o.page = line+o.source.flags, page }
}

func lookAtTask(name string) event { return lookAt("taskctl get "+name, "/find?key="+name) }

func lookAtOrder() event { return lookAt("taskctl find "+orderKey, "/find?key="+orderKey) }

func lookAtLetter(sequence string) event {
	return lookAt("taskctl dead-letters show --sequence "+sequence, "/message?source=orders&id="+sequence)
}

// loseTimer deletes the scheduled messages of a task type, as a failover can.
func loseTimer(taskType string) event {
	return func(o *operator) {
		sender, err := o.bus.NewSender("orders", nil)
		o.Must(err)
		defer o.close(sender)
		for _, m := range o.peek(0) {
			if *m.Subject == taskType {
				o.Must(sender.CancelScheduledMessages(o.Context(), []int64{*m.SequenceNumber}, nil))
			}
		}
	}
}

func (w *world) claims() *azcosmos.ContainerClient {
	claims, err := w.CosmosSDK("backup").NewContainer("oneeffect", "claims")
	w.Must(err)
	return claims
}

var (
	placed      = orderTo("home")
	fixed       = event(func(o *operator) { o.downstream.change(func() { clear(o.downstream.faults) }) })
	workerStops = event(func(o *operator) { o.stopWorker() })
	workerRuns  = event(func(o *operator) { o.startWorker() })
	retryQueue  = event(func(o *operator) { o.retryQueue = "retries" })
	otherPlaced = event(func(o *operator) { o.place("8", `{"order":"8","to":"home"}`) })
	overdue     = skip(claim.OverdueAfter + 3*time.Minute)
	peeksFail   = event(func(o *operator) { o.Arm(failing(control.Match{Service: "servicebus", Operation: "peek"})) })
	peeksWork   = event(func(o *operator) { o.Disarm("failing") })

	placedInFanOut = event(func(o *operator) {
		o.mustRun(`taskctl submit --tasks [{"type":"order","payload":` + payloadTo("home") + `}] --execution-id ` + orderKey)
	})

	// letterLost deletes the newest dead letter, as a purge does.
	letterLost = event(func(o *operator) {
		o.take(azservicebus.SubQueueDeadLetter, func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
			return r.CompleteMessage(o.Context(), m, nil)
		})
	})
	// letterResubmitted moves the newest dead letter back to the queue, as another tool does.
	letterResubmitted = event(func(o *operator) {
		o.take(azservicebus.SubQueueDeadLetter, func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
			o.sendTo("orders", m.Message())
			return r.CompleteMessage(o.Context(), m, nil)
		})
	})
	// deadLetteredElsewhere lets another consumer dead-letter the newest message.
	deadLetteredElsewhere = event(func(o *operator) {
		o.take(0, func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
			return r.DeadLetterMessage(o.Context(), m, &azservicebus.DeadLetterOptions{Reason: new("Timeout")})
		})
	})

	childClaimLost = event(func(o *operator) {
		key := azcosmos.NewPartitionKeyString(childID)
		item, err := o.claims().ReadItem(o.Context(), key, childID, nil)
		o.Must(err)
		o.backup = item.Value
		_, err = o.claims().DeleteItem(o.Context(), key, childID, nil)
		o.Must(err)
	})
	childClaimRestored = event(func(o *operator) {
		_, err := o.claims().CreateItem(o.Context(), azcosmos.NewPartitionKeyString(childID), o.backup, nil)
		o.Must(err)
	})
)

// keyedBy sets the key of the next worker.
func keyedBy(key string, allowNull bool) event {
	return func(o *operator) {
		o.configure = func(c *oneeffect.Config) { c.Key, c.AllowNullKeyParts = key, allowNull }
	}
}

// nullPart gives the order's key a null part, unless it has the address of a repair.
func nullPart(allowed bool) event {
	return keyedBy(`[.body.order, (if .body.to == "office" then "-2" else .body.part end)] | join("")`, allowed)
}
