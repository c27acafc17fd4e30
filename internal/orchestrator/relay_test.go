package orchestrator_test

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/test/fixture/apitest"

	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// The relay leaves a new outbox entry to its creator, and sends it only after RelayAge (orchestrator/E6).
func TestRelay_SkipsYoungEntries(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.FailSends(message.ErrTransient)
		env.Create("82f3")
		env.FailSends(nil)
		env.RelayFor(env.RelayAge - 5*time.Second)
		if len(env.Sent()) > 0 {
			t.Errorf("sent %v, younger than %v", env.Sent(), env.RelayAge)
		}
		env.RelayFor(2 * env.RelayPeriod)
		if len(env.Sent()) != 1 {
			t.Errorf("sent %v, want the task once", env.Sent())
		}
	})
}

// Sending a stored execution's task (orchestrator/E6) continues after the request is cancelled, up to SendTimeout.
func TestDispatch_OutlivesRequestAndTimesOut(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		ctx, gone := context.WithCancel(t.Context())
		env.Ctx = ctx
		env.Send = func(ctx context.Context, m message.Message) error {
			gone()
			if ctx.Err() != nil {
				t.Errorf("cancelled with its request: %v", ctx.Err())
			}
			return env.RecordSend(ctx, m)
		}
		env.Create("82f3")
		if len(env.Sent()) != 1 {
			t.Errorf("sent %v, want the task", env.Sent())
		}

		env.Ctx = nil
		env.Send = func(ctx context.Context, _ message.Message) error {
			<-ctx.Done()
			return message.ErrUnknown
		}
		start := time.Now()
		env.Create("82f4")
		if took := time.Since(start); took != env.SendTimeout {
			t.Errorf("responded after %v, want %v", took, env.SendTimeout)
		}
	})
}

// An outbox entry is deleted without a send only if its run no longer needs the task (orchestrator/E6).
func TestRelay_DeletesOnlyObsoleteEntries(t *testing.T) {
	for _, test := range []struct {
		what string
		run  int
		end  bool
		left int
	}{
		{"the execution has finished", 1, true, 0},
		{"the execution is read as it was before the entry's run", 2, false, 1},
	} {
		t.Run(test.what, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				e := execution.New("82f3", "t", jsontext.Value("{}"), "sha256:00", time.Now().UTC())
				entry := execution.OutboxEntry("82f3", message.TaskMessageID("82f3", test.run), test.run)
				etag, err := env.Store.Create(t.Context(), e, entry)
				if err != nil {
					t.Fatal(err)
				}
				if test.end {
					env.Deliver(apitest.Completion("82f3", string(etag), "sha256:one"), 1)
				}
				env.RelayFor(2 * time.Minute)
				if left := env.Outbox(); len(left) != test.left || len(env.Sent()) > 0 {
					t.Errorf("%d entries left, and %d tasks sent, want %d and none", len(left), len(env.Sent()), test.left)
				}
			})
		})
	}
}

// The outbox has a full page of tasks that cannot be sent, followed by a task that can. That last task must still be
// sent (orchestrator/E6).
func TestRelay_UnsendableEntriesBlockNoOther(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.FailSends(message.ErrRefused)
		for i := range 101 {
			env.Create(fmt.Sprintf("e%03d", i))
		}
		env.FailSends(nil)
		last := "" // the execution that is listed last, whatever the query's order
		for from := execution.Cursor(""); last == "" || from != ""; {
			entries, next, err := env.Store.Unsent(t.Context(), 0, from)
			if err != nil {
				t.Fatal(err)
			}
			last, from = entries[len(entries)-1].ExecutionID, next
		}
		env.Send = func(ctx context.Context, m message.Message) error {
			if m.CorrelationID != last {
				return message.ErrRefused
			}
			return env.RecordSend(ctx, m)
		}
		env.RelayFor(2 * time.Minute)
		if len(env.Sent()) != 1 || env.Sent()[0].ID != last {
			t.Errorf("sent %v, want the task of %s", env.Sent(), last)
		}
	})
}

// A submission succeeds while the queue is down, and the relay sends its task afterwards (orchestrator/E6).
func TestRelay_SendsAfterQueueOutage(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.FailSends(errors.New("no queue today"))
		if w := env.Do(http.MethodPost, "/v1/executions", `{"executionId":"82f3","type":"t"}`); w.Code != http.StatusCreated {
			t.Fatalf("%d: %s", w.Code, w.Body)
		}
		ctx, cancel := context.WithCancel(t.Context())
		relayed := make(chan error, 1)
		go func() { relayed <- env.Relay(ctx) }()
		time.Sleep(2 * time.Minute)
		env.FailSends(nil)
		time.Sleep(time.Minute)
		synctest.Wait()
		cancel()
		if err := <-relayed; err != nil {
			t.Error(err)
		}
		if len(env.Sent()) != 1 || env.Sent()[0].ID != "82f3" {
			t.Fatalf("sent %v, want the task once", env.Sent())
		}
		task, err := message.ParseTask(env.Sent()[0].Body)
		if etag := env.Load("82f3").ETag; err != nil || task.ExecutionETag != string(etag) {
			t.Errorf("the task has the ETag %q, the execution %q (%v)", task.ExecutionETag, etag, err)
		}
		if left := env.Outbox(); len(left) > 0 {
			t.Errorf("outbox: %v", left)
		}
	})
}
