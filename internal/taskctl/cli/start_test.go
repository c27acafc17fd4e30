package cli

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/internal/wiring/workersvc"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// shop has existing queues in virtual time, whose workers have the handlers "ship" and "approve".
type shop struct {
	*fixture.Fixture
	t       *testing.T
	env     process.Environment
	deps    process.Deps
	ship    countedShip
	workers int
}

func inShop(t *testing.T, test func(*shop)) {
	t.Parallel()
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "orders"}, {Name: "returns"}, {Name: "retry"}}
	o.ServiceBus.Namespace.Topics = []broker.TopicConfig{{Name: "sales", Subscriptions: []broker.SubscriptionConfig{{Name: "shipping"}}}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		var at process.Settings
		s := &shop{Fixture: f, t: t, deps: services.Connect(f, &at, "taskctl")}
		s.deps.Management = f.Management()
		s.env = process.Environment{"SERVICEBUS_CONNECTION_STRING=" + at.ConnectionString, "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + at.Endpoint, "COSMOS_KEY=" + at.CosmosKey}
		test(s)
	})
}

// startWorker starts a worker on the queue "orders". Its first handler is "ship", and its second waits for the signal "approval".
func (s *shop) startWorker(changes ...func(*workersvc.Config)) (stop func()) {
	approve := &handler.Handler{Type: "approve", StepTimeout: time.Second, Workflow: func(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
		ask(handler.Request{Kind: handler.AskSignal, Wait: 72 * time.Hour, Step: handler.Step{Name: "approval"}})
		return handler.Outcome{Kind: handler.Applied}, nil
	}}
	s.workers++
	_, stop = services.StartWorker(s.Fixture, strings.Repeat("w", s.workers), func(c *workersvc.Config, _ *process.Deps) {
		c.Queue, c.Format, c.Key, c.HandlersFile, c.Handlers = "orders", "json", ".body.id", "", []*handler.Handler{s.ship.handler(), approve}
		for _, change := range changes {
			change(c)
		}
	})
	time.Sleep(3 * time.Second)
	return stop
}

// expect runs a command, on the queue "orders" unless it names a source. It checks the exit code and the facts in want.
func (s *shop) expect(line string, code int, want string) result {
	s.t.Helper()
	if !strings.Contains(line, "--queue") && !strings.Contains(line, "--topic") {
		line += " --queue=orders"
	}
	return s.expectIn(s.Context(), line, code, want)
}

func (s *shop) expectIn(ctx context.Context, line string, code int, want string) result {
	s.t.Helper()
	var out, errOut bytes.Buffer
	got := result{code: RunWith(ctx, strings.Fields(line), s.env, s.deps, &out, &errOut)}
	if got.out, got.errOut = out.String(), errOut.String(); got.code != code || !got.names(want) {
		s.t.Errorf("%.200s: exit %d, want %d and %q:\n%s%s", line, got.code, code, want, got.out, got.errOut)
	}
	return got
}

func (s *shop) expectCalls(want int32) {
	s.t.Helper()
	if time.Sleep(5 * time.Second); s.ship.calls.Load() != want {
		s.t.Errorf("%d calls, want %d", s.ship.calls.Load(), want)
	}
}

func (s *shop) produce(subject, body string) {
	sender, err := services.Open(s.Fixture, "producer").ServiceBus.Sender("orders")
	s.Must(err)
	s.Must(sender.Send(s.Context(), message.Message{ID: body, Subject: subject, Body: []byte(body)}))
	time.Sleep(5 * time.Second)
}

func TestStart_RunsATaskOnce(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker()
		file := filepath.Join(t.TempDir(), "order.json")
		s.Must(os.WriteFile(file, []byte("\xef\xbb\xbf{ \"id\": \"7\" }\r\n"), 0o600))
		s.expect("start 7 ship @"+file, command.ExitOK, "result & started | "+decoder.ClaimID("orders", "ship", "7")+" | taskctl get 7 --queue orders")
		s.expect(`start 7 ship {"id":"7"} -o json`, command.ExitOK, `"repeated": true | "sent": false | "messageType": "ship"`)
		s.expect(`start 7 ship {"id":"7"} --wait`, command.ExitOK, "status & COMPLETED")
		s.produce("ship", `{"id":"7"}`)
		s.expect(`start 7 ship {"id":"8"}`, command.ExitFailed, "another payload | taskctl get 7")
		s.expect("start 8 ship --wait -o json", command.ExitOK, `"status": "COMPLETED"`)
		s.expectCalls(2)
	})
}

func TestStart_WaitFailsUnlessTheTaskCompletes(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker()
		for range 2 {
			s.expect(`start 1 ship "bad" --wait`, command.ExitFailed, "status & FAILED | no such address")
		}
		s.expect("cancel 2 --early --message-type=ship --reason=r", command.ExitOK, "CANCELLED")
		s.expect("start 2 ship --wait -o json", command.ExitFailed, `"status": "CANCELLED"`)
		ctx, interrupt := context.WithCancel(s.Context())
		time.AfterFunc(10*time.Second, interrupt)
		s.expectIn(ctx, "start 3 approve --wait --queue=orders", command.ExitFailed, "stopped waiting | taskctl get 3")
		s.expectCalls(1)
	})
}

func TestStart_RejectsBadInput(t *testing.T) {
	inShop(t, func(s *shop) {
		s.expect("start 1 ship", command.ExitFailed, "no worker & registered")
		s.startWorker()
		s.expectIn(s.Context(), "start 1 ship", command.ExitUsage, "--queue orders & taskctl submit")
		s.expect("start 1", command.ExitUsage, "KEY TYPE")
		s.expect("start 1 ship {id", command.ExitUsage, "JSON")
		s.expect("start 1 ship --retry-queue=retry", command.ExitUsage, "--retry-queue")
		s.expect("start 1 shpi", command.ExitFailed, `"shpi" & "ship"`)
		s.expect("start 1 ship --message-type=", command.ExitFailed, "-type & omit")
		s.expect(`start 1 ship "`+strings.Repeat("x", 300<<10)+`"`, command.ExitFailed, "larger & reference")
		s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "answer", Condition: "amqp:unauthorized-access"})
		s.expect("start 1 ship", command.ExitUnreachable, "orders & Data Sender | repeat & same KEY")
		s.expect("get 1", command.ExitFailed, noClaim)
		s.expectCalls(0)
		s.expectIn(s.Context(), "__complete start 1 s", command.ExitOK, "ship")
	})
}

func TestStart_UsesTheRegisteredRetryQueue(t *testing.T) {
	inShop(t, func(s *shop) {
		const start = "start 1 ship --wait --topic=sales --subscription=shipping"
		subscribe := func(c *workersvc.Config) { c.Queue, c.Topic, c.Subscription = "", "sales", "shipping" }
		stop := s.startWorker(subscribe)
		s.expect(start, command.ExitFailed, "-retry-queue")
		stop()
		s.startWorker(subscribe, func(c *workersvc.Config) { c.RetryQueue = "retry" })
		s.expect(start, command.ExitOK, "status & COMPLETED")
	})
}

func TestStart_TakesTheProducersMessageTypeUnderType(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker(func(c *workersvc.Config) { c.Type = "ship" })
		s.expect(`start 1 ship {"id":"1"}`, command.ExitFailed, "message type & required")
		s.expect(`start 1 ship {"id":"1"} --message-type= --wait`, command.ExitOK, "status & COMPLETED")
		s.produce("", `{"id":"1"}`)
		s.expect(`start 2 ship {"id":"2"} --message-type=Placed`, command.ExitOK, "taskctl get 2 --queue orders --message-type Placed")
		s.expect("get 2", command.ExitOK, "key & 2")
		s.expect("get 2 --message-type=Placed", command.ExitOK, "key & 2")
		s.produce("Placed", `{"id":"2"}`)
		s.expectCalls(2)
	})
}

func TestStart_RepeatNamesTheTasksHandler(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker()
		s.expect("start 1 ship --wait", command.ExitOK, "status & COMPLETED")
		s.expect("start 1 ship.v2 --message-type=ship -o json", command.ExitOK, `"type": "ship" | "repeated": true | "sent": false`)
		s.expect("start 2 ship.v2 --message-type=ship", command.ExitFailed, `no worker & "ship.v2"`)
		s.expectCalls(1)
	})
}

func TestStart_WarnsOfAKeyWithoutASource(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker(messageTypings["cloudevents"])
		s.expect("start 1 ship -o json", command.ExitOK, `warning: & source | "warning" & source`)
		s.expectCalls(1)
	})
}

func TestStart_IsFoundUnderATypeThatOnlyStartsHaveUsed(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker(func(c *workersvc.Config) { c.Type = "ship" })
		s.produce("", `{"id":"1"}`)
		s.expect("start 2 ship --message-type=ByPhone --wait", command.ExitOK, "status & COMPLETED")
		s.expect("find 2", command.ExitOK, "ByPhone & COMPLETED")
		s.expectIn(s.Context(), "find 2", command.ExitOK, "ByPhone & COMPLETED")
		s.expect("erase 2 --reason=r", command.ExitOK, decoder.ClaimID("orders", "ByPhone", "2"))
		// Workers have still recorded only messages without a type, so none is required.
		s.expect("cancel 3 --early --reason=r", command.ExitOK, decoder.ClaimID("orders", "", "3"))
	})
}

func TestStart_IsFoundAfterItsHandlerWasRemoved(t *testing.T) {
	inShop(t, func(s *shop) {
		stop := s.startWorker()
		s.expect("start 1 ship --wait", command.ExitOK, "status & COMPLETED")
		stop()
		claims, err := s.CosmosSDK("test").NewContainer("oneeffect", "claims")
		s.Must(err)
		_, err = claims.DeleteItem(s.Context(), azcosmos.NewPartitionKeyString("~workers"), "~workers", nil) // as when the registrations expire
		s.Must(err)
		s.startWorker(func(c *workersvc.Config) { c.Handlers = c.Handlers[1:] })
		s.expect("find 1", command.ExitOK, "ship & COMPLETED")
		s.expect("erase 1 --reason=r", command.ExitOK, decoder.ClaimID("orders", "ship", "1"))
	})
}

func TestStart_ShowsThatItsMessageIsADeadLetter(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startWorker()()
		s.expect("start 1 ship", command.ExitOK, "started")
		s.expect("start 2 ship", command.ExitOK, "started")
		receiver, err := s.ServiceBusSDK("tool").NewReceiverForQueue("orders", nil)
		s.Must(err)
		messages, err := receiver.ReceiveMessages(s.Context(), 1, nil)
		s.Must(err)
		s.Must(receiver.DeadLetterMessage(s.Context(), messages[0], &azservicebus.DeadLetterOptions{Reason: new("Purged")}))
		s.Must(receiver.Close(s.Context()))
		time.Sleep(time.Minute)

		s.expect("get 1", command.ExitOK, "waiting & dead-lettered & Purged | dead-letters replay")
		s.expect("get 1 -o json", command.ExitOK, `"reason": "dead-lettered"`)
		s.expect("find 1", command.ExitOK, "RUNNING & dead-lettered & Purged")
		s.expectIn(s.Context(), "find 1", command.ExitOK, "RUNNING & dead-lettered & Purged")
		s.expect("list --status=all", command.ExitOK, "1 & dead-lettered | 2 & queued")
		s.expect("get 2", command.ExitOK, "waiting & queued")

		s.expect("dead-letters replay 1 --reason=r", command.ExitOK, "")
		s.expect("get 1", command.ExitOK, "waiting & queued")
		s.startWorker()
		s.expectCalls(2)
	})
}

// messageTypings are the settings that change how a message type is derived.
var messageTypings = map[string]func(*workersvc.Config){
	"default":            func(*workersvc.Config) {},
	"type":               func(c *workersvc.Config) { c.Type = "ship" },
	"type-from":          func(c *workersvc.Config) { c.TypeFrom = ".body.kind" },
	"type and type-from": func(c *workersvc.Config) { c.Type, c.TypeFrom = "ship", ".body.kind" },
	"type-from none":     func(c *workersvc.Config) { c.Type, c.TypeFrom = "ship", decoder.NoType },
	"cloudevents":        func(c *workersvc.Config) { c.Format, c.Key = decoder.FormatCloudEvents, "" },
}

func TestStart_IsFoundByItsKeyAlone(t *testing.T) {
	for name, typing := range messageTypings {
		t.Run(name, func(t *testing.T) {
			inShop(t, func(s *shop) {
				s.startWorker(typing, everyFiveMinutes(1, message.MissedAll))
				s.produce("Placed", `{"id":"1","kind":"Placed"}`)
				s.expect("start a approve --message-type=approve", command.ExitOK, "started")
				s.expect("start b approve --message-type=approve", command.ExitOK, "started")
				for _, keys := range [][2]string{{"a", "b"}, {"approve@2000-01-01T00:05:00Z", "approve@2000-01-01T00:10:00Z"}} {
					time.Sleep(5 * time.Second)
					s.expect("find "+keys[0], command.ExitOK, keys[0]+" & RUNNING")
					s.expect("signal "+keys[0]+" approval", command.ExitOK, "accepted")
					time.Sleep(5 * time.Minute)
					s.expect("get "+keys[0], command.ExitOK, "status & COMPLETED")
					s.expect("cancel "+keys[1]+" --reason=r", command.ExitOK, "CANCELLED | effect & none")
				}
			})
		})
	}
}
