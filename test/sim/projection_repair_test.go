package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

func (w *world) repairTo(l deadletter.Message, p posting) {
	w.t.Helper()
	w.resubmit(ordersQueue, l, deadletter.ReplayOptions{Body: p.message().Body})
}

// receiptsOf returns the entity and outcome of each receipt that "taskctl find" shows for an event's key. It omits
// receipts that belong to the repair of another event.
func (w *world) receiptsOf(key string) string {
	fleet, err := w.db.Fleet(w.t.Context())
	w.Must(err)
	found, err := queues.Find(w.t.Context(), w.db.Finder(), fleet.Setups(), key)
	w.Must(err)
	var rows []string
	for _, f := range found {
		if of := f.Receipt.RepairOf; of != nil && !strings.HasSuffix(of.Key, " "+key) {
			continue
		}
		if f.Receipt.ReplacedBy != nil {
			f.Receipt.Outcome = "replaced"
		}
		rows = append(rows, f.Entity+" "+string(f.Receipt.Outcome))
	}
	return strings.Join(rows, ", ")
}

// Once an edit of an event is applied, a remaining copy of the original is not applied too (receipt/R13).
func TestProjectRepair_LeftoverOfTheOriginalIsAlreadyDone(t *testing.T) {
	overdraft := posting{For: "1", Account: "a", Cents: -5}
	for name, move := range map[string]func(*world, deadletter.Message){
		"repair": func(w *world, l deadletter.Message) { w.repairTo(l, posting{For: "2", Account: "b", Cents: 5}) },
		"resubmit": func(w *world, l deadletter.Message) {
			w.produce(ordersQueue, portalCopy(l, []byte(`{"for":"1","account":"b"}`)))
		},
	} {
		inStandaloneWorld(t, func(t *testing.T, w *world) {
			service := w.libraryWorker("worker-1", oneeffect.Config{})
			states := oneeffect.Project(service, postings, applyPosting)
			w.run(service, nil)
			w.book(overdraft, overdraft)
			letters := w.wantDead("orders", deadletter.Safe, deadletter.Safe)
			move(w, letters[0])
			w.drain(ordersQueue)
			w.book(posting{For: "funds", Account: "a", Cents: 100}, overdraft)
			w.resubmit(ordersQueue, letters[1], deadletter.ReplayOptions{})
			w.produce(ordersQueue, portalCopy(letters[1], letters[1].Body))
			w.repairTo(letters[1], posting{For: "1", Account: "c"})
			w.drain(ordersQueue)
			wantBalance(t, states, 100)
			leftover := w.wantDead("orders", deadletter.AlreadyDone, deadletter.AlreadyDone, deadletter.PayloadConflict)[1]
			if got := w.receiptsOf("1"); got != "a replaced, b applied" || !strings.Contains(leftover.Why, "replaced") {
				t.Errorf("%s: found %s, and the leftover is done because %s", name, got, leftover.Why)
			}
		})
	}
}

// An operator repairs an event by giving it another entity or key, and the projection rejects the repaired event too.
// A further repair can then restore the original entity and key (receipt/R13).
func TestProjectRepair_RejectedOneCanReturnToTheOriginal(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		states := w.project("worker-1", postings)
		overdraft := posting{For: "1", Account: "a", Cents: -5}
		w.book(posting{For: "other", Account: "b"}, overdraft)
		for _, p := range []posting{{For: "other", Account: "b", Cents: 1}, {For: "1", Account: "b", Cents: -5}, overdraft} {
			w.repairTo(w.newestDead(ordersQueue), p)
		}
		w.drain(ordersQueue)
		w.book(posting{For: "funds", Account: "a", Cents: 100})
		last := w.wantDead("orders", deadletter.Safe, deadletter.PayloadConflict, deadletter.Safe, deadletter.Safe)[3]
		w.resubmit(ordersQueue, last, deadletter.ReplayOptions{})
		w.drain(ordersQueue)
		wantBalance(t, states, 95)
		w.wantDead("orders", slices.Repeat([]deadletter.Verdict{deadletter.AlreadyDone}, 4)...)
	})
}

// An operator repairs rejected events by giving each the key of another rejected event. An event whose key was taken in
// this way can still be repaired, and each event is applied exactly once (receipt/R13).
func TestProjectRepair_AnotherEventTakesItsPlace(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		service := w.libraryWorker("worker-1", oneeffect.Config{})
		states := oneeffect.Project(service, postings, applyPosting)
		w.run(service, nil)
		w.book(posting{For: "x", Account: "a", Cents: -1}, posting{For: "y", Account: "a", Cents: -2}, posting{For: "z", Account: "a", Cents: -3})
		originals := w.inspectDead("orders")
		w.repairTo(originals[0], posting{For: "y", Account: "a", Cents: -1}) // the projection rejects this repair too
		w.drain(ordersQueue)
		w.repairTo(originals[1], posting{For: "z", Account: "a", Cents: 20})
		w.drain(ordersQueue)
		letters := w.wantDead("orders", deadletter.Safe, deadletter.AlreadyDone, deadletter.PayloadConflict, deadletter.Safe)
		if got := w.receiptsOf("x"); got != "a replaced" || letters[2].Repairable() != nil {
			t.Errorf("x has the receipts %s; the repair of z: %v", got, letters[2].Repairable())
		}
		w.resubmit(ordersQueue, letters[3], deadletter.ReplayOptions{})
		w.repairTo(letters[2], posting{For: "unused", Account: "a", Cents: 300})
		w.drain(ordersQueue)
		wantBalance(t, states, 319)
		w.wantDead("orders", slices.Repeat([]deadletter.Verdict{deadletter.AlreadyDone}, 4)...)
		for _, key := range []string{"x", "y", "z"} {
			if got := w.receiptsOf(key); strings.Count(got, "applied") != 1 {
				t.Errorf("%s has the receipts %s", key, got)
			}
		}
	})
}

// An operator's repair of an event is rejected after the producer's own correction has been applied, so the
// event takes effect only once (receipt/R13).
func TestProjectRepair_RefusedAfterTheProducersCorrection(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		w.project("worker-1", postings)
		w.book(posting{For: "1", Account: "a", Cents: -5}, posting{For: "1", Account: "a", Cents: 5})
		if err := w.wantDead("orders", deadletter.PayloadConflict)[0].Repairable(); err == nil || !strings.Contains(err.Error(), "may correct the other") {
			t.Errorf("its repair: %v", err)
		}
	})
}

// Two copies of an event without an entity are both repaired, and only one is applied (receipt/R13).
func TestProjectRepair_DuplicatesWithoutAnEntityAreAppliedOnce(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		states := w.project("worker-1", postings)
		w.book(posting{For: "1", Cents: 5}, posting{For: "1", Cents: 5})
		for i, l := range w.wantDead("orders", deadletter.Inert, deadletter.Inert) {
			w.repairTo(l, posting{For: "1", Account: postingAccounts[i], Cents: 5})
			w.drain(ordersQueue)
		}
		wantBalance(t, states, 5)
		w.wantDead("orders", deadletter.AlreadyDone, deadletter.AlreadyDone, deadletter.PayloadConflict)
	})
}

// A repair must not move an event to another container. The original's receipt stays in the first container, so it
// could not prevent a second effect in the other (receipt/R13).
func TestProjectRepair_StaysWhereTheOriginalIsGuarded(t *testing.T) {
	inStandaloneWorld(t, func(t *testing.T, w *world) {
		service := w.libraryWorker("worker-1", oneeffect.Config{})
		for _, name := range []string{"cash", "points"} {
			p := postings
			p.Type, p.Container = name, name
			oneeffect.Project(service, p, applyPosting)
		}
		w.run(service, nil)
		m := posting{For: "1", Account: "a", Cents: -5}.message()
		m.Subject = new("cash")
		w.produce(ordersQueue, m)
		l := w.newestDead(ordersQueue)
		l.Subject = "points"
		w.produce(ordersQueue, portalCopy(l, []byte(`{"for":"1","account":"a"}`)))
		if rejected := w.newestDead(ordersQueue); rejected.Reason != message.RepairRejected {
			t.Errorf("a resubmit to another container: the last dead letter is %s", rejected.Reason)
		}
		delete(l.Properties, delivery.PropertyReceipts) // the dead letters of release 0.2.0 lack this property
		l.Judge(nil, time.Now())
		if l.Repairable() == nil {
			t.Error("a dead letter that names no receipt can be repaired")
		}
	})
}
