package servicebus_test

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
)

//go:embed testdata/faults.json
var faults []byte

// fault is an entry of testdata/faults.json: a fault rule, a client operation, and the expected outcome.
type fault struct {
	Name    string
	Rule    json.RawMessage // request body for /control/rules
	Does    string          // "send", "complete", "renew", "peek" or "create"
	Release string          // if Rule blocks the operation ("hold"), the action that unblocks it, such as "go"

	Sees        string // substring of the client's error; empty for success
	Enqueued    int    // number of times that the message is enqueued
	Completed   int
	Connections int              // number of connections that the client opens; 0 skips the check
	Takes       control.Duration // minimum duration of the operation
	Again       uint32           // DeliveryCount of the redelivery; 0 if none is expected before the lock expires
}

// armers are the two ways to activate a fault rule.
var armers = map[string]func(w *world, rule []byte){
	"from Go": func(w *world, rule []byte) {
		var r control.Rule
		w.must(json.Unmarshal(rule, &r))
		_, err := w.hub.Arm(r)
		w.must(err)
	},
	"over HTTP": func(w *world, rule []byte) {
		answer := httptest.NewRecorder()
		w.hub.Handler().ServeHTTP(answer, httptest.NewRequestWithContext(w.ctx, http.MethodPost, "/control/rules", bytes.NewReader(rule)))
		if answer.Code != http.StatusCreated {
			w.t.Fatalf("arm: %d %s", answer.Code, answer.Body)
		}
	},
}

// Every fault in testdata/faults.json has the effect on a client that the file specifies (servicebus/D5).
func TestFault_CatalogueHasDocumentedEffects(t *testing.T) {
	var examples []fault
	d := json.NewDecoder(bytes.NewReader(faults))
	d.DisallowUnknownFields()
	if err := d.Decode(&examples); err != nil {
		t.Fatal(err)
	}
	for how, arm := range armers {
		for _, f := range examples {
			t.Run(f.Name+" "+how, func(t *testing.T) {
				inBubble(t, func(t *testing.T, w *world) { f.try(w, arm) })
			})
		}
	}
}

func (f fault) try(w *world, arm func(*world, []byte)) {
	c := w.client("worker-1")
	ctx, cancel := context.WithTimeout(w.ctx, 2*time.Minute)
	defer cancel()
	r := w.receiver(c, "tasks")
	var do func() error
	switch f.Does {
	case "send":
		s := w.sender(c, "tasks")
		do = func() error { return s.SendMessage(ctx, message("a"), nil) }
	case "complete", "renew":
		w.send("tasks", "a")
		m := w.receive(r)
		do = func() error { return r.CompleteMessage(ctx, m, nil) }
		if f.Does == "renew" {
			do = func() error { return r.RenewMessageLock(ctx, m, nil) }
		}
	case "peek":
		do = func() error {
			_, err := r.PeekMessages(ctx, 1, &azservicebus.PeekMessagesOptions{FromSequenceNumber: new(int64(0))})
			w.must(err)
			_, err = r.PeekMessages(ctx, 1, &azservicebus.PeekMessagesOptions{FromSequenceNumber: new(int64(1<<48 - 1))})
			return err
		}
	case "create":
		a := w.management()
		do = func() error { _, err := a.CreateQueue(ctx, "jobs", nil); return err }
	default:
		w.t.Fatalf("does %q", f.Does)
	}
	before := w.count("enqueued", "a")
	arm(w, f.Rule)
	start := time.Now()
	done := async(do)
	if f.Release != "" {
		w.reached("f")
		w.release("f", f.Release)
	}
	err := <-done
	if f.Sees == "" && err != nil || f.Sees != "" && (err == nil || !strings.Contains(err.Error(), f.Sees)) {
		w.t.Errorf("the client saw %v, want %q", err, f.Sees)
	}
	if took := time.Since(start); took < time.Duration(f.Takes) {
		w.t.Errorf("took %v, want at least %v", took, f.Takes)
	}
	if n := w.count("enqueued", "a") - before; n != f.Enqueued {
		w.t.Errorf("enqueued %d times, want %d", n, f.Enqueued)
	}
	if n := w.count("settled", "a"); n != f.Completed {
		w.t.Errorf("settled %d times, want %d", n, f.Completed)
	}
	if n := w.connections("worker-1"); f.Connections != 0 && n != f.Connections {
		w.t.Errorf("%d connections, want %d", n, f.Connections)
	}
	if f.Again > 0 {
		if m := w.receive(r); m.DeliveryCount != f.Again {
			w.t.Errorf("came again as delivery %d, want %d", m.DeliveryCount, f.Again)
		}
	} else if f.Does == "complete" || f.Does == "renew" {
		w.receiveNothing(w.receiver(w.client("worker-2"), "tasks")) // the message is still locked, or completed
	}
}

func (w *world) connections(client string) (n int) {
	for _, e := range w.hub.Events(0) {
		if e.Kind == "connected" && e.Client == client {
			n++
		}
	}
	return n
}

// This test covers the faults that testdata/faults.json (servicebus/D5) does not list: a clock jump, a client that is
// cut off, and a lost session lock.
func TestFault_ClockJumpIsolationAndLostSessionLock(t *testing.T) {
	t.Run("the clock jumps over a lock", func(t *testing.T) {
		inBubble(t, func(t *testing.T, w *world) {
			w.send("tasks", "a")
			r := w.receiver(w.client("worker-1"), "tasks")
			m := w.receive(r)
			answer := httptest.NewRecorder()
			w.hub.Handler().ServeHTTP(answer, httptest.NewRequestWithContext(w.ctx, http.MethodPost, "/control/clock", strings.NewReader(`{"jump":"5m"}`)))
			if answer.Code != http.StatusOK {
				t.Fatalf("jump: %d %s", answer.Code, answer.Body)
			}
			w.wantCode(r.CompleteMessage(w.ctx, m, nil), azservicebus.CodeLockLost)
		})
	})
	t.Run("a client is isolated and its session is free", func(t *testing.T) {
		inBubble(t, func(t *testing.T, w *world) {
			w.sendSteps("a/1")
			w.receive(w.accept(w.client("worker-1"), "a"))
			answer := httptest.NewRecorder()
			w.hub.Handler().ServeHTTP(answer, httptest.NewRequestWithContext(w.ctx, http.MethodPut, "/control/clients/worker-1/isolation", nil))
			if answer.Code/100 != 2 {
				t.Fatalf("isolate: %d %s", answer.Code, answer.Body)
			}
			w.event("session-released", "")
			if m := w.receive(w.accept(w.client("worker-2"), "a")); m.DeliveryCount != 1 {
				t.Errorf("delivery %d, want 1", m.DeliveryCount)
			}
		})
	})
	t.Run("a session's lock is lost", func(t *testing.T) {
		inBubble(t, func(t *testing.T, w *world) {
			w.sendSteps("a/1")
			r := w.accept(w.client("worker-1"), "a")
			w.receive(r)
			w.arm("lost", "renew-session-lock", func(r *control.Rule) { r.Do, r.Nth = "lose-lock", 1 })
			// The renewal reports no error, because the SDK reacts to the lost lock by accepting the session again.
			w.must(r.RenewSessionLock(w.ctx, nil))
			if m := w.receive(r); m.DeliveryCount != 2 {
				t.Errorf("delivery %d, want 2", m.DeliveryCount)
			}
		})
	})
}
