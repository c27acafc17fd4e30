package library_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/client"
	"oneeffect/oneeffecttest"
	"oneeffect/test/support/prose"
)

// order is a task with three steps: charge, ship and mail. The charge has no idempotency key, and its response is
// always lost.
type order struct {
	*testing.T
	sys *oneeffecttest.System
	api *client.Client
	id  string

	mu       sync.Mutex
	calls    []string
	shipDown bool
}

func (o *order) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	o.sys.API().ServeHTTP(w, r)
	return w.Result(), nil
}

func (o *order) record(call string) (shipDown bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.calls = append(o.calls, call)
	return o.shipDown
}

func (o *order) register(w *oneeffect.Worker) {
	type task = oneeffect.Task[int]
	steps := oneeffect.HandleSteps[int](w, "order", oneeffect.WithAttempts(1))
	charge := oneeffect.AddStep(steps, "charge", oneeffect.AtMostOnce(), func(context.Context, task) (string, error) {
		o.record("charge")
		return "", errors.New("no response")
	})
	oneeffect.AddStep(steps, "ship", oneeffect.Idempotent(20*time.Minute), func(_ context.Context, t task) (string, error) {
		paid, err := charge.Result(t)
		if err == nil && o.record("ship "+paid+" "+strings.TrimPrefix(t.IdempotencyKey, o.id)) {
			err = errors.New("no response")
		}
		return "parcel", err
	})
	oneeffect.AddStep(steps, "mail", idempotent, func(context.Context, task) (string, error) {
		o.record("mail")
		return "letter", nil
	})
}

func withLostCharge(t *testing.T, shipDown bool, test func(o *order)) {
	o := &order{shipDown: shipDown}
	oneeffecttest.Run(t, oneeffecttest.Options{Register: o.register}, func(t *testing.T, sys *oneeffecttest.System) {
		o.start(t, sys)
		test(o)
	})
}

// start submits the order, and waits until its charge has failed.
func (o *order) start(t *testing.T, sys *oneeffecttest.System) {
	o.T, o.sys = t, sys
	var err error
	if o.api, err = client.New("http://localhost", client.Options{Transport: o}); err != nil {
		t.Fatal(err)
	}
	o.id = sys.Submit("order", 1)
	o.wantEnd(client.Failed, "unknown", "charge")
}

// resolution is an operator's input to a resolve.
type resolution struct {
	ResultRef, Step string
	Value           json.RawMessage
	All             bool
}

func (o *order) sendResolve(r resolution, force bool) (client.Execution, error) {
	return o.api.Resolve(o.Context(), o.id, r.ResultRef, "checked", client.ResolveOptions{Value: r.Value, Step: r.Step, All: r.All, Force: force})
}

func (o *order) resolve(r resolution, status client.Status, remaining ...string) client.Execution {
	o.Helper()
	e, err := o.sendResolve(r, false)
	if err != nil || e.Status != status || !slices.Equal(e.RemainingSteps, remaining) {
		o.Fatalf("resolve: %s with %q remaining, %v; want %s with %q", e.Status, e.RemainingSteps, err, status, remaining)
	}
	return e
}

func (o *order) forceResolve(r resolution, remaining ...string) {
	o.Helper()
	if e, err := o.sendResolve(r, true); err != nil || e.Status != client.Running || !slices.Equal(e.RemainingSteps, remaining) {
		o.Fatalf("forced resolve: %s with %q remaining, %v; want RUNNING with %q", e.Status, e.RemainingSteps, err, remaining)
	}
}

func (o *order) wantRejected(r resolution, text string) {
	o.Helper()
	if _, err := o.sendResolve(r, false); err == nil || !prose.Names(err.Error(), text) {
		o.Errorf("resolve: %v, want an error with %q", err, text)
	}
}

func (o *order) wantEnd(status client.Status, effect, failedStep string) client.Execution {
	o.Helper()
	o.sys.Wait(o.id)
	e, err := o.api.Get(o.Context(), o.id)
	if err != nil || e.Status != status || e.Effect != effect || e.FailedStep != failedStep {
		o.Fatalf("got %s, effect %s, failed step %q, %v; want %s, %s, %q", e.Status, e.Effect, e.FailedStep, err, status, effect, failedStep)
	}
	return e
}

func (o *order) wantCalls(want ...string) {
	o.Helper()
	o.mu.Lock()
	defer o.mu.Unlock()
	if !slices.Equal(o.calls, want) {
		o.Errorf("calls = %q, want %q", o.calls, want)
	}
}

var chargeFound = resolution{ResultRef: "ch_1", Value: json.RawMessage(`"paid"`)}

const shipCall = "ship paid /ship"

// A resolve stores the failed step's result (claim/C15), and starts a second run for the remaining steps
// (execution/E7). Repeating the resolve causes no further call.
func TestResolve_RunsTheRemainingSteps(t *testing.T) {
	withLostCharge(t, false, func(o *order) {
		if e := o.wantEnd(client.Failed, "unknown", "charge"); !strings.Contains(e.Replay.Why, `step "charge"`) {
			o.Errorf("the advice does not name the step: %s", e.Replay.Why)
		}
		time.Sleep(21 * time.Minute) // longer than the key window
		o.resolve(chargeFound, client.Running, "ship", "mail")
		if e := o.wantEnd(client.Completed, "applied", ""); e.Result.Ref != "letter" || e.Steps["charge"].ResultRef != "ch_1" || e.Run != 2 {
			o.Errorf("got %+v", e)
		}
		o.resolve(chargeFound, client.Completed)
		o.wantCalls("charge", shipCall, "mail")
		time.Sleep(time.Minute)
		if letters := o.sys.DeadLetters(); len(letters) > 0 {
			o.Errorf("dead letters remain: %v", letters)
		}
	})
}

// Invariant claim/C15: a resolve stores the result of the failed step, and repeating it never resolves another step.
func TestResolve_RepeatNeverResolvesTheNextStep(t *testing.T) {
	withLostCharge(t, true, func(o *order) {
		o.resolve(chargeFound, client.Running, "ship", "mail")
		o.wantEnd(client.Failed, "unknown", "ship")
		named := chargeFound
		named.Step = "charge"
		for _, repeat := range []resolution{chargeFound, named} {
			if e := o.resolve(repeat, client.Failed, "mail"); e.Run != 2 || len(e.Warnings) != 1 {
				o.Errorf("run %d with warnings %q, want run 2 and one warning", e.Run, e.Warnings)
			}
		}
		o.wantRejected(resolution{ResultRef: "ch_1"}, "name the step")
		o.wantRejected(resolution{ResultRef: "ch_2", Step: "charge"}, "already resolved")
		o.wantRejected(resolution{ResultRef: "x", Step: "mail"}, `failed at step "ship"`)
		o.resolve(resolution{ResultRef: "ch_1", Step: "ship"}, client.Running, "mail")
		o.wantEnd(client.Completed, "applied", "")
		o.wantCalls("charge", shipCall, "mail")
	})
}

// Invariant claim/C15: a resolve completes the task if the operator states that all steps were applied.
func TestResolve_AllCompletesWithoutACall(t *testing.T) {
	withLostCharge(t, false, func(o *order) {
		o.wantRejected(resolution{ResultRef: "x", All: true, Step: "charge"}, "not both")
		o.wantRejected(resolution{ResultRef: "x", Value: json.RawMessage(`"` + strings.Repeat("x", 1<<20) + `"`)}, "1048576")
		for range 2 {
			o.resolve(resolution{ResultRef: "by hand", Value: json.RawMessage(`{"n":1}`), All: true}, client.Completed)
		}
		time.Sleep(time.Minute)
		if e := o.wantEnd(client.Completed, "applied", ""); string(e.Result.Value) != `{"n":1}` {
			o.Errorf("value = %s", e.Result.Value)
		}
		o.wantCalls("charge")
	})
}

// If a resolve omits a value that a later step needs, a second resolve that names the step can add it (claim/C15).
func TestResolve_MissingValueCanBeAdded(t *testing.T) {
	withLostCharge(t, false, func(o *order) {
		o.resolve(resolution{ResultRef: "ch_1"}, client.Running, "ship", "mail")
		if e := o.wantEnd(client.Failed, "partial", "ship"); !strings.Contains(e.Failure.Description, "with a value") {
			o.Errorf("the failure gives no fix: %s", e.Failure.Description)
		}
		o.wantRejected(chargeFound, "name the step")
		named := chargeFound
		named.Step = "charge"
		o.resolve(named, client.Running, "ship", "mail")
		o.wantEnd(client.Completed, "applied", "")
		o.wantCalls("charge", shipCall, "mail")
	})
}

// If a resolve gives a value of the wrong JSON type, a second resolve that names the step can correct it (claim/C15).
func TestResolve_MistypedValueOfAGoListIsCorrected(t *testing.T) {
	withLostCharge(t, false, func(o *order) {
		o.resolve(resolution{ResultRef: "ch_1", Value: json.RawMessage(`5`)}, client.Running, "ship", "mail")
		if e := o.wantEnd(client.Failed, "partial", "ship"); e.Failure.Reason != "InvalidPayload" || !prose.Names(e.Replay.Why, `step "charge" was resolved`) || e.Replay.Correction.Step != "charge" {
			o.Errorf("failure %+v, advice: %s", e.Failure, e.Replay.Why)
		}
		o.resolve(resolution{Step: "charge", ResultRef: "ch_1", Value: chargeFound.Value}, client.Running, "ship", "mail")
		o.wantEnd(client.Completed, "applied", "")
		o.wantCalls("charge", shipCall, "mail")
	})
}
