package sim

import (
	"errors"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// A projection rejects an event twice. Then -type-from is set, which changes the event's key, but the two dead letters
// keep the old key. The test then sends duplicates and repairs in various orders. Only one version of the event
// may be applied (receipt/R12, receipt/R13).
func TestTypeFrom_AppliesOneFormOfARejectedEvent(t *testing.T) {
	overdraft, deposit := posting{For: "1", Account: "a", Cents: -5}, posting{For: "9", Account: "a", Cents: 20}
	for name, edit := range map[string]posting{"in place": {For: "1", Account: "a", Cents: -4}, "moved": {For: "2", Account: "a", Cents: -4}} {
		for order, test := range map[string]struct {
			before, after func(w *world, letters []deadletter.Message)
			want          int64
		}{
			"duplicate, then repair": {nil, func(w *world, l []deadletter.Message) { w.book(deposit, overdraft); w.repairTo(l[0], edit) }, 15},
			"repair, then duplicate": {nil, func(w *world, l []deadletter.Message) {
				w.book(deposit)
				w.repairTo(l[0], edit)
				w.drain(ordersQueue)
				w.book(overdraft)
			}, 16},
			"rejected repair, then another": {nil, func(w *world, l []deadletter.Message) {
				w.repairTo(l[0], posting{For: "3", Account: "b", Cents: -1})
				w.drain(ordersQueue)
				w.book(deposit)
				w.repairTo(l[1], edit)
			}, 16},
			"a later letter, then an earlier one": {nil, func(w *world, l []deadletter.Message) {
				w.book(overdraft, deposit)
				w.repairTo(w.newestDead(ordersQueue), edit)
				w.drain(ordersQueue)
				w.repairTo(l[0], posting{For: "3", Account: "a", Cents: -1})
			}, 16},
			"the conflict of a duplicate is repaired": {
				func(w *world, l []deadletter.Message) { w.book(deposit); w.repairTo(l[0], edit) },
				func(w *world, _ []deadletter.Message) {
					w.book(overdraft)
					w.produce(ordersQueue, portalCopy(w.newestDead(ordersQueue), posting{For: "3", Account: "a", Cents: -1}.message().Body))
				}, 16,
			},
			"a repair is redelivered": {
				func(w *world, l []deadletter.Message) { w.book(deposit); w.repairTo(l[0], edit) },
				func(w *world, l []deadletter.Message) {
					if w.repairTo(l[0], edit); w.newestDead(ordersQueue).Reason == message.ReceiptConflict {
						w.t.Error("it conflicts with its own receipt")
					}
				}, 16,
			},
		} {
			t.Run(name+"/"+order, func(t *testing.T) {
				inStandaloneWorld(t, func(t *testing.T, w *world) {
					service := w.libraryWorker("worker-1", oneeffect.Config{})
					oneeffect.Project(service, postings, applyPosting)
					stop := w.run(service, nil)
					w.book(overdraft, overdraft)
					letters := w.wantDead("orders", deadletter.Safe, deadletter.Safe)
					if test.before != nil {
						test.before(w, letters)
						w.drain(ordersQueue)
					}
					stop()

					service = w.libraryWorker("worker-2", oneeffect.Config{TypeFrom: `"posting"`})
					states := oneeffect.Project(service, postings, applyPosting)
					w.run(service, nil)
					test.after(w, letters)
					w.drain(ordersQueue)
					wantBalance(t, states, test.want)
				})
			})
		}
	}
}

// An event is dead-lettered. Then -type-from is set, so its receipt key now depends on its type. A repair changes that
// type from "debit" to "credit". A worker sees only the repaired body, and so derives another key than for a resend of
// the event. Even so, the event and its repair must not both be applied (receipt/R13).
func TestTypeFrom_RepairWithAnotherTypeAppliesOneForm(t *testing.T) {
	overdraft, deposit, edit := posting{For: "1", Account: "a", Cents: -5}, posting{For: "9", Account: "a", Cents: 20}, posting{For: "1", Account: "a", Cents: 4}
	for name, test := range map[string]struct {
		since  []posting
		repair posting
		advice bool // the repair is rejected, and the test does what the error advises
		want   int64
	}{
		"a resend was applied":      {[]posting{deposit, overdraft}, edit, true, 15},
		"no resend":                 {nil, edit, true, 4},
		"the repair keeps its type": {[]posting{deposit}, posting{For: "1", Account: "a", Cents: -4}, false, 16},
	} {
		t.Run(name, func(t *testing.T) {
			inStandaloneWorld(t, func(t *testing.T, w *world) {
				service := w.libraryWorker("worker-1", oneeffect.Config{})
				oneeffect.Project(service, postings, applyPosting)
				stop := w.run(service, nil)
				w.book(overdraft)
				stop()
				service = w.libraryWorker("worker-2", oneeffect.Config{TypeFrom: `if .body.cents < 0 then "debit" else "credit" end`})
				states := oneeffect.Project(service, postings, applyPosting)
				w.run(service, nil)
				w.book(test.since...)
				time.Sleep(time.Minute)

				err := w.replayDead(test.repair.message().Body)
				if refused := err != nil && strings.Contains(err.Error(), "replay it unchanged"); refused != test.advice {
					t.Errorf("the repair: %v", err)
				} else if refused {
					w.Must(w.replayDead(nil))
					w.Must(w.replayDead(test.repair.message().Body))
				}
				wantBalance(t, states, test.want)
			})
		})
	}
}

// replayDead replays the first dead letter, if any, as taskctl does. It returns an error if the replay is rejected.
func (w *world) replayDead(body []byte) (refused error) {
	fleet, err := w.db.Fleet(w.t.Context())
	w.Must(err)
	op := &queues.Source{From: ordersQueue, Actor: "operator", Bus: w.bus, Claims: w.db.Claims(), Records: w.db.Finder(), Fleet: fleet, Timeout: time.Minute}
	page, err := firstLetters(w.t.Context(), op, deadletter.Filter{}, 1)
	if len(page) == 0 {
		return err
	}
	a := tasks.Action{Report: func(r tasks.Result, _ deadletter.Progress) { refused = r.Err }}
	a.IDs = []string{page[0].ID}
	_, err = op.Replay(w.t.Context(), a, deadletter.ReplayOptions{Body: body})
	w.drain(ordersQueue)
	return errors.Join(refused, err)
}
