package library_test

import (
	"net/http"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

func TestAttempts_DefaultOutlastsTwentyMinutesOfErrors(t *testing.T) {
	for name, o := range map[string]oneeffecttest.Options{
		"idempotent": {Register: func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", idempotent, postNumber) }},
		"read-only": {Register: func(w *oneeffect.Worker) {
			oneeffect.HandleWorkflow(w, "t", func(wf *oneeffect.Workflow[int]) (struct{}, error) {
				return oneeffect.RunStep(wf, "price", oneeffect.ReadOnly(), postNumber)
			})
		}},
		"YAML": {Config: oneeffect.Config{HandlersYAML: []byte(`[{type: t, request: {url: "https://api.example"}, idempotency: {honoured: true}}]`)}},
	} {
		t.Run(name, func(t *testing.T) {
			var recovers time.Time
			o.Downstream = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if time.Now().Before(recovers) {
					w.WriteHeader(http.StatusInternalServerError)
				}
			})
			oneeffecttest.Run(t, o, func(t *testing.T, sys *oneeffecttest.System) {
				recovers = time.Now().Add(20 * time.Minute)
				if r := sys.Wait(sys.Submit("t", 1)); r.Effect != "applied" || len(sys.Calls()) <= 8 {
					t.Errorf("%+v after %d calls", r, len(sys.Calls()))
				}
			})
		})
	}
}
