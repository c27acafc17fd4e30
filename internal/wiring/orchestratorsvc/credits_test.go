package orchestratorsvc_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/client"
	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// onNamespace runs a test on a Standard-tier Service Bus namespace, with the given number of throttling credits
// per second and of dead letters.
func onNamespace(t *testing.T, credits, deadLetters int, test func(*testing.T, *fixture.Fixture)) {
	t.Helper()
	o := fixture.Options{ServiceBus: fixture.Deployed(t), Standard: true}
	o.ServiceBus.Credits = credits
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		f.FillDeadLetters("tasks", deadLetters)
		test(t, f)
	})
}

// startAPI starts an orchestrator that is configured with the namespace's Service Bus throttling credits,
// and waits for its startup checks.
func startAPI(f *fixture.Fixture, credits int, change ...func(*orchestratorsvc.Config)) *client.Client {
	s, _ := services.StartOrchestrator(f, "orchestrator", func(c *orchestratorsvc.Config, _ *process.Deps) {
		c.Credits = credits
		for _, apply := range change {
			apply(c)
		}
	})
	transport := inprocess.Transport(s.Handler())
	f.OnClose(transport.Close)
	api, err := client.New("http://localhost", client.Options{Transport: transport})
	f.Must(err)
	time.Sleep(5 * time.Second)
	return api
}

func countEvents(f *fixture.Fixture, match func(control.Event) bool) (n int) {
	for _, e := range f.Hub.Events(0) {
		if match(e) {
			n++
		}
	}
	return n
}

func removed(e control.Event) bool { return e.Kind == "settled" && e.Disposition == "completed" }

func discardAll(t *testing.T, api *client.Client) (done int) {
	t.Helper()
	for next := (&client.BulkRequest{Reason: "test"}); next != nil; {
		response, err := api.DiscardDeadLetters(t.Context(), *next)
		if err != nil {
			t.Fatal(err)
		}
		done, next = done+response.Done, response.Next
	}
	return done
}

func TestCredits_TenReconcilersUseAQuarter(t *testing.T) {
	const replicas, deadLetters = 10, 300
	onNamespace(t, 1000, deadLetters, func(t *testing.T, f *fixture.Fixture) {
		before, peak := f.ServiceBus.CreditsSpent(), f.WatchCredits()
		for i := range replicas {
			services.StartOrchestrator(f, fmt.Sprint("orchestrator-", i), func(*orchestratorsvc.Config, *process.Deps) {})
		}
		time.Sleep(20 * time.Second)
		const startup = 3 * replicas // credits for the peeks with which replicas check their links and dead-letter queue at startup
		if spent := f.ServiceBus.CreditsSpent() - before; spent < replicas*deadLetters || peak() > 250+startup {
			t.Errorf("the sweeps spent %d credits, up to %d a second; want at least %d, up to 250 a second", spent, peak(), replicas*deadLetters)
		}
	})
}

func TestCredits_BulkDiscardUsesAQuarter(t *testing.T) {
	onNamespace(t, 1000, 1200, func(t *testing.T, f *fixture.Fixture) {
		api := startAPI(f, 1000)
		peak := f.WatchCredits()
		done := discardAll(t, api)
		time.Sleep(2 * time.Second)
		if gone := countEvents(f, removed); done != 1200 || gone != 1200 || peak() > 250+25 {
			t.Errorf("%d discarded and %d removed, with up to %d credits a second; want 1200 with up to 250, and 25 of the reconciler", done, gone, peak())
		}
	})
}

// submitTasks submits n tasks, and waits until the namespace's throttling credits have been refilled.
func submitTasks(f *fixture.Fixture, api *client.Client, n int) {
	for range n {
		_, err := api.Submit(f.Context(), client.Submission{Type: "letter.print", Payload: []byte("{}")})
		f.Must(err)
	}
	time.Sleep(2 * time.Second)
}

func sentTo(entity string) func(control.Event) bool {
	return func(e control.Event) bool { return e.Kind == "enqueued" && e.Entity == entity }
}

func TestCredits_BulkCancelUsesAQuarter(t *testing.T) {
	const credits, tasks = 200, 60
	o := fixture.Options{ServiceBus: fixture.Deployed(t), Standard: true}
	o.ServiceBus.Credits = credits
	o.ServiceBus.Namespace.Topics = append(o.ServiceBus.Namespace.Topics, broker.TopicConfig{
		Name: "finished", Subscriptions: []broker.SubscriptionConfig{{Name: "a"}, {Name: "b"}, {Name: "c"}},
	})
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		api := startAPI(f, credits, func(c *orchestratorsvc.Config) { c.NotifyTopic = "finished" })
		submitTasks(f, api, tasks)
		peak := f.WatchCredits()
		page, err := api.CancelAll(t.Context(), client.Cancellation{Type: "letter.print", Reason: "test"})
		f.Must(err)
		time.Sleep(2 * time.Second)
		if sent := countEvents(f, sentTo("finished/subscriptions/a")); len(page.Results) != tasks || sent != tasks || peak() > credits/4 {
			t.Errorf("%d results and %d notifications, with up to %d credits a second; want %d with up to %d", len(page.Results), sent, peak(), tasks, credits/4)
		}
	})
}

func TestCredits_BulkReplayUsesAQuarter(t *testing.T) {
	const credits, tasks = 200, 100
	onNamespace(t, credits, 0, func(t *testing.T, f *fixture.Fixture) {
		api := startAPI(f, credits, func(c *orchestratorsvc.Config) { c.ReplaySettle = time.Second })
		submitTasks(f, api, tasks)
		receiver, err := f.ServiceBusSDK("worker").NewReceiverForQueue("tasks", nil)
		f.Must(err)
		for range tasks {
			received, err := receiver.ReceiveMessages(t.Context(), 1, nil)
			f.Must(err)
			f.Must(receiver.DeadLetterMessage(t.Context(), received[0], &azservicebus.DeadLetterOptions{Reason: new("MaxDeliveryCountExceeded")}))
		}
		time.Sleep(6 * time.Minute) // the reconciler fails the executions
		peak := f.WatchCredits()
		response, err := api.ReplayDeadLetters(t.Context(), client.BulkRequest{Reason: "test"})
		f.Must(err)
		time.Sleep(2 * time.Second)
		if sent := countEvents(f, sentTo("tasks")) - tasks; response.Done != tasks || sent != tasks || peak() > credits/4 {
			t.Errorf("%d replayed and %d sent, with up to %d credits a second; want %d with up to %d", response.Done, sent, peak(), tasks, credits/4)
		}
	})
}

func TestCredits_ResendsUseAFortieth(t *testing.T) {
	const credits, tasks = 400, 40
	onNamespace(t, credits, 0, func(t *testing.T, f *fixture.Fixture) {
		submitTasks(f, startAPI(f, credits), tasks)
		peak := f.WatchCredits()
		time.Sleep(21 * time.Minute) // longer than -reconcile-age plus one period of the reconciler
		if sent := countEvents(f, sentTo("tasks")) - tasks; sent != tasks || peak() > credits/40 {
			t.Errorf("%d resent, with up to %d credits a second; want %d with up to %d", sent, peak(), tasks, credits/40)
		}
	})
}

func TestCredits_ThrottledDiscardFinishes(t *testing.T) {
	onNamespace(t, 100, 60, func(t *testing.T, f *fixture.Fixture) {
		api := startAPI(f, 100)
		f.OfferCredits("tasks", 200)
		response, err := api.DiscardDeadLetters(t.Context(), client.BulkRequest{Reason: "test"})
		f.Must(err)
		// The SDK's random retry delays decide whether the removal finishes within the request's two minutes.
		// So each dead letter must be either gone, or reported as being removed in the background.
		for _, r := range response.Results {
			gone := countEvents(f, func(e control.Event) bool { return removed(e) && e.Key == fmt.Sprint("dead-", r.Sequence) })
			if gone != 1 && !strings.Contains(r.Detail, "background") {
				t.Errorf("%+v is still in the queue", r)
			}
		}
		for start := time.Now(); countEvents(f, removed) < 60 && time.Since(start) < 10*time.Minute; {
			time.Sleep(10 * time.Second)
		}
		throttled := countEvents(f, func(e control.Event) bool { return e.Kind == "throttled" && e.Client == "orchestrator" })
		if gone := countEvents(f, removed); response.Done != 60 || gone != 60 || throttled == 0 {
			t.Errorf("%d discarded and %d removed, with %d requests throttled; want 60, and some throttled", response.Done, gone, throttled)
		}
	})
}

// Operators' commands may spend 20 of this namespace's 100 throttling credits a second, so reading all 1,500 dead
// letters outlasts a request's deadline. A search must return a continuation, and a removal must finish in the
// background.
func TestCredits_RequestsMeetTheirDeadlinesOnALongQueue(t *testing.T) {
	onNamespace(t, 100, 1500, func(t *testing.T, f *fixture.Fixture) {
		api := startAPI(f, 100)
		start := time.Now()
		search, err := api.DiscardDeadLetters(t.Context(), client.BulkRequest{Filter: client.Filter{Type: "none"}, DryRun: true, From: 1})
		if err != nil || search.Next == nil || time.Since(start) >= 30*time.Second {
			t.Errorf("a search returned %+v, %v after %v; want a continuation within 30 s", search, err, time.Since(start))
		}
		response, err := api.DiscardDeadLetters(t.Context(), client.BulkRequest{Reason: "test", From: 1500})
		if err != nil || response.Done != 1 || !strings.Contains(response.Results[0].Detail, "background") {
			t.Fatalf("%+v, %v; want the removal to continue in the background", response, err)
		}
		time.Sleep(30 * time.Minute)
		if gone := countEvents(f, func(e control.Event) bool { return removed(e) && e.Key == "dead-1500" }); gone != 1 || countEvents(f, removed) != 1 {
			t.Errorf("%d dead letters were removed, want the last one", countEvents(f, removed))
		}
	})
}

// A bulk command has a longer timeout than a list request, so it survives half a minute of Service Bus throttling.
func TestCredits_DiscardOutlastsHalfAMinuteOfThrottling(t *testing.T) {
	onNamespace(t, 1000, 60, func(t *testing.T, f *fixture.Fixture) {
		api := startAPI(f, 1000)
		rule := f.Arm(control.Rule{
			Match: control.Match{Service: "servicebus", Client: "orchestrator", Operation: "peek"},
			Do:    "answer", Status: 503, Condition: "com.microsoft:server-busy",
		})
		time.AfterFunc(30*time.Second, func() { f.Disarm(rule) })
		start := time.Now()
		if done := discardAll(t, api); done != 60 || time.Since(start) < 30*time.Second {
			t.Errorf("%d discarded after %v; want 60, after the throttling", done, time.Since(start))
		}
	})
}
