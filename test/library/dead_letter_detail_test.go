package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/internal/tasks"
	"oneeffect/internal/ui/diagram"
	"oneeffect/oneeffecttest"
)

// operate runs test with a client of the system's API.
func operate(t *testing.T, options oneeffecttest.Options, test func(o *order)) {
	oneeffecttest.Run(t, options, func(t *testing.T, sys *oneeffecttest.System) {
		o := &order{T: t, sys: sys}
		var err error
		if o.api, err = client.New("http://localhost", client.Options{Transport: o}); err != nil {
			t.Fatal(err)
		}
		test(o)
	})
}

func (o *order) get() client.Execution {
	o.Helper()
	e, err := o.api.Get(o.Context(), o.id)
	if err != nil {
		o.Fatal(err)
	}
	return e
}

func (o *order) replay(r client.ReplayOptions) {
	o.Helper()
	r.Reason = "corrected"
	if _, err := o.api.Replay(o.Context(), o.id, r); err != nil {
		o.Fatal(err)
	}
	o.sys.Wait(o.id)
}

// wantReceivedKeys checks that the execution and its timeline show the idempotency keys that the downstream
// received for the given steps. A step's URL path is its name.
func (o *order) wantReceivedKeys(steps ...string) {
	o.Helper()
	var want []client.StepSent
	var received, drawn []string
	for _, step := range steps {
		var key string
		for _, c := range o.sys.Calls() {
			if c.URL.Path == "/"+step {
				key = c.Header.Get("Idempotency-Key")
			}
		}
		want = append(want, client.StepSent{Step: step, Sent: client.Sent{Key: key, KeyIn: "Idempotency-Key", Downstream: "POST https://api.example/" + step}})
	}
	if got := o.get().Sent; !slices.Equal(got, want) {
		o.Errorf("sent: %+v\nwant  %+v", got, want)
	}
	for _, c := range o.sys.Calls() {
		received = append(received, c.Header.Get("Idempotency-Key"))
	}
	var line tasks.Timeline
	if text, err := o.api.Timeline(o.Context(), o.id); err != nil || json.Unmarshal(text, &line) != nil {
		o.Fatalf("timeline: %s, %v", text, err)
	}
	for _, a := range diagram.Of(line).Arrows {
		if _, key, found := strings.Cut(a.Label, "Idempotency-Key: "); found {
			drawn = append(drawn, key)
		}
	}
	if !slices.Equal(drawn, received) {
		o.Errorf("the timeline shows %q, and the downstream received %q", drawn, received)
	}
}

// rejecting rejects the first request to each of the paths.
func rejecting(paths ...string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if i := slices.Index(paths, r.URL.Path); i >= 0 {
			paths = slices.Delete(paths, i, i+1)
			w.WriteHeader(http.StatusUnprocessableEntity)
		}
	})
}

const twoSteps = `
- type: order
  steps:
    - {name: pay, request: {url: "https://api.example/pay?secret=1"}, idempotency: {honoured: true, form: %[1]s}%[2]s}
    - {name: ship, request: {url: "https://api.example/ship"}, idempotency: {honoured: true, form: %[1]s}}
`

func yamlOptions(yaml string, downstream http.Handler) oneeffecttest.Options {
	return oneeffecttest.Options{Config: oneeffect.Config{HandlersYAML: []byte(yaml)}, Downstream: downstream}
}

// After a repair, and after a replay with a new key, the execution shows the idempotency keys that the downstream
// received, and not the replaced ones (claim/C25).
func TestSent_FollowsRepairAndNewKey(t *testing.T) {
	for _, form := range []string{"bare", "quoted", "uuid"} {
		for kind, when := range map[string]string{"list": "", "workflow": ", when: .payload > 0"} {
			t.Run(form+" "+kind, func(t *testing.T) {
				operate(t, yamlOptions(fmt.Sprintf(twoSteps, form, when), rejecting("/pay", "/ship")), func(o *order) {
					o.id = o.sys.Submit("order", 1)
					o.sys.Wait(o.id)
					o.wantReceivedKeys("pay")
					o.replay(client.ReplayOptions{Payload: json.RawMessage("2")})
					o.wantReceivedKeys("pay", "ship")
					o.replay(client.ReplayOptions{NewKey: true}) // the finished step "pay" keeps the key that the repair gave it
					o.wantEnd(client.Completed, "applied", "")
					o.wantReceivedKeys("pay", "ship")
				})
			})
		}
	}
}

func TestSent_ListsCompensations(t *testing.T) {
	const undo = `, compensate: {name: refund, request: {url: "https://api.example/refund"}, idempotency: {honoured: true, form: uuid}}`
	operate(t, yamlOptions(fmt.Sprintf(twoSteps, "bare", undo), rejecting("/ship")), func(o *order) {
		o.id = o.sys.Submit("order", 1)
		o.sys.Wait(o.id)
		o.wantReceivedKeys("pay", "ship", "refund")
	})
}

func TestSent_NamesWhatCarriedTheKey(t *testing.T) {
	for declaration, want := range map[string]client.Sent{
		`}, idempotency: {honoured: true, header: X-Request-Id}`:       {Key: "ID", KeyIn: "X-Request-Id"},
		`}, idempotency: {honoured: true, bodyField: /meta/key}`:       {Key: "ID", KeyIn: "body field /meta/key"},
		`}, idempotency: {honoured: true, scheme: natural}`:            {},
		`}, idempotency: {honoured: false}`:                            {},
		`, json: "{reference: .key}"}, idempotency: {honoured: false}`: {Key: "ID"},
	} {
		operate(t, yamlOptions(`- {type: order, request: {url: "https://api.example/{{.payload.name}}"`+declaration+`}`, rejecting()), func(o *order) {
			o.id = o.sys.Submit("order", map[string]string{"name": "Ada"})
			o.sys.Wait(o.id)
			want.Key, want.Downstream = strings.ReplaceAll(want.Key, "ID", o.id), "POST https://api.example/{}"
			if got := o.get().Sent; !slices.Equal(got, []client.StepSent{{Sent: want}}) {
				t.Errorf("%s: got %+v, want %+v", declaration, got, want)
			}
		})
	}
}

// A claim's history lists only a limited number of calls for each attempt, and this workflow makes more. The execution
// must still show the key that every step sent.
func TestSent_OfAGoWorkflow(t *testing.T) {
	type task = oneeffect.Task[int]
	given := map[string]string{}
	register := func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, "order", func(wf *oneeffect.Workflow[int]) (string, error) {
			_, err := oneeffect.RunStep(wf, "own key", idempotent, func(ctx context.Context, t task) (struct{}, error) {
				r, _ := http.NewRequestWithContext(ctx, http.MethodPost, "https://api.example/hooks/secret", nil)
				r.Header.Set("Idempotency-Key", "shop-"+t.ID)
				response, err := t.HTTPClient.Do(r)
				if err != nil {
					return struct{}{}, err
				}
				return struct{}{}, response.Body.Close()
			})
			err = errors.Join(err, wf.Send("mail", "mails", &azservicebus.Message{Body: []byte("{}")}))
			for i := range 10 {
				name := fmt.Sprint("item: ", i)
				_, stepErr := oneeffect.RunStep(wf, name, idempotent, func(_ context.Context, t task) (int, error) {
					given[name] = t.IdempotencyKey
					return i, nil
				})
				err = errors.Join(err, stepErr)
			}
			return "", err
		})
	}
	operate(t, oneeffecttest.Options{Register: register, Downstream: rejecting()}, func(o *order) {
		o.id = o.sys.Submit("order", 1)
		o.sys.Wait(o.id)
		want := []client.StepSent{
			{Step: "own key", Sent: client.Sent{Key: "shop-" + o.id, KeyIn: "Idempotency-Key", Downstream: "api.example"}},
			{Step: "mail", Sent: client.Sent{Key: o.sys.Sent("mails")[0].MessageID, KeyIn: "MessageID", Downstream: "mails"}},
		}
		for i := range 10 {
			name := fmt.Sprint("item: ", i)
			want = append(want, client.StepSent{Step: name, Sent: client.Sent{Key: given[name]}})
		}
		if got := o.get().Sent; !slices.Equal(got, want) {
			t.Errorf("sent: %+v\nwant  %+v", got, want)
		}
	})
}

type reservation struct{ ID string }

func (o *order) wantExpected(step, signal, example string) {
	o.Helper()
	if e := o.get().Expected; e == nil || e.Step != step || e.Signal != signal || string(e.Example) != example {
		o.Errorf("expected: %+v, want step %q, signal %q and %s", e, step, signal, example)
	}
}

// Invariant claim/C26: unless it is forced, a resolve rejects an object that sets none of the step's expected fields.
func TestExpected_OfAGoWorkflow(t *testing.T) {
	register := func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, "order", func(wf *oneeffect.Workflow[int]) (string, error) {
			made, err := oneeffect.RunStep(wf, "reserve", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[int]) (reservation, error) {
				return reservation{}, errors.New("no response")
			})
			if err != nil {
				return "", err
			}
			decision, err := oneeffect.WaitForSignal[struct {
				Approved bool `json:"approved"`
			}](wf, "approval", time.Hour)
			return fmt.Sprintf("%q %t", made.ID, decision.Approved), err
		})
	}
	guessed := resolution{ResultRef: "r1", Value: json.RawMessage(`{"reservationId":"r1"}`)}
	for _, test := range []struct {
		resolve         resolution
		force           bool
		signal, warning string
		result          string
	}{
		{resolution{ResultRef: "r1", Value: json.RawMessage(`{"id":"r1"}`)}, false, `{"approved":true}`, "", `"r1" true`},
		{guessed, true, `{"approve":true}`, `write it like {"approved":<true|false>}`, `"" false`},
	} {
		operate(t, oneeffecttest.Options{Register: register}, func(o *order) {
			o.id = o.sys.Submit("order", 1)
			o.sys.Wait(o.id)
			o.wantExpected("reserve", "", `{"ID":""}`)
			o.wantRejected(guessed, `{"ID":<string>} & force`)
			o.resolve(resolution{ResultRef: "r1", Value: json.RawMessage(`{"ID":7}`)}, client.Running)
			o.sys.Wait(o.id) // the value does not decode, so the task fails again and a second resolve may correct it
			o.wantExpected("reserve", "", `{"ID":""}`)
			o.wantRejected(resolution{Step: "reserve", ResultRef: "r1", Value: guessed.Value}, "none of the expected fields")
			if test.resolve.Step = "reserve"; test.force {
				o.forceResolve(test.resolve)
			} else {
				o.resolve(test.resolve, client.Running)
			}
			o.sys.WaitAt(o.id, "approval")
			o.wantExpected("", "approval", `{"approved":false}`)
			receipt, err := o.api.Signal(o.Context(), o.id, client.Signal{Name: "approval", Value: json.RawMessage(test.signal)})
			if err != nil || !strings.HasSuffix(receipt.Warning, test.warning) || test.warning == "" && receipt.Warning != "" {
				t.Errorf("signal %s: warning %q, %v; want %q", test.signal, receipt.Warning, err, test.warning)
			}
			if e := o.wantEnd(client.Completed, "applied", ""); e.Result.Ref != test.result || e.Expected != nil {
				t.Errorf("result %s and expected %+v, want %s and none", e.Result.Ref, e.Expected, test.result)
			}
		})
	}
}

// Invariant claim/C26: when an operator resolves a step with a JSON object as its result, the object must set at
// least one of the result's expected fields, unless the resolve is forced.
func TestExpected_OfGoSteps(t *testing.T) {
	register := func(w *oneeffect.Worker) {
		steps := oneeffect.HandleSteps[int](w, "order")
		for _, name := range []string{"reserve", "ship"} {
			oneeffect.AddStep(steps, name, oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[int]) (reservation, error) {
				return reservation{}, errors.New("no response")
			})
		}
	}
	operate(t, oneeffecttest.Options{Register: register}, func(o *order) {
		o.id = o.sys.Submit("order", 1)
		o.sys.Wait(o.id)
		o.wantExpected("reserve", "", `{"ID":""}`)
		o.wantRejected(resolution{ResultRef: "r1", Value: json.RawMessage(`{"ref":"r1"}`)}, "none of the expected fields")
		o.resolve(resolution{ResultRef: "r1", Value: json.RawMessage(`{"ID":"r1"}`)}, client.Running, "ship")
		if e := o.wantEnd(client.Failed, "unknown", "ship"); e.Expected != nil {
			t.Errorf("no step reads the last result, but it expects %s", e.Expected.Example)
		}
		o.resolve(resolution{ResultRef: "s1", Value: json.RawMessage(`{"ref":"s1"}`)}, client.Completed)
	})
}

func TestExpected_HasWhatLaterYAMLStepsRead(t *testing.T) {
	const yaml = `
- type: order
  steps:
    - name: charge
      request: {url: "https://api.example/charge"}
      idempotency: {honoured: false}
      compensate: {request: {url: "https://api.example/refund/{{.steps.charge.value.payment.id}}"}, idempotency: {honoured: true}}
    - name: ship
      when: .steps.charge.value.paid
      request: {url: "https://api.example/ship", json: "{all: .steps.charge.value, skus: [.steps.charge.value.items[].sku], to: .payload.to}"}
      idempotency: {honoured: true}
`
	operate(t, yamlOptions(yaml, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) })), func(o *order) {
		o.id = o.sys.Submit("order", map[string]string{"to": "Ada"})
		o.sys.Wait(o.id)
		o.wantExpected("charge", "", `{"payment":{"id":null},"items":[{"sku":null}],"paid":null}`)
		o.wantRejected(resolution{ResultRef: "c1", Value: json.RawMessage(`{"Paid":true}`)}, "none of the expected fields")
	})
}
