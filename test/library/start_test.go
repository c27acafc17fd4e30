package library_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
	"oneeffect/test/support/prose"
)

func TestStart_IsTheTaskOfAProducersMessage(t *testing.T) {
	const text = `"b3JkZXI="` // which is also the payload of the raw body "order"
	for _, c := range []struct {
		format, key, messageType, body string
		properties                     map[string]any
	}{
		{oneeffect.FormatJSON, "7", "ship", text, nil},
		{oneeffect.FormatRaw, "7", "ship", "order", nil},
		{oneeffect.FormatCloudEvents, "/shop 7", "ship", `{"specversion":"1.0","source":"/shop","id":"7","type":"ship","data":` + text + `}`, nil},
		{oneeffect.FormatEventGrid, "/shop 7", "ship", `{"topic":"/shop","id":"7","eventType":"ship","data":` + text + `}`, nil},
		{oneeffect.FormatMassTransit, "7", "urn:message:Shop:ship", `{"messageId":"7","messageType":["urn:message:Shop:ship"],"message":` + text + `}`, nil},
		{oneeffect.FormatNServiceBus, "7", "Shop.ship", text, map[string]any{"NServiceBus.MessageId": "7", "NServiceBus.EnclosedMessageTypes": "Shop.ship, Shop"}},
	} {
		for _, order := range []string{"producer first", "start first", "both queued"} {
			t.Run(c.format+"/"+order, func(t *testing.T) {
				inOffice(t, func(o *office) {
					o.configure = func(cfg *oneeffect.Config) {
						if cfg.Format = c.format; c.format != oneeffect.FormatJSON && c.format != oneeffect.FormatRaw {
							cfg.Key = ""
						}
					}
					m := &azservicebus.Message{MessageID: new("7"), Subject: new("ship"), Body: []byte(c.body), ApplicationProperties: c.properties}
					api := o.registered()
					if order != "start first" {
						o.produce(m)
					}
					if order != "both queued" {
						o.work("worker")
					}
					task := o.start(api, oneeffect.Start{Type: "ship", Key: c.key, MessageType: c.messageType, Payload: []byte("order")})
					o.work("another")
					o.produce(m)
					o.wantCalls("b3JkZXI=")
					if o.wantState(api, task, "COMPLETED"); o.deadLettered() > 0 {
						o.t.Error("a message was dead-lettered")
					}
				})
			})
		}
	}
}

// A queued claim proves a send, so a repeat sends only if that message seems lost (claim/C42).
func TestStart_RepeatSendsOnlyALostMessage(t *testing.T) {
	inOffice(t, func(o *office) {
		api := o.registered()
		task := o.start(api, shipment("7", "a"))
		o.wantState(api, task, "RUNNING queued")
		o.loseMessage()
		o.pass(10 * time.Minute)
		if o.start(api, shipment("7", "a")); o.startsSent() != 1 {
			o.t.Fatalf("%d messages before the task is overdue, want 1", o.startsSent())
		}
		o.pass(10 * time.Minute)
		o.start(api, shipment("7", "a"))
		o.work("worker")
		o.start(api, shipment("7", "a"))
		if o.wantCalls("a"); o.startsSent() != 2 {
			o.t.Errorf("%d messages, want 2", o.startsSent())
		}
	})
}

// The message is sent before the claim is created, and needs none (claim/C42).
func TestStart_RepeatFinishesAnInterruptedOne(t *testing.T) {
	for name, fault := range map[string]control.Rule{
		"no send":           {Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "drop"},
		"no response":       {Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "drop", When: "after"},
		"no claim":          {Match: control.Match{Service: "cosmos", Operation: "create"}, Do: "drop"},
		"unconfirmed claim": {Match: control.Match{Service: "cosmos", Operation: "create"}, Do: "drop", When: "after"},
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				api := o.registered()
				rule := o.Arm(fault)
				if _, err := api.Start(o.Context(), shipment("7", "a")); err == nil || errors.Is(err, oneeffect.ErrStartRejected) {
					o.t.Fatalf("got %v, want an error to retry", err)
				}
				o.Disarm(rule)
				task := o.start(api, shipment("7", "a"))
				o.work("worker")
				o.pass(time.Minute)
				o.wantCalls("a")
				o.wantState(api, task, "COMPLETED")
			})
		})
	}
}

// The queued claim takes over the signals that arrived before it (claim/C42).
func TestStart_KeepsAnEarlySignal(t *testing.T) {
	inOffice(t, func(o *office) {
		api := o.registered()
		o.Must(api.Signal(o.Context(), oneeffect.Signal{Key: "early", MessageType: "approve", Name: "answer", Value: "early"}))
		tasks := []oneeffect.Ref{o.start(api, oneeffect.Start{Type: "approve", Key: "early", Payload: ""})}
		o.wantState(api, tasks[0], "RUNNING queued")
		for _, key := range []string{"queued", "waiting"} {
			tasks = append(tasks, o.start(api, oneeffect.Start{Type: "approve", Key: key, Payload: ""}))
			if key == "waiting" {
				o.work("worker")
			}
			o.Must(api.Signal(o.Context(), oneeffect.Signal{Key: key, MessageType: "approve", Name: "answer", Value: key}))
		}
		for _, task := range tasks {
			if info := o.wait(api, task); string(info.Result) != fmt.Sprintf("%q", task.Key) {
				o.t.Errorf("task %s: got %+v, want its signal's value", task.Key, info)
			}
		}
	})
}

func TestStart_RepeatNeverRunsAnEndedTask(t *testing.T) {
	inOffice(t, func(o *office) {
		api := o.registered()
		o.Must(api.Cancel(o.Context(), oneeffect.Ref{Key: "early", MessageType: "ship"}))
		o.Must(api.Cancel(o.Context(), o.start(api, shipment("queued", "queued"))))
		o.start(api, shipment("failed", "refuse"))
		_, stop := o.work("worker")
		stop()
		o.wantState(api, o.start(api, shipment("failed", "refuse")), "FAILED")
		o.pass(90 * 24 * time.Hour) // a cancel must outlast any -keep
		o.work("later")
		for _, key := range []string{"early", "queued"} {
			o.wantState(api, o.start(api, shipment(key, key)), "CANCELLED")
		}
		if o.wantCalls("refuse"); o.startsSent() != 2 {
			o.t.Errorf("%d messages, want 2", o.startsSent())
		}
	})
}

func TestStart_RejectsWhatNoRetryCanFix(t *testing.T) {
	inOffice(t, func(o *office) {
		worker, _ := o.work("worker")
		o.wait(worker, o.start(worker, shipment("7", "a")))
		o.start(worker, oneeffect.Start{Type: "ship", MessageType: "Placed", Key: "9", Payload: "b"})
		for _, w := range []*oneeffect.Worker{worker, o.bare("api")} {
			for cause, s := range map[string]oneeffect.Start{
				"another payload": shipment("7", "b"),
				"handler & ship":  {Type: "approve", MessageType: "Placed", Key: "9", Payload: "b"},
				"shop & approve":  {Type: "shop", Key: "8"},
				"name of a":       {Key: "8"},
				"empty":           shipment(" ", "a"),
				"1024":            shipment(strings.Repeat("k", 1025), "a"),
				"UTF-8":           shipment("\xff", "a"),
				"JSON":            {Type: "ship", Key: "8", Payload: make(chan int)},
				"2097154":         shipment("8", strings.Repeat("x", 2<<20)),
			} {
				if _, err := w.Start(o.Context(), s); !errors.Is(err, oneeffect.ErrStartRejected) || !prose.Names(err.Error(), cause) {
					o.t.Errorf("got %.300v, want a rejection that names %q", err, cause)
				}
			}
		}
		o.pass(time.Minute)
		o.wantCalls("a b")
	})
}

func TestStart_RejectsASourceWithoutChildren(t *testing.T) {
	for name, configure := range map[string]func(*oneeffect.Config){
		"Format":       func(c *oneeffect.Config) { c.Format, c.Key = "", "" },
		"-retry-queue": func(c *oneeffect.Config) { c.Queue, c.Topic, c.Subscription = "", "in", "orders" },
		"sessions":     func(c *oneeffect.Config) { c.Queue = "ordered" },
		"session id":   func(c *oneeffect.Config) { c.Queue, c.RetryQueue = "ordered", "retry" },
	} {
		inOffice(t, func(o *office) {
			w := o.bare("api", configure)
			oneeffect.Handle(w, "ship", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[string]) (int, error) { return 0, nil })
			if _, err := w.Start(o.Context(), shipment("7", "a")); !errors.Is(err, oneeffect.ErrStartRejected) || !prose.Names(err.Error(), name) || o.startsSent() > 0 {
				o.t.Errorf("got %v and %d messages, want a rejection that names %q", err, o.startsSent(), name)
			}
		})
	}
}

func TestStart_WaitsForAWorkerThatReceivesNewTasks(t *testing.T) {
	inOffice(t, func(o *office) {
		later := func(w *oneeffect.Worker, cause string) {
			if _, err := w.Start(o.Context(), shipment("7", "a")); err == nil || errors.Is(err, oneeffect.ErrStartRejected) || !prose.Names(err.Error(), cause) {
				o.t.Errorf("got %v, want an error to retry that names %q", err, cause)
			}
		}
		api, retries := o.bare("api"), func(c *oneeffect.Config) { c.RetryQueue = "retry" }
		later(api, "registered")
		o.loseMessage() // which would wake a worker
		ordinary, _ := o.work("ordinary", retries)
		finishing, stop := o.work("finishing", retries, finishOnly)
		for _, w := range []*oneeffect.Worker{api, ordinary, finishing} {
			later(w, "-finish-only")
		}
		stop()
		o.start(api, shipment("7", "a"))
		o.pass(time.Second)
		if o.wantCalls("a"); o.countEvents(func(e control.Event) bool { return e.Kind == "enqueued" && e.Entity == "retry" }) != 1 {
			o.t.Error("the message did not go to the workers' retry queue")
		}
	})
}

func TestStart_ChoosesTheMessageType(t *testing.T) {
	const rejected = "rejected"
	for _, c := range []struct{ handler, typeFrom, produced, given, want string }{
		{"", "", "ship", "", "ship"},
		{"", "", "approve", "", "ship"},
		{"", "", "urn:message:ship", "", rejected},
		{"", "", "urn:message:ship", "urn:message:ship", "urn:message:ship"},
		{"", ".subject", "ship", "", "ship"},
		{"ship", "none", "OrderPlaced", "OrderPlaced", ""},
		{"ship", "", "", "", ""},
		{"ship", "", "OrderPlaced", "", rejected},
		{"ship", "", "OrderPlaced", "ship", rejected},
		{"ship", "", "OrderPlaced", "OrderPlaced", "OrderPlaced"},
		{"ship", "", "OrderPlaced", "Order.Placed", rejected},
		{"ship", "", "OrderPlaced", "order_placed", rejected},
		{"ship", "", "OrderPlaced", "orderplaced", rejected},
		{"ship", "", "OrderPlaced", "OrderPlaced2", "OrderPlaced2"},
		{"ship", "", "OrderPlaced", "approve", rejected},
		{"", "", "urn:message:ship", "urn.message.ship", rejected},
		{"", "", "urn:message:approve", "urn.message.approve", "urn.message.approve"},
		{"", "", "urn:message:approve", "approve", rejected},
	} {
		inOffice(t, func(o *office) {
			w, _ := o.work("worker", func(cfg *oneeffect.Config) { cfg.Type, cfg.TypeFrom = c.handler, c.typeFrom })
			o.produce(&azservicebus.Message{MessageID: new("1"), Subject: &c.produced, Body: []byte(`"a"`)})
			api := o.bare("api")
			for _, w := range []*oneeffect.Worker{w, api} {
				task, err := w.Start(o.Context(), oneeffect.Start{Type: "ship", Key: "2", MessageType: c.given, Payload: "b"})
				if errors.Is(err, oneeffect.ErrStartRejected) != (c.want == rejected) || err == nil && task != (oneeffect.Ref{Key: "2", MessageType: c.want}) {
					o.t.Fatalf("%+v: got %+v, %v", c, task, err)
				}
				if o.pass(time.Second); c.want != rejected {
					o.wantState(api, task, "COMPLETED")
				}
			}
		})
	}
}

// A released call of Signal may omit the message type while the workers have recorded none.
func TestStart_RecordsNoMessageType(t *testing.T) {
	inOffice(t, func(o *office) {
		w, _ := o.work("worker", func(c *oneeffect.Config) { c.Type = "approve" })
		o.produce(&azservicebus.Message{MessageID: new("1"), Body: []byte(`""`)})
		o.start(w, oneeffect.Start{Type: "ship", MessageType: "ship", Key: "2", Payload: "a"})
		o.pass(2 * time.Minute)
		o.wantCalls("a")
		o.Must(w.Signal(o.Context(), oneeffect.Signal{Key: "3", Name: "answer", Value: "yes"}))
	})
}

func TestStart_FindsATaskFromBeforeTypeFrom(t *testing.T) {
	inOffice(t, func(o *office) {
		api := o.registered()
		o.start(api, shipment("lost", "lost"))
		o.loseMessage()
		_, stop := o.work("before")
		o.produce(&azservicebus.Message{MessageID: new("done"), Subject: new("ship"), Body: []byte(`"done"`)})
		stop()
		o.start(api, shipment("queued", "queued"))
		o.allowUntyped()
		o.work("after", func(c *oneeffect.Config) { c.Type, c.TypeFrom = "ship", decoder.NoType })
		o.pass(20 * time.Minute)
		for _, key := range []string{"done", "queued", "lost"} {
			task := o.start(api, shipment(key, key))
			o.pass(time.Second)
			o.wantState(api, task, "COMPLETED")
		}
		o.wantCalls("done queued lost")
	})
}

func TestConnect_SharesOneConnection(t *testing.T) {
	inOffice(t, func(o *office) {
		o.work("worker")
		dials := 0
		api := o.bare("api", func(c *oneeffect.Config) {
			dial := c.ServiceBusDialer
			c.ServiceBusDialer = func(ctx context.Context) (net.Conn, error) {
				dials++
				return dial(ctx)
			}
		})
		disconnect, err := api.Connect()
		o.Must(err)
		for _, key := range []string{"a", "b", "c"} {
			o.wait(api, o.start(api, shipment(key, key)))
		}
		if o.Must(disconnect(o.Context())); dials != 1 {
			o.t.Errorf("%d connections, want 1", dials)
		}
		o.start(api, shipment("d", "d"))
		o.pass(time.Second)
		o.wantCalls("a b c d")
	})
}
