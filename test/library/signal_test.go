package library_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

type renewal struct {
	Month int    `json:"month"`
	Note  string `json:"note,omitzero"`
}

// renewals is a fixture that runs a workflow on the queue "in". A message's MessageId is its key, and its type is "t".
type renewals struct {
	relayWorld
	queue    string // the queue that new workers read
	workflow func(*oneeffect.Workflow[renewal]) (string, error)

	mu    sync.Mutex
	calls []string // for each charge: its month, then its idempotency key without the task id prefix
}

func withRenewals(t *testing.T, test func(*renewals)) {
	t.Helper()
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in"}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) {
		r := &renewals{relayWorld: relayWorld{Fixture: f, t: t, bus: f.ServiceBusSDK("test")}}
		r.workflow, r.queue = r.renew, "in"
		test(r)
	})
}

func (r *renewals) charge(wf *oneeffect.Workflow[renewal]) {
	_, err := oneeffect.RunStep(wf, "charge", oneeffect.Idempotent(time.Hour), func(_ context.Context, t oneeffect.Task[renewal]) (struct{}, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.calls = append(r.calls, fmt.Sprint(t.Payload.Month, strings.TrimPrefix(t.IdempotencyKey, t.ID)))
		return struct{}{}, nil
	})
	if err != nil {
		r.t.Error(err)
	}
}

func (r *renewals) renew(wf *oneeffect.Workflow[renewal]) (reason string, _ error) {
	r.charge(wf)
	name, _ := wf.WaitForAny("month", 10*time.Minute, oneeffect.OnSignal("cancel", &reason), oneeffect.OnSignal("skip", &struct{}{}))
	if name == "cancel" {
		wf.Sleep("notice", time.Second) // forces a rerun of the function, which must read the signal from the journal
		return reason, nil
	}
	return "", wf.Continue(renewal{Month: wf.Payload.Month + 1})
}

// newWorker returns a worker without handlers.
func (r *renewals) newWorker(taskType, typeFrom string) *oneeffect.Worker {
	r.workers++
	var at process.Settings
	deps := services.Connect(r.Fixture, &at, r.id())
	return oneeffect.NewWorker(oneeffect.Config{
		ID: r.id(), Queue: r.queue, Format: oneeffect.FormatJSON, Key: ".messageId", Type: taskType, TypeFrom: typeFrom, Logger: r.Log.Logger(slog.LevelWarn),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	})
}

// deploy replaces the running worker.
func (r *renewals) deploy(taskType, typeFrom string) *oneeffect.Worker {
	if r.stop != nil {
		r.stop()
	}
	r.Deploying(r.queue, "json", ".messageId", typeFrom)
	w := r.newWorker(taskType, typeFrom)
	oneeffect.HandleWorkflow(w, "t", r.workflow)
	r.stop = r.Go(w.Run)
	time.Sleep(time.Second)
	return w
}

func (r *renewals) start() {
	r.produce("7", `{"month":1}`)
	time.Sleep(10 * time.Second)
}

func (r *renewals) claim(messageType string) claim.Claim {
	r.t.Helper()
	stored, err := r.OpenCosmos("reader").Claims().Record(decoder.ClaimID("in", messageType, "7")).Read(r.Context())
	r.Must(err)
	return stored.Claim
}

// expect waits 10 seconds, and then compares want with a summary of the downstream calls, the result in the claim
// for messageType, and the dead letters.
func (r *renewals) expect(messageType, want string) {
	r.t.Helper()
	time.Sleep(10 * time.Second)
	r.mu.Lock()
	got := strings.Join(r.calls, " ")
	r.mu.Unlock()
	if result := r.claim(messageType).Result; result != nil {
		got += " = " + result.Ref
	}
	if got += r.deadLetters(); got != want {
		r.t.Errorf("got %q, want %q", got, want)
	}
}

func signalOf(name, event string) oneeffect.Signal {
	return oneeffect.Signal{Key: "7", MessageType: "t", Name: name, Value: "too dear", IdempotencyKey: event}
}

func TestSignal_PrecedesTheMessageWithoutARunningWorker(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		webhook := r.newWorker("", "")
		for _, s := range []oneeffect.Signal{signalOf("skip", "e1"), signalOf("skip", "e1"), signalOf("cancel", "e2"), signalOf("skip", "e3")} {
			r.Must(webhook.Signal(r.Context(), s))
		}
		r.deploy("", "")
		r.start()
		r.expect("t", "1/charge 2/charge/round/2 = too dear")
		r.Must(webhook.Signal(r.Context(), signalOf("skip", "e1")))
		r.Must(webhook.Signal(r.Context(), signalOf("cancel", "e2")))
		if err := webhook.Signal(r.Context(), signalOf("cancel", "e4")); !errors.Is(err, oneeffect.ErrSignalRejected) || !strings.Contains(err.Error(), "COMPLETED") {
			r.t.Errorf("a new signal for a finished task: %v", err)
		}
	})
}

func TestSignal_RepeatSendsAFailedWakeUp(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.deploy("", "")
		r.start()
		webhook := r.newWorker("", "")
		rule := r.fault("servicebus send", control.Rule{Do: "answer", Condition: "amqp:not-allowed"})
		if err := webhook.Signal(r.Context(), signalOf("skip", "e1")); err == nil || errors.Is(err, oneeffect.ErrSignalRejected) || !strings.Contains(err.Error(), "the signal is stored") {
			r.t.Errorf("without a wake-up: %v", err)
		}
		r.Disarm(rule)
		for range 2 {
			r.Must(webhook.Signal(r.Context(), signalOf("skip", "e1")))
			r.expect("t", "1/charge 2/charge/round/2")
		}
		time.Sleep(10 * time.Minute) // let the timeouts of the waits in rounds 1 and 2 expire
		r.Must(webhook.Signal(r.Context(), signalOf("cancel", "e2")))
		r.expect("t", "1/charge 2/charge/round/2 3/charge/round/3 = too dear")
	})
}

func TestSignal_FindsAClaimUnderItsFormerID(t *testing.T) {
	for typeFrom, messageType := range map[string]string{"none": "", `"new." + .subject`: "new.t"} {
		withRenewals(t, func(r *renewals) {
			r.deploy("t", "")
			r.start()
			w, s := r.deploy("t", typeFrom), signalOf("skip", "e1")
			// If messages have a type, first send a signal to the same key but another message type. The running task
			// must not get that signal, although its handler serves both types.
			if s.MessageType = "new.other"; messageType != "" {
				r.Must(w.Signal(r.Context(), s))
			}
			s.Name, s.MessageType = "cancel", messageType
			r.Must(w.Signal(r.Context(), s))
			r.expect("t", "1/charge = too dear")
		})
	}
}

// A signal that precedes its message reaches the task (claim/C29), even if a different -type-from setting has stored it
// under another claim id than the task's.
func TestSignal_WaitingUnderAnotherIDReachesTheTask(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.Must(r.deploy("t", "").Signal(r.Context(), signalOf("skip", "e1")))
		r.deploy("t", "none")
		r.start()
		// A resend must neither start a task under the claim id where the signal waited, nor copy the signal again.
		r.start()
		r.expect("", "1/charge 2/charge/round/2")
	})
	withRenewals(t, func(r *renewals) {
		r.Must(r.newWorker("t", "none").Signal(r.Context(), signalOf("cancel", "e1")))
		r.deploy("t", "")
		r.start()
		r.deploy("t", "none")
		time.Sleep(10 * time.Minute)
		r.expect("t", "1/charge = too dear")
	})
}

func TestSignal_RejectsBadInput(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		w := r.deploy("", "")
		r.start()
		for fix, change := range map[string]func(*oneeffect.Signal){
			"pass the key":             func(s *oneeffect.Signal) { s.Key = " " },
			"message type is required": func(s *oneeffect.Signal) { s.MessageType = "" },
			"has no handler":           func(s *oneeffect.Signal) { s.MessageType = "u" },
			"the signal name":          func(s *oneeffect.Signal) { s.Name = "a b" },
			"send a reference":         func(s *oneeffect.Signal) { s.Value = strings.Repeat("x", 16<<10) },
			"ignores such a signal":    func(s *oneeffect.Signal) { s.Value = nil },
			"as JSON":                  func(s *oneeffect.Signal) { s.Value = func() {} },
		} {
			s := signalOf("cancel", "e1")
			change(&s)
			if err := w.Signal(r.Context(), s); !errors.Is(err, oneeffect.ErrSignalRejected) || !strings.Contains(err.Error(), fix) {
				r.t.Errorf("%v, want %q", err, fix)
			}
		}
		r.expect("t", "1/charge")
	})
	if err := oneeffect.NewWorker(oneeffect.Config{}).Signal(t.Context(), signalOf("cancel", "")); err == nil || !strings.Contains(err.Error(), "package client") {
		t.Errorf("on the task queue: %v", err)
	}
}

func TestSignal_ChecksTheSettingsOfAProcessWithoutAWorker(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.deploy("t", "none")
		r.start()
		r.Must(r.newWorker("", "").Signal(r.Context(), signalOf("cancel", "e1")))
		r.expect("", "1/charge = too dear")
		r.queue = "nosuch"
		if err := r.newWorker("", "").Signal(r.Context(), signalOf("cancel", "e1")); err == nil || !strings.Contains(err.Error(), "use the workers' -queue") {
			r.t.Errorf("for a missing queue: %v", err)
		}
	})
}

func TestSignal_WakesAWorkflowThatAReplicaLacks(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.deploy("", "")
		r.Must(r.Hub.SetLag("claims", control.Lag{Duration: control.Duration(11 * time.Second)}))
		r.start()
		r.Must(r.newWorker("", "").Signal(r.Context(), signalOf("cancel", "e1")))
		time.Sleep(2 * time.Minute)
		r.expect("t", "1/charge = too dear")
	})
}

func TestSignal_DoesNotMissAnUntypedTaskAfterRegistrationsExpire(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.workflow = func(wf *oneeffect.Workflow[renewal]) (string, error) {
			return oneeffect.WaitForSignal[string](wf, "cancel", 300*24*time.Hour)
		}
		r.deploy("t", "none")
		r.start()
		r.stop()
		r.Hub.Jump(40 * 24 * time.Hour)
		if err := r.newWorker("", "").Signal(r.Context(), signalOf("cancel", "e1")); err == nil || !strings.Contains(err.Error(), "omit the type") {
			r.t.Errorf("with a message type: %v", err)
		}
	})
}
