package library_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

// After a 2xx that proves nothing, only an idempotent call that got a page is repeated (worker/W18, httpcall/H10,
// yamlhandler/D10).
func TestUnprovenResponse_CompletesNoCall(t *testing.T) {
	const url = "https://api.example/things"
	const retried, failed = "COMPLETED  applied after 2", "FAILED OutcomeUnknown unknown after 1"
	checked := func(_ context.Context, t oneeffect.Task[int]) (none struct{}, _ error) {
		resp, err := t.HTTPClient.Post(url, "", nil)
		if err := oneeffect.CheckResponse(resp, err); err != nil {
			return none, err
		}
		return none, resp.Body.Close()
	}
	hidden := func(ctx context.Context, t oneeffect.Task[int]) (none struct{}, err error) {
		if _, err = checked(ctx, t); err != nil {
			err = errors.New("the SDK cannot decode the response")
		}
		return none, err
	}
	inGo := func(declared oneeffect.Idempotency, fn func(context.Context, oneeffect.Task[int]) (struct{}, error)) oneeffecttest.Options {
		return oneeffecttest.Options{Register: func(w *oneeffect.Worker) { oneeffect.Handle(w, "t", declared, fn) }}
	}
	inYAML := func(fields string) oneeffecttest.Options {
		return oneeffecttest.Options{Config: oneeffect.Config{HandlersYAML: fmt.Appendf(nil, `[{type: t, request: {url: %q}, %s}]`, url, fields)}}
	}
	page := func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, "<!DOCTYPE html><p>Back soon")
	}
	accepted := func(w http.ResponseWriter) {
		w.Header().Set("Operation-Location", url+"/operations/1")
		w.WriteHeader(http.StatusAccepted)
	}
	const keyed, repeats = "idempotency: {honoured: true}", "idempotency: {honoured: false, atLeastOnce: true}"
	for name, c := range map[string]struct {
		options oneeffecttest.Options
		first   func(http.ResponseWriter)
		want    string
	}{
		"Go, idempotent":          {inGo(idempotent, checked), page, retried},
		"Go, at most once":        {inGo(oneeffect.AtMostOnce(), checked), page, failed},
		"Go, at least once":       {inGo(oneeffect.AtLeastOnce(), checked), page, failed},
		"Go, PostJSON":            {inGo(oneeffect.AtLeastOnce(), postNumber), page, failed},
		"Go, the error of an SDK": {inGo(oneeffect.AtLeastOnce(), hidden), page, failed},
		"YAML, idempotent":        {inYAML(keyed), page, retried},
		"YAML, at least once":     {inYAML(repeats), page, failed},
		"YAML, success fails":     {inYAML(repeats + ", response: {success: .body.id != null}"), page, failed},
		"YAML, idempotent 202":    {inYAML(keyed), accepted, failed},
		"YAML, at-least-once 202": {inYAML(repeats), accepted, failed},
		"YAML, success names 202": {inYAML(keyed + ", response: {success: .status == 202}"), accepted, "COMPLETED  applied after 1"},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int32
			c.options.Downstream = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if calls.Add(1) == 1 {
					c.first(w)
				}
			})
			oneeffecttest.Run(t, c.options, func(t *testing.T, sys *oneeffecttest.System) {
				r := sys.Wait(sys.Submit("t", 1))
				if got := fmt.Sprintf("%s %s %s after %d", r.Status, r.Reason, r.Effect, calls.Load()); got != c.want {
					t.Errorf("%s, want %s: %s", got, c.want, r.Error)
				}
			})
		})
	}
}
