package library_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/fixture/services"
)

func TestWait_ReturnsOnceTheTaskHasEnded(t *testing.T) {
	inOffice(t, func(o *office) {
		w, _ := o.work("worker")
		approval := o.start(w, oneeffect.Start{Type: "approve", Key: "3", Payload: ""})
		time.AfterFunc(time.Minute, func() { o.Must(w.Cancel(o.Context(), approval)) })
		for task, want := range map[oneeffect.Ref]oneeffect.Status{
			o.start(w, shipment("1", "10s")):    oneeffect.StatusCompleted,
			o.start(w, shipment("2", "refuse")): oneeffect.StatusFailed,
			approval:                            oneeffect.StatusCancelled,
		} {
			if info := o.wait(o.bare("api"), task); info.Status != want {
				o.t.Errorf("task %s: got %+v, want %s", task.Key, info, want)
			}
		}
		o.pass(time.Minute) // the cancel is still removing dead letters
	})
}

func TestWait_ReturnsTheLastStateWithTheContextsError(t *testing.T) {
	inOffice(t, func(o *office) {
		w, _ := o.work("worker")
		for task, want := range map[oneeffect.Ref]oneeffect.Status{
			o.start(w, oneeffect.Start{Type: "approve", Key: "1", Payload: ""}): oneeffect.StatusRunning,
			{Key: "unknown", MessageType: "ship"}:                               "",
		} {
			ctx, cancel := context.WithTimeout(o.Context(), 2*time.Minute)
			before := o.Hub.Last()
			info, err := o.bare("api").Wait(ctx, task)
			if cancel(); !errors.Is(err, context.DeadlineExceeded) || info.Status != want || want != "" && info.Waiting.Reason != "signal" {
				o.t.Errorf("task %s: got %+v, %v", task.Key, info, err)
			}
			reads := o.countEvents(func(e control.Event) bool { return e.Seq > before && e.Client == "api" && e.Operation == "read" })
			if reads < 60 || reads > 100 {
				o.t.Errorf("task %s: %d reads in two minutes, want one every two seconds after a faster start", task.Key, reads)
			}
		}
		if _, err := w.Wait(o.Context(), oneeffect.Ref{MessageType: "ship"}); err == nil {
			o.t.Error("a Ref without a key was accepted")
		}
	})
}

func TestWait_OutlastsAMissingClaimAndAnOutage(t *testing.T) {
	inOffice(t, func(o *office) {
		o.work("worker")
		time.AfterFunc(10*time.Second, func() {
			o.Hub.Isolate("api")
			o.produce(&azservicebus.Message{MessageID: new("7"), Subject: new("ship"), Body: []byte(`"a"`)})
			time.AfterFunc(time.Minute, func() { o.Hub.Rejoin("api") })
		})
		if info := o.wait(o.bare("api"), oneeffect.Ref{Key: "7", MessageType: "ship"}); string(info.Result) != `"a"` {
			o.t.Errorf("got %+v", info)
		}
	})
}

func TestWait_OutlastsAnOutageThatBeganBeforeIt(t *testing.T) {
	inOffice(t, func(o *office) {
		w, _ := o.work("worker")
		task, api := o.start(w, shipment("1", "a")), o.bare("api")
		disconnect, err := api.Connect()
		o.Must(err)
		o.Hub.Isolate("api")
		time.AfterFunc(time.Minute, func() { o.Hub.Rejoin("api") })
		if info := o.wait(api, task); info.Status != oneeffect.StatusCompleted {
			o.t.Errorf("got %+v", info)
		}
		o.Must(disconnect(o.Context()))
	})
}

func TestWait_ReturnsAnErrorThatNoRepeatCanFix(t *testing.T) {
	inOffice(t, func(o *office) {
		w, _ := o.work("worker")
		task := o.start(w, shipment("1", "a"))
		ctx, cancel := context.WithTimeout(o.Context(), time.Minute)
		defer cancel()
		o.Arm(control.Rule{Match: control.Match{Service: "cosmos", Client: "api"}, Do: "answer", Status: 403})
		if _, err := o.bare("api").Wait(ctx, task); err == nil || ctx.Err() != nil {
			o.t.Errorf("got %v, want the rejection before the deadline", err)
		}
	})
}

func TestWait_ContinuesWhileAReplayIsQueued(t *testing.T) {
	inOffice(t, func(o *office) {
		w, stop := o.work("worker")
		task, api := o.start(w, shipment("1", "refuse")), o.bare("api")
		failed := o.wait(api, task)
		o.pass(time.Second)
		stop()
		c := services.Open(o.Fixture, "operator")
		op := &queues.Source{From: decoder.Source{Queue: "in"}, Bus: c.ServiceBus, Claims: c.Cosmos.Claims(), Records: c.Cosmos.Finder(), Timeout: time.Minute}
		_, err := op.Replay(o.Context(), tasks.Action{Selection: tasks.Selection{IDs: []string{failed.ID}}}, deadletter.ReplayOptions{})
		o.Must(err)

		ctx, cancel := context.WithTimeout(o.Context(), time.Minute)
		defer cancel()
		if info, err := api.Wait(ctx, task); !errors.Is(err, context.DeadlineExceeded) || info.Waiting == nil || info.Waiting.Reason != "replay" {
			o.t.Fatalf("got %+v, %v; want the queued replay and the context's error", info, err)
		}
		time.AfterFunc(10*time.Second, func() { o.work("next") })
		if info := o.wait(api, task); info.Status != oneeffect.StatusFailed || info.Waiting != nil {
			o.t.Errorf("got %+v, want the replay's failure", info)
		}
		o.wantCalls("refuse refuse")
		o.pass(time.Minute)
	})
}

func TestWait_ReadsOtherIDsOnlyIfThePresentOneHasNoClaim(t *testing.T) {
	inOffice(t, func(o *office) {
		o.configure = func(c *oneeffect.Config) { c.Type = "ship" }
		w, stop := o.work("first")
		former := o.wait(w, o.start(w, oneeffect.Start{Type: "ship", Key: "1", MessageType: "ByPhone", Payload: "a"}))
		stop()
		o.configure = func(c *oneeffect.Config) { c.Type, c.TypeFrom = "ship", "none" }
		o.allowUntyped()
		w, _ = o.work("second")
		if info := o.wait(o.bare("api"), oneeffect.Ref{Key: "1"}); info.ID != former.ID {
			o.t.Errorf("got %+v, want the task from before -type-from", info)
		}

		present := o.wait(w, o.start(w, shipment("2", "b")))
		before := o.Hub.Last()
		o.wait(o.bare("api"), oneeffect.Ref{Key: "2"})
		for _, e := range o.Hub.Events(before) {
			if e.Client == "api" && e.Kind == "request" && !slices.Contains([]string{"", "~workers", "~format", present.ID}, e.Key) {
				o.t.Errorf("Wait has read %s", e.Key)
			}
		}
	})
}
