package servicebus_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/broken"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
)

const connectionString = "Endpoint=sb://localhost;SharedAccessKeyName=RootManageSharedAccessKey;SharedAccessKey=SAS_KEY_VALUE;UseDevelopmentEmulator=true"

const lock = 5 * time.Minute

// keys holds the default shared access key, and three keys with restricted rights.
var keys = map[string]servicebus.Key{
	servicebus.DefaultKeyName: {Value: servicebus.DefaultKey, Rights: servicebus.AllRights},
	"NoManage":                {Value: servicebus.DefaultKey, Rights: servicebus.Send | servicebus.Listen},
	"SendOnly":                {Value: servicebus.DefaultKey, Rights: servicebus.Send},
	"ListenOnly":              {Value: servicebus.DefaultKey, Rights: servicebus.Listen},
}

// checkToken accepts only the JWT "good".
func checkToken(token, _ string) (time.Time, error) {
	if token != "good" {
		return time.Time{}, errors.New("forged")
	}
	return time.Now().Add(time.Hour), nil
}

// world is the test fixture: an emulator and its SDK clients in one synctest bubble.
type world struct {
	t      *testing.T
	hub    *control.Hub
	server *servicebus.Server
	ctx    context.Context
}

// usual is the namespace of most tests.
var usual = servicebus.Config{Namespace: broker.Config{
	Queues: []broker.QueueConfig{
		{Name: "tasks", LockDuration: lock, MaxDelivery: 3, TimeToLive: time.Hour, DeadLetterExpired: true},
		{Name: "steps", LockDuration: time.Minute, MaxDelivery: 2, RequiresSession: true},
		{Name: "small", MaxSize: 1_000},
		{Name: "Once", LockDuration: lock, DetectDuplicates: true, DuplicateWindow: 5 * time.Minute},
	},
	Topics: []broker.TopicConfig{{
		Name: "task-events",
		Subscriptions: []broker.SubscriptionConfig{
			{Name: "orchestrator", LockDuration: lock, MaxDelivery: 2}, {Name: "audit", LockDuration: lock},
		},
	}},
}}

// inBubble runs a test against a new emulator in a synctest bubble. The test fails if a goroutine of the emulator or
// of a client is still running at the end.
func inBubble(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	inBubbleOf(t, usual, test)
}

// inPacedBubble runs a test in virtual time, on a server that waits at least pace between deliveries on a link.
func inPacedBubble(t *testing.T, pace time.Duration, test func(t *testing.T, w *world)) {
	t.Helper()
	c := usual
	c.Pace = pace
	inBubbleOf(t, c, test)
}

// inBubbleOf is like inBubble, with the given configuration.
func inBubbleOf(t *testing.T, c servicebus.Config, test func(t *testing.T, w *world)) {
	t.Helper()
	if *kept && c.Data == "" && c.Namespace.Journal == nil {
		c.Data = t.TempDir()
	}
	synctest.Test(t, func(t *testing.T) {
		hub := control.New()
		broken.Break(t, hub)
		c.Keys, c.TokenCheck = keys, checkToken
		server, err := servicebus.New(hub, c)
		if err != nil {
			t.Fatal(err)
		}
		w := &world{t, hub, server, t.Context()}
		t.Cleanup(func() { // runs after the clients are closed
			hub.Close()
			if err := server.Close(); err != nil {
				t.Error(err)
			}
		})
		test(t, w)
	})
}

// client makes a client that is closed when the test ends.
func (w *world) client(name string) *azservicebus.Client {
	return w.clientWith(name, connectionString)
}

func (w *world) clientWith(name, connection string) *azservicebus.Client {
	w.t.Helper()
	client, err := azservicebus.NewClientFromConnectionString(connection, &azservicebus.ClientOptions{
		ApplicationID: name,
		NewWebSocketConn: func(ctx context.Context, _ azservicebus.NewWebSocketConnArgs) (net.Conn, error) {
			return w.server.Dial(ctx)
		},
	})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = client.Close(context.Background()) })
	return client
}

func (w *world) sender(c *azservicebus.Client, entity string) *azservicebus.Sender {
	w.t.Helper()
	s, err := c.NewSender(entity, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

func (w *world) receiver(c *azservicebus.Client, queue string) *azservicebus.Receiver {
	w.t.Helper()
	r, err := c.NewReceiverForQueue(queue, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

func (w *world) deadLetters(c *azservicebus.Client, queue string) *azservicebus.Receiver {
	w.t.Helper()
	r, err := c.NewReceiverForQueue(queue, &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter})
	if err != nil {
		w.t.Fatal(err)
	}
	return r
}

func message(id string) *azservicebus.Message {
	return &azservicebus.Message{MessageID: &id, Body: []byte(`{"id":"` + id + `"}`)}
}

// send sends messages with these IDs from a temporary client.
func (w *world) send(entity string, ids ...string) {
	w.t.Helper()
	c := w.client("sender")
	s := w.sender(c, entity)
	for _, id := range ids {
		if err := s.SendMessage(w.ctx, message(id), nil); err != nil {
			w.t.Fatalf("send %s: %v", id, err)
		}
	}
	if err := c.Close(w.ctx); err != nil {
		w.t.Fatal(err)
	}
}

// receives is implemented by Receiver and SessionReceiver.
type receives interface {
	ReceiveMessages(context.Context, int, *azservicebus.ReceiveMessagesOptions) ([]*azservicebus.ReceivedMessage, error)
}

// receive waits up to two hours for one message. It keeps waiting if the server detaches the idle link and the
// SDK reattaches.
func (w *world) receive(r receives) *azservicebus.ReceivedMessage {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, 2*time.Hour)
	defer cancel()
	for {
		got, err := r.ReceiveMessages(ctx, 1, nil)
		switch {
		case ctx.Err() != nil && len(got) == 0:
			w.t.Fatal("no message came")
		case err != nil || len(got) > 1:
			w.t.Fatalf("received %d messages, %v; want 1", len(got), err)
		case len(got) == 1:
			return got[0]
		}
	}
}

// receiveNothing fails the test if a message arrives within a minute.
func (w *world) receiveNothing(r receives) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
	defer cancel()
	var got []*azservicebus.ReceivedMessage
	var err error
	for len(got) == 0 && err == nil {
		got, err = r.ReceiveMessages(ctx, 1, nil)
	}
	if len(got) != 0 {
		w.t.Fatalf("received %s (delivery %d), want nothing", got[0].MessageID, got[0].DeliveryCount)
	}
	if !errors.Is(err, context.DeadlineExceeded) {
		w.t.Fatalf("receive: %v", err)
	}
}

// wantCode checks the code of an SDK error.
func (w *world) wantCode(err error, code azservicebus.Code) {
	w.t.Helper()
	sdk, ok := errors.AsType[*azservicebus.Error](err)
	if !ok || sdk.Code != code {
		w.t.Fatalf("error %v (%T), want code %s", err, err, code)
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// event waits for the first event with the given kind and key.
func (w *world) event(kind, key string) control.Event {
	w.t.Helper()
	e, err := w.hub.WaitEvent(w.ctx, 0, func(e control.Event) bool { return e.Kind == kind && e.Key == key })
	w.must(err)
	return e
}

// count returns the number of recorded events with the given kind and key.
func (w *world) count(kind, key string) int {
	n := 0
	for _, e := range w.hub.Events(0) {
		if e.Kind == kind && e.Key == key {
			n++
		}
	}
	return n
}
