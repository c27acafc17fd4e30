package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/oneeffecttest"
	"oneeffect/outbox"
)

var (
	config     = consumeSubscriptions(oneeffect.Config{})
	subscribed = oneeffecttest.Message{Subject: "Subscribed", Body: `{"id":"1042","customer":"ada","cents":900,"month":1}`}
)

func newBank(t *testing.T) *oneeffecttest.FakeAPI {
	t.Setenv("CHARGES_URL", "https://bank.example/charges")
	t.Setenv("REFUNDS_URL", "https://bank.example/refunds")
	return &oneeffecttest.FakeAPI{KeyWindow: day}
}

func (s service) request(ctx context.Context, method, path, body string) (status int) {
	response := httptest.NewRecorder()
	s.routes().ServeHTTP(response, httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body)))
	return response.Code
}

func crashTest(t *testing.T, want map[string]int, signals ...oneeffecttest.Signal) {
	if testing.Short() {
		t.Skip("runs about 100 cases")
	}
	oneeffecttest.CrashTest(t, func(t *testing.T) oneeffecttest.Scenario {
		bank := newBank(t)
		return oneeffecttest.Scenario{
			Register: register, Config: config, Messages: []oneeffecttest.Message{subscribed}, Signals: signals,
			Downstream: bank, EffectsByEndpoint: bank.EffectsByEndpoint, WantEffectsByEndpoint: want,
		}
	})
}

func TestCrashes_Renewed(t *testing.T) {
	crashTest(t, map[string]int{"/charges": 2}, oneeffecttest.Signal{Name: "approve"}, oneeffecttest.Signal{Name: "cancel", After: 45 * day})
}

func TestCrashes_Refunded(t *testing.T) {
	crashTest(t, map[string]int{"/charges": 1, "/refunds": 1}, oneeffecttest.Signal{Name: "cancel"})
}

func TestCrashes_Producer(t *testing.T) {
	oneeffecttest.CrashTestProducer(t, func(t *testing.T) oneeffecttest.ProducerScenario {
		bank := newBank(t)
		return oneeffecttest.ProducerScenario{
			Start: start, Containers: map[string]string{"subscriptions": "/customer"},
			Register: register, Config: config, Downstream: bank, Effects: bank.Effects,
		}
	})
}

func start(database *azcosmos.DatabaseClient, bus *azservicebus.Client) (oneeffecttest.Producer, error) {
	container, err := database.NewContainer("subscriptions")
	s := service{box: outbox.New(container, bus, outbox.Options{PartitionKeyPath: "/customer"})}
	return oneeffecttest.Producer{Run: s.box.Run, Request: func(ctx context.Context) error {
		if status := s.request(ctx, http.MethodPut, "/customers/ada/subscriptions/1042", ""); status != http.StatusAccepted {
			return fmt.Errorf("status %d", status)
		}
		return nil
	}}, err
}

func TestWebhook_ApprovesAndCancels(t *testing.T) {
	bank := newBank(t)
	oneeffecttest.Run(t, oneeffecttest.Options{Register: register, Config: config, Downstream: bank}, func(t *testing.T, sys *oneeffecttest.System) {
		s := service{worker: sys.Worker()}
		deliver := func(id, eventType string, want int) {
			t.Helper()
			event := fmt.Sprintf(`{"id":%q,"type":%q,"subscription":"1042"}`, id, eventType)
			if status := s.request(t.Context(), http.MethodPost, "/webhook", event); status != want {
				t.Fatalf("%s: status %d, want %d", event, status, want)
			}
		}
		deliver("e1", "approve", http.StatusAccepted) // arrives before the message that starts the workflow
		sys.Send(subscribed)
		sys.Advance(75 * day)
		deliver("e2", "cancel", http.StatusAccepted)
		if r := sys.Wait("1042"); r.Ref != "cancelled" || r.Round != 3 || bank.Effects() != 3 {
			t.Errorf("result = %+v after %d effects, want a cancellation after 3 charges", r, bank.Effects())
		}
		deliver("e1", "approve", http.StatusAccepted) // the same event is delivered again
		deliver("e3", "cancel", http.StatusUnprocessableEntity)
		deliver("e4", "upgrade", http.StatusBadRequest)
	})
}

func TestBill_RefundsWithoutAnApproval(t *testing.T) {
	oneeffecttest.Run(t, oneeffecttest.Options{Register: register, Config: config, Downstream: newBank(t)}, func(t *testing.T, sys *oneeffecttest.System) {
		sys.Send(subscribed)
		const want = "[charge=applied review=timed out refund=applied]"
		if r := sys.Wait("1042"); r.Ref != "refunded" || fmt.Sprint(r.Steps) != want || len(sys.DeadLetters()) > 0 {
			t.Errorf("result = %+v, want the steps %s and no dead letter", r, want)
		}
	})
}

func TestBill_EndsAfterADeclinedCharge(t *testing.T) {
	newBank(t)
	declines := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusPaymentRequired) })
	oneeffecttest.Run(t, oneeffecttest.Options{Register: register, Config: config, Downstream: declines}, func(t *testing.T, sys *oneeffecttest.System) {
		sys.Send(subscribed)
		if r := sys.Wait("1042"); r.Ref != "declined" || len(sys.DeadLetters()) > 0 {
			t.Errorf("result = %+v, want no dead letter", r)
		}
	})
}
