package main

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/oneeffecttest"
)

func registerForTest(w *oneeffect.Worker) { register(w, "sk_test_fake") }

func TestCharge_AgainstTheSDK(t *testing.T) {
	type fault func(stripe http.Handler, w http.ResponseWriter, r *http.Request)
	loseResponse := func(stripe http.Handler, _ http.ResponseWriter, r *http.Request) {
		stripe.ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	}
	truncate := func(stripe http.Handler, w http.ResponseWriter, r *http.Request) {
		whole := httptest.NewRecorder()
		stripe.ServeHTTP(whole, r)
		fmt.Fprint(w, strings.TrimSuffix(whole.Body.String(), "}"))
	}
	throttle := func(_ http.Handler, w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error":{"type":"invalid_request_error","code":"rate_limit"}}`, http.StatusTooManyRequests)
	}
	const paid = `applied {"id":"pi_1","status":"succeeded"}`
	for name, test := range map[string]struct {
		card                        string
		fault                       fault
		faults                      int32
		want                        string
		requests, attempts, charges int
	}{
		"success":                        {"pm_ok", nil, 0, paid, 1, 1, 1},
		"the SDK retries":                {"pm_ok", loseResponse, 2, paid, 3, 1, 1},
		"then the worker retries":        {"pm_ok", loseResponse, 3, paid, 4, 2, 1},
		"rate limit":                     {"pm_ok", throttle, 1, paid, 2, 2, 1},
		"undecodable success":            {"pm_ok", truncate, 1, paid, 2, 2, 1},
		"decline":                        {"pm_declined", nil, 0, "none DownstreamRejected", 1, 1, 0},
		"a stored 500 is not retried on": {"pm_server_error", nil, 0, "unknown DownstreamRejected", 2, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			stripe := &fakeStripe{stored: map[string]response{}}
			var requests atomic.Int32
			var log strings.Builder
			options := oneeffecttest.Options{
				Register: registerForTest, Config: oneeffect.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))},
				Downstream: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if requests.Add(1) <= test.faults {
						test.fault(stripe, w, r)
					} else {
						stripe.ServeHTTP(w, r)
					}
				}),
			}
			var stored string
			oneeffecttest.Run(t, options, func(t *testing.T, sys *oneeffecttest.System) {
				id := sys.Submit("payment.charge", order{Customer: "cus_1", PaymentMethod: test.card, Amount: 1200, Currency: "eur"})
				result := sys.Wait(id)
				api, err := client.New("http://127.0.0.1", client.Options{Transport: oneeffecttest.HTTPClient(sys.API()).Transport})
				if err != nil {
					t.Fatal(err)
				}
				e, err := api.Get(t.Context(), id)
				if err != nil {
					t.Fatal(err)
				}
				got := fmt.Sprintf("%s %s%s", result.Effect, string(result.Value), result.Reason)
				if got != test.want || len(sys.Calls()) != test.requests || len(e.Attempts) != test.attempts || stripe.Charges() != test.charges {
					t.Errorf("%s after %d requests, %d attempts and %d charges; want %+v", got, len(sys.Calls()), len(e.Attempts), stripe.Charges(), test)
				}
				stored = fmt.Sprint(string(e.Response.Body), sys.DeadLetters())
			})
			if all := stored + log.String(); strings.Contains(all, clientSecret) {
				t.Errorf("the client secret is stored or logged:\n%s", all)
			}
		})
	}
}

func TestCharge_SurvivesCrashes(t *testing.T) {
	oneeffecttest.CrashTest(t, func(*testing.T) oneeffecttest.Scenario {
		stripe := &fakeStripe{stored: map[string]response{}}
		return oneeffecttest.Scenario{
			Register: registerForTest, Downstream: stripe, Effects: stripe.Charges,
			Type: "payment.charge", Payload: order{Customer: "cus_1", PaymentMethod: "pm_ok", Amount: 1200, Currency: "eur"},
		}
	})
}
