package library_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/oneeffecttest"
)

// yamlOrder is a handler whose steps "charge" and "mail" lose their responses in these tests. Only "mail" reads
// the result of "charge".
const yamlOrder = `
- type: order
  steps:
    - {name: charge, request: {url: "https://api.example/charge"}, idempotency: {honoured: false}%s}
    - {name: pack, request: {url: "https://api.example/pack"}, idempotency: {honoured: true}}
    - {name: mail, request: {url: "https://api.example/mail", json: ".steps.charge.value.id"}, idempotency: {honoured: false}%s}
`

// Resolving a step and correcting its value work alike in a plain YAML list of steps, and in a list that uses "when" or
// "compensate" (claim/C15).
func TestResolve_DoesNotDependOnHowAListIsDeclared(t *testing.T) {
	for name, yaml := range map[string]string{
		"plain":      fmt.Sprintf(yamlOrder, "", ""),
		"when":       fmt.Sprintf(yamlOrder, "", ", when: .payload > 0"),
		"compensate": fmt.Sprintf(yamlOrder, `, compensate: {request: {url: "https://api.example/refund"}, idempotency: {honoured: true}}`, ""),
	} {
		t.Run(name, func(t *testing.T) {
			o := &order{}
			downstream := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				if o.record(r.URL.Path[1:] + " " + string(body)); r.URL.Path != "/pack" {
					w.WriteHeader(http.StatusInternalServerError)
				}
			})
			oneeffecttest.Run(t, oneeffecttest.Options{Config: oneeffect.Config{HandlersYAML: []byte(yaml)}, Downstream: downstream}, func(t *testing.T, sys *oneeffecttest.System) {
				o.start(t, sys)
				if e := o.wantEnd(client.Failed, "unknown", "charge"); !slices.Equal(e.RemainingSteps, []string{"pack", "mail"}) {
					t.Errorf("remaining steps: %q", e.RemainingSteps)
				}
				resolve := func(r resolution, want client.Status) {
					t.Helper()
					if e, err := o.sendResolve(r, false); err != nil || e.Status != want {
						t.Fatalf("resolve %+v: %s, %v; want %s", r, e.Status, err, want)
					}
				}
				for _, wrong := range []json.RawMessage{nil, json.RawMessage(`{"Id":"ch_1"}`)} {
					forced := resolution{Step: "charge", ResultRef: "ch_1", Value: wrong}
					if e, err := o.sendResolve(forced, true); err != nil || e.Status != client.Running {
						t.Fatalf("resolve with %s: %s, %v; want RUNNING", wrong, e.Status, err)
					}
					if e := o.wantEnd(client.Failed, "partial", "mail"); e.Replay.Correction.Step == "" {
						t.Errorf("advice: %s", e.Replay.Why)
					}
				}
				resolve(resolution{Step: "charge", ResultRef: "ch_1", Value: json.RawMessage(`{"id":"ch_1"}`)}, client.Running)
				o.wantEnd(client.Failed, "unknown", "mail")
				o.wantRejected(resolution{Step: "charge", ResultRef: "ch_1", Value: json.RawMessage(`{"id":"ch_2"}`)}, "without an effect")
				resolve(resolution{ResultRef: "letter"}, client.Completed)
				if e := o.wantEnd(client.Completed, "applied", ""); e.Result.Ref != "letter" {
					t.Errorf("result: %+v", e.Result)
				}
				o.wantCalls("charge 1", "pack 1", `mail "ch_1"`)
			})
		})
	}
}

// A resolved step's value cannot be corrected once a "when" condition has read it and later steps have run (claim/C15).
func TestResolve_ValueThatChoseTheStepsIsNotCorrectedLater(t *testing.T) {
	yaml := strings.Replace(fmt.Sprintf(yamlOrder, "", ""), "    - {name: pack,", `    - {name: gift, when: .steps.charge.value.vip, request: {url: "https://api.example/gift"}, idempotency: {honoured: true}}
    - {name: pack,`, 1)
	downstream := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/charge" {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	oneeffecttest.Run(t, oneeffecttest.Options{Config: oneeffect.Config{HandlersYAML: []byte(yaml)}, Downstream: downstream}, func(t *testing.T, sys *oneeffecttest.System) {
		o := &order{}
		o.start(t, sys)
		o.forceResolve(resolution{ResultRef: "ch_1", Value: json.RawMessage(`{"Id":"ch_1","Vip":true}`)}, "gift", "pack", "mail")
		if e := o.wantEnd(client.Failed, "partial", "mail"); e.Replay.Correction.Step != "" {
			t.Errorf("advice: %s", e.Replay.Why)
		}
		o.wantRejected(resolution{Step: "charge", ResultRef: "ch_1", Value: json.RawMessage(`{"id":"ch_1","vip":true}`)}, "has continued")
	})
}
