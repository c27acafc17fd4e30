package library_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

func TestWorkflow_LogsTheEffectOfEachDelivery(t *testing.T) {
	charge := func(wf *flow) { _, _ = oneeffect.RunStep(wf, "charge", idempotent, post("charge")) }
	for name, test := range map[string]struct {
		after func(*flow) error // what the workflow does after the charge
		want  string            // the expected log attributes of each delivery
	}{
		"sleeps": {func(wf *flow) error { wf.Sleep("pause", time.Hour); return nil }, "effect=applied step=charge;"},
		"ignores a rejection": {func(wf *flow) error {
			_, _ = oneeffect.RunStep(wf, "mail", idempotent, post("rejected"))
			return nil
		}, `effect="not applied" step=mail`},
		"reads": {func(wf *flow) error {
			_, err := oneeffect.RunStep(wf, "quote", oneeffect.ReadOnly(), post("quote"))
			return err
		}, "effect=applied step=charge"},
		"sleeps and fails": {func(wf *flow) error { wf.Sleep("pause", time.Hour); return errors.New("no") }, "effect=applied step=charge;"},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			o := oneeffecttest.Options{
				Config: oneeffect.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))},
				Register: func(w *oneeffect.Worker) {
					oneeffect.HandleWorkflow(w, "t", func(wf *flow) (string, error) { charge(wf); return "done", test.after(wf) })
				},
				Downstream: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/rejected" {
						w.WriteHeader(http.StatusBadRequest)
					}
					fmt.Fprint(w, `"ok"`)
				}),
			}
			oneeffecttest.Run(t, o, func(_ *testing.T, sys *oneeffecttest.System) { sys.Wait(sys.Submit("t", "order")) })
			var effects []string
			for line := range strings.Lines(log.String()) {
				if strings.Contains(line, "msg=handled") {
					effects = append(effects, regexp.MustCompile(`effect=("[^"]+"|\S+)( step=\S+)?`).FindString(line))
				}
			}
			if got := strings.Join(effects, ";"); got != test.want {
				t.Errorf("got %q, want %q", got, test.want)
			}
		})
	}
}
