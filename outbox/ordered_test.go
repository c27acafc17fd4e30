package outbox_test

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/outbox"
)

var ordered = outbox.Options{Ordered: true, MaxMessageSize: 1 << 20}

// inSessions returns a batch with a message to orders for each id. An id's first letter is its session.
func inSessions(box *outbox.Outbox, ids ...string) *outbox.Batch {
	b := box.NewBatch(customer)
	for _, id := range ids {
		b.Send("orders", &azservicebus.Message{MessageID: &id, SessionID: new(id[:1])})
	}
	return b
}

func numbered(session string, n int) (ids []string) {
	for i := range n {
		ids = append(ids, fmt.Sprint(session, i))
	}
	return ids
}

// cutOff returns an outbox that cannot reach Service Bus.
func (w *world) cutOff(o outbox.Options) *outbox.Outbox {
	w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Client: "cut-off", Operation: "attach"}, Do: "answer", Condition: "com.microsoft:entity-disabled"})
	return w.open("cut-off", o)
}

func (w *world) expectSession(session string, want ...string) {
	w.t.Helper()
	var got []string
	for _, m := range w.peek("orders") {
		if *m.SessionID == session {
			got = append(got, m.MessageID)
		}
	}
	if !slices.Equal(got, want) {
		w.t.Errorf("session %s has %v, want %v", session, got, want)
	}
}

// A message is sent only after Service Bus has acknowledged the earlier ones of its session (outgoing/Q1).
func TestCommit_SendsASessionInOrder(t *testing.T) {
	run(t, func(w *world) {
		w.Must(inSessions(w.box, numbered("a", 100)...).Commit(w.ctx))
		w.expectSession("a", numbered("a", 100)...)

		w.fault("servicebus", "send", control.Rule{Do: "answer", Condition: "amqp:not-allowed", Nth: 2})
		w.Must(inSessions(w.box, numbered("b", 20)...).Commit(w.ctx))
		w.Go(w.box.Run)
		time.Sleep(29 * time.Second) // the rejected message's retry is not due yet, so the later ones must wait
		w.expectSession("b", "b0")
		time.Sleep(time.Minute)
		w.expectSession("b", numbered("b", 20)...)
		w.expect("orders", 120, 0)
	})
}

func TestOrdered_CostsOneRequestAndNothingWhenOff(t *testing.T) {
	const commits = 20
	for on, each := range map[bool]int{false: 2, true: 3} {
		run(t, func(w *world) {
			boxes := []*outbox.Outbox{w.open("shop", outbox.Options{Ordered: on}), w.open("shop", outbox.Options{Ordered: on})}
			// Commit once before counting requests, because the first commit also reads the container's properties.
			for _, box := range boxes {
				b := box.NewBatch(customer)
				b.UpsertItem(item("i"), nil)
				w.Must(b.Commit(w.ctx))
			}
			w.expect("orders", 0, 0)
			w.Must(w.Hub.SetLag("customers", control.Lag{Commits: 5}))
			w.fault("servicebus", "send", control.Rule{Do: "delay", Delay: control.Duration(10 * time.Millisecond)})
			alternating := w.requests(func() {
				for i, id := range numbered("a", commits) {
					w.Must(inSessions(boxes[i%2], id, id+"+").Commit(w.ctx))
				}
			})
			concurrent := w.requests(func() {
				var callers sync.WaitGroup
				for _, id := range numbered("b", commits) {
					callers.Go(func() { w.Must(inSessions(boxes[0], id, id+"+").Commit(w.ctx)) })
				}
				callers.Wait()
			})
			if want := map[string]int{"batch": each * commits}; !maps.Equal(alternating, want) || !maps.Equal(concurrent, want) {
				t.Errorf("Ordered %t: two processes made the requests %v, and concurrent callers %v; want %v", on, alternating, concurrent, want)
			}
			w.Hub.EndLag("customers")
			// No outbox entries remain, except that Ordered leaves one item: the counter that numbers the commits.
			w.expect("orders", 4*commits, each-2)
		})
	}
}

// An ordered commit finds the unsent messages of earlier commits, and sends them first (outgoing/Q2, Q3).
func TestOrdered_SendsWhatAnotherProcessLeftFirst(t *testing.T) {
	run(t, func(w *world) {
		w.Must(w.Hub.SetLag("customers", control.Lag{Duration: control.Duration(time.Hour)}))
		box, other, ids := w.open("shop", ordered), w.cutOff(ordered), numbered("a", 12)
		w.Must(inSessions(box, ids[0]).Commit(w.ctx))
		for _, id := range ids[1:10] {
			w.Must(inSessions(other, id).Commit(w.ctx))
		}
		for i, want := range []map[string]int{{"batch": 3, "query": 1}, {"batch": 3}} {
			if got := w.requests(func() { w.Must(inSessions(box, ids[10+i]).Commit(w.ctx)) }); !maps.Equal(got, want) {
				t.Errorf("the commit of %s made the requests %v, want %v", ids[10+i], got, want)
			}
		}
		w.expectSession("a", ids...)
	})
}

// Even with several relays, a session's messages are sent in the order of their commits (outgoing/Q1, Q2).
func TestOrdered_ReplicasRelayABacklogInOrder(t *testing.T) {
	run(t, func(w *world) {
		box, ids := w.cutOff(ordered), numbered("a", 240)
		for batch := range slices.Chunk(ids, 3) {
			w.Must(inSessions(box, batch...).Commit(w.ctx))
		}
		time.Sleep(time.Minute)
		w.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "delay", Delay: control.Duration(10 * time.Millisecond)})
		for i := range 3 {
			// A relay keeps the entries in order even without Options.Ordered.
			w.Go(w.open(fmt.Sprint("replica-", i), outbox.Options{RelayPeriod: time.Hour}).Run)
		}
		time.Sleep(5 * time.Second)
		w.expectSession("a", ids...)
		time.Sleep(80 * time.Minute)
		if left := w.entries(); len(left) != 1 || !outbox.IsEntry(left[0]) {
			t.Errorf("want only the counter, got %s", left)
		}
	})
}

// A rejected message stops no other session (outgoing/Q1), although later commits keep finding its entry (Q3).
func TestOrdered_RejectedMessageBlocksOnlyItsSession(t *testing.T) {
	run(t, func(w *world) {
		box, ids := w.open("shop", ordered), numbered("a", 120)
		w.Go(box.Run)
		b := box.NewBatch(customer)
		b.Send("Orders", &azservicebus.Message{MessageID: new("too-large"), SessionID: new("a"), Body: make([]byte, 257<<10)})
		w.Must(b.Commit(w.ctx))
		// Session "b" must not be held up, even when more than a page of blocked "a" entries precedes its message.
		for i, id := range numbered("b", 4) {
			w.Must(inSessions(box, ids[30*i:30*i+30]...).Commit(w.ctx))
			w.Must(inSessions(box, id).Commit(w.ctx))
		}
		w.expectSession("b", numbered("b", 4)...)
		w.Must(inSessions(box, "a-last").Commit(w.ctx))
		time.Sleep(80 * time.Second)
		w.expectSession("a")
		if age, err := box.OldestAge(w.ctx); err != nil || age < 80*time.Second || w.Log.Count("message rejected", "message_id=too-large") != 2 {
			t.Errorf("the oldest age is %v (%v); want two rejections in the log: %s", age, err, w.Log)
		}

		var rejected struct {
			ID string `json:"id"`
		}
		w.Must(json.Unmarshal(w.query("IS_STRING(c.oneeffectOutbox.error)")[0], &rejected))
		_, err := w.items.DeleteItem(w.ctx, azcosmos.NewPartitionKeyString(customer), rejected.ID, nil)
		w.Must(err)
		time.Sleep(16 * time.Second)
		w.expectSession("a", append(ids, "a-last")...)
	})
}

// After a lost response, a repeated Commit recognises that its batch was applied, even if a later commit has
// already sent that batch's outbox entries (outgoing/Q5).
func TestOrdered_RepeatIsRecognisedAfterALaterCommit(t *testing.T) {
	run(t, func(w *world) {
		b := inSessions(w.open("shop", ordered), "a0")
		b.CreateItem(item("i"), nil)
		w.fault("cosmos", "batch", control.Rule{When: "after", Do: "drop", Nth: 2})
		if err := b.Commit(w.ctx); !errors.Is(err, outbox.ErrOutcomeUnknown) {
			t.Fatal(err)
		}
		other := w.open("other", ordered)
		w.Must(inSessions(other, "a1").Commit(w.ctx))
		w.expectSession("a", "a0", "a1")
		w.Must(b.Commit(w.ctx))

		// The outbox counts the commits whose messages were sent, and the repeated Commit must not count twice. If it
		// did, the commit of b1 would assume that b0 has been sent, and b1 would overtake it.
		w.Must(inSessions(w.cutOff(ordered), "b0").Commit(w.ctx))
		w.Must(inSessions(other, "b1").Commit(w.ctx))
		w.expectSession("b", "b0", "b1")
	})
}

// Ordered commits are numbered. If Cosmos DB rejects a batch and it is committed again, it gets a new number. Its
// message is therefore sent after those of the commits in between (outgoing/Q2).
func TestOrdered_RejectedBatchIsNumberedAgain(t *testing.T) {
	run(t, func(w *world) {
		b := inSessions(w.open("shop", ordered), "a1")
		b.DeleteItem("i", nil)
		if failed, ok := errors.AsType[*outbox.OperationError](b.Commit(w.ctx)); !ok || failed.Index != 0 || len(w.entries()) > 0 {
			t.Fatalf("got %v and the entries %s", failed, w.entries())
		}
		first := inSessions(w.cutOff(ordered), "a0")
		first.CreateItem(item("i"), nil)
		w.Must(first.Commit(w.ctx))
		w.Must(b.Commit(w.ctx))
		w.expectSession("a", "a0", "a1")
		if response, _ := b.Response(); len(response.OperationResults) != 1 || response.OperationResults[0].StatusCode != 204 {
			t.Errorf("want only the result of the delete, got %+v", response.OperationResults)
		}
	})
}

// A slow commit delays the next one by at most a second, and still succeeds. Session "a" tests this on an empty
// partition, where both commits also try to create the counter that orders the partition's messages.
func TestOrdered_SlowCommitIsPassedAndStillSucceeds(t *testing.T) {
	run(t, func(w *world) {
		box := w.open("shop", ordered)
		for _, session := range []string{"a", "b"} {
			hold, slow := w.fault("cosmos", "batch", control.Rule{Do: "hold", Nth: 2}), make(chan error)
			go func() { slow <- inSessions(box, session+"-slow").Commit(w.ctx) }()
			w.WaitReached(hold)
			if took := timed(func() { w.Must(inSessions(box, session).Commit(w.ctx)) }); took > time.Second {
				t.Errorf("the next commit took %v", took)
			}
			w.Release(hold, "go")
			w.Must(<-slow)
			w.expectSession(session, session, session+"-slow")
		}
	})
}

func TestOrdered_InvalidBatchChangesNothing(t *testing.T) {
	run(t, func(w *world) {
		box := w.open("shop", ordered)
		reject := func(b *outbox.Batch, fix string) {
			b.CreateItem(item("i"), nil)
			if err := b.Commit(w.ctx); !errors.Is(err, outbox.ErrRejected) || !strings.Contains(err.Error(), fix) || len(w.query("true")) > 0 {
				t.Errorf("got %v, want %q; stored: %s", err, fix, w.query("true"))
			}
		}
		for _, session := range []*string{nil, new("")} {
			b := inSessions(box, "a")
			b.Send("orders", &azservicebus.Message{SessionID: session})
			reject(b, "set SessionID")
		}
		reject(inSessions(box, numbered("a", 99)...), "room for 99")
		w.Must(inSessions(box, numbered("a", 99)...).Commit(w.ctx))
		w.expect("orders", 99, 1)
	})
}
