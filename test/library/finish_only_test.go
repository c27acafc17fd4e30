package library_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

// rollback runs a workflow on the queue "in". The payload selects why the task stays unfinished at first.
type rollback struct {
	*fixture.Fixture
	t       *testing.T
	workers int
	fixed   atomic.Bool // every call succeeds
}

func inRollback(t *testing.T, test func(*rollback)) {
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in"}, {Name: "retry"}, {Name: "ordered", RequiresSession: true}}
	fixture.Run(t, o, func(t *testing.T, f *fixture.Fixture) { test(&rollback{Fixture: f, t: t}) })
}

func (r *rollback) newWorker(configure func(*oneeffect.Config)) *oneeffect.Worker {
	r.workers++
	var at process.Settings
	id := fmt.Sprint("worker-", r.workers)
	deps := services.Connect(r.Fixture, &at, id)
	cfg := oneeffect.Config{
		ID: id, Queue: "in", RetryQueue: "retry", Format: oneeffect.FormatJSON, Key: ".messageId", Logger: r.Log.Logger(slog.LevelWarn),
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	}
	configure(&cfg)
	w := oneeffect.NewWorker(cfg)
	oneeffect.HandleWorkflow(w, "order", r.order)
	oneeffect.Handle(w, "parcel", oneeffect.AtMostOnce(), r.call)
	return w
}

func finishOnly(c *oneeffect.Config) { c.FinishOnly = true }

func asDeployed(*oneeffect.Config) {}

func (r *rollback) start(configure func(*oneeffect.Config)) (_ *oneeffect.Worker, stop func()) {
	w := r.newWorker(configure)
	stop = r.Go(w.Run)
	time.Sleep(5 * time.Second)
	return w, stop
}

func (r *rollback) call(_ context.Context, t oneeffect.Task[string]) (string, error) {
	if t.Payload == "rejected" && !r.fixed.Load() {
		return "", oneeffect.Permanent(errors.New("rejected"))
	}
	return "done", nil
}

func (r *rollback) order(wf *oneeffect.Workflow[string]) (string, error) {
	if _, err := oneeffect.RunStep(wf, "charge", oneeffect.AtMostOnce(), func(ctx context.Context, t oneeffect.Task[string]) (string, error) {
		if t.Payload == "lost" {
			return "", errors.New("no response")
		}
		return r.call(ctx, t)
	}); err != nil {
		return "", err
	}
	switch wf.Payload {
	case "sleeps":
		wf.Sleep("nap", time.Minute)
	case "waits":
		_, _ = oneeffect.WaitForSignal[bool](wf, "go", 24*time.Hour)
	}
	shipped := oneeffect.RunChildren[string](wf, "ship", []oneeffect.Child{{Name: "box", Type: "parcel", Payload: "box"}})[0]
	return shipped.Value, shipped.Err
}

func (r *rollback) send(key, payload string) {
	sender, err := r.ServiceBusSDK("shop").NewSender("in", nil)
	r.Must(err)
	r.Must(sender.SendMessage(r.Context(), &azservicebus.Message{MessageID: &key, Subject: new("order"), Body: fmt.Appendf(nil, "%q", payload)}, nil))
	time.Sleep(time.Second)
}

// console returns the operator of a console that was given only the source's name.
func (r *rollback) console() *queues.Source {
	queues := &consolesvc.Queues{
		Connections: services.Open(r.Fixture, "console"), Given: []consolesvc.Given{{Source: decoder.Source{Queue: "in"}}},
		Name: "kim", StoreLimit: time.Minute, Log: r.Log.Logger(slog.LevelWarn),
	}
	sources, err := queues.Sources(r.Context())
	r.Must(err)
	return sources[0]
}

func (r *rollback) status(key string) claim.Status {
	stored, _ := r.OpenCosmos("reader").Claims().Record(decoder.ClaimID("in", "order", key)).Read(r.Context()) // without a claim, the status is empty
	return stored.Claim.Status
}

// copiesOnSource counts the messages that any client but the producer has sent to the source.
func (r *rollback) copiesOnSource() int {
	return len(slices.DeleteFunc(r.Hub.Events(0), func(e control.Event) bool {
		return e.Kind != "enqueued" || e.Entity != "in" || e.Key == "7" || e.Key == "new"
	}))
}

func (r *rollback) replay(options deadletter.ReplayOptions) error {
	_, err := r.console().Replay(r.Context(), tasks.Action{Selection: tasks.Selection{IDs: []string{decoder.ClaimID("in", "order", "7")}}}, options)
	return err
}

var goSignal = oneeffect.Signal{Key: "7", MessageType: "order", Name: "go", Value: true}

func TestFinishOnly_FinishesEveryTaskThroughTheRetryQueue(t *testing.T) {
	for name, c := range map[string]struct {
		payload string
		act     func(r *rollback, finishing *oneeffect.Worker) error
	}{
		"timer": {"sleeps", func(*rollback, *oneeffect.Worker) error { return nil }},
		"replay": {"rejected", func(r *rollback, _ *oneeffect.Worker) error {
			r.fixed.Store(true)
			return r.replay(deadletter.ReplayOptions{})
		}},
		"repair": {"rejected", func(r *rollback, _ *oneeffect.Worker) error {
			return r.replay(deadletter.ReplayOptions{Body: []byte(`"corrected"`), Reason: "typo"})
		}},
		"resolve": {"lost", func(r *rollback, _ *oneeffect.Worker) error {
			one := tasks.Action{Selection: tasks.Selection{IDs: []string{decoder.ClaimID("in", "order", "7")}}}
			_, err := r.console().Resolve(r.Context(), one, claim.ResolveRequest{Ref: "c1", Value: []byte(`"c1"`), By: "kim", Reason: "found", Now: time.Now()})
			return err
		}},
		"signal from the worker": {"waits", func(r *rollback, w *oneeffect.Worker) error { return w.Signal(r.Context(), goSignal) }},
		"signal from another process": {"waits", func(r *rollback, _ *oneeffect.Worker) error {
			return r.newWorker(func(c *oneeffect.Config) { c.RetryQueue = "" }).Signal(r.Context(), goSignal)
		}},
		"signal from a worker without the flag": {"waits", func(r *rollback, _ *oneeffect.Worker) error {
			w, stop := r.start(asDeployed)
			defer stop()
			return w.Signal(r.Context(), goSignal)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inRollback(t, func(r *rollback) {
				_, stop := r.start(asDeployed)
				r.send("7", c.payload)
				stop()
				finishing, _ := r.start(finishOnly)
				if r.status("7") == claim.StatusCompleted {
					r.t.Fatal("the task finished before the rollback")
				}
				r.Must(c.act(r, finishing))
				r.send("new", "plain")
				time.Sleep(5 * time.Minute)
				if r.status("7") != claim.StatusCompleted || r.status("new") != "" || r.copiesOnSource() > 0 {
					r.t.Errorf("the old task is %q and the new one %q, with %d copies on the source", r.status("7"), r.status("new"), r.copiesOnSource())
				}
				if listed := r.console().Fleet.Current("in"); len(listed) != 1 || !listed[0].FinishOnly || listed[0].Workers[0].Stalled != "" {
					r.t.Errorf("got the registrations %+v, want one with the flag that is not stalled", listed)
				}
			})
		})
	}
}

func TestFinishOnly_KeepsReplaysOffTheSourceUntilAWorkerRunsWithoutIt(t *testing.T) {
	inRollback(t, func(r *rollback) {
		_, stop := r.start(asDeployed)
		r.send("7", "rejected")
		stop()
		_, stop = r.start(finishOnly)
		stop()
		time.Sleep(time.Hour)
		r.Must(r.replay(deadletter.ReplayOptions{}))
		if n := r.copiesOnSource(); n != 0 {
			r.t.Errorf("got %d copies on the source after the workers have stopped", n)
		}
		r.start(asDeployed)
		r.Must(r.replay(deadletter.ReplayOptions{}))
		if n := r.copiesOnSource(); n != 1 {
			r.t.Errorf("got %d copies on the source after the flag was removed, want the replay", n)
		}
	})
}

func TestFinishOnly_IsRejectedWhereItCannotWork(t *testing.T) {
	for want, configure := range map[string]func(*rollback, *oneeffect.Config){
		"-retry-queue": func(_ *rollback, c *oneeffect.Config) { c.RetryQueue = "" },
		"-format":      func(_ *rollback, c *oneeffect.Config) { c.Format, c.Key, c.RetryQueue = "", "", "" },
		"sessions":     func(_ *rollback, c *oneeffect.Config) { c.Queue = "ordered" },
	} {
		inRollback(t, func(r *rollback) {
			ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
			defer cancel()
			err := r.newWorker(func(c *oneeffect.Config) {
				finishOnly(c)
				configure(r, c)
			}).Run(ctx)
			if err == nil || !prose.Names(err.Error(), "-finish-only") || !prose.Names(err.Error(), want) {
				r.t.Errorf("got %v, want an error that names the flag and %q", err, want)
			}
			if registered := r.console().Fleet.Registrations; len(registered) > 0 {
				r.t.Errorf("%s: the worker has registered: %+v", want, registered)
			}
		})
	}
}
