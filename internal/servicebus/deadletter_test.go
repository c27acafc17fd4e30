package servicebus

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// deadLetter sends tasks and dead-letters them in order.
func (w *world) deadLetter(reason string, ids ...string) {
	w.t.Helper()
	stop := w.run(w.receiver(), func(context.Context, delivery.Delivery) delivery.Settlement {
		return delivery.Reject(reason, "why "+reason)
	})
	w.send("tasks", ids...)
	for _, id := range ids {
		w.await("dead-lettered", id, 0)
	}
	synctest.Wait()
	stop()
}

func idsOf(all []delivery.Dead) []string {
	var ids []string
	for _, d := range all {
		ids = append(ids, d.MessageID)
	}
	return ids
}

func TestBrowse_ReturnsInOrderWithoutRemoving(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		dead := w.client.DeadLetters("tasks")
		if none, err := dead.Browse(t.Context(), 0, 10); err != nil || len(none) > 0 {
			t.Fatalf("%v, %v, want none", none, err)
		}
		w.deadLetter("OutcomeUnknown", "a", "b", "c")
		for range 2 {
			all, err := dead.Browse(t.Context(), 0, 10)
			if err != nil || !slices.Equal(idsOf(all), []string{"a", "b", "c"}) {
				t.Fatalf("%v, %v", idsOf(all), err)
			}
			b := all[1]
			if b.Reason != "OutcomeUnknown" || b.Description != "why OutcomeUnknown" || b.CorrelationID != "b" || string(b.Body) != `{"task":"b"}` || b.EnqueuedAt.IsZero() {
				t.Errorf("%+v", b)
			}
			rest, err := dead.Browse(t.Context(), b.Sequence+1, 10)
			if err != nil || !slices.Equal(idsOf(rest), []string{"c"}) {
				t.Errorf("after b: %v, %v", idsOf(rest), err)
			}
			two, err := dead.Browse(t.Context(), 0, 2)
			if err != nil || !slices.Equal(idsOf(two), []string{"a", "b"}) {
				t.Errorf("two: %v, %v", idsOf(two), err)
			}
		}
	})
}

func TestBrowse_ReadsSeveralPages(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var ids []string
		for i := range browsePage + 30 {
			ids = append(ids, fmt.Sprintf("%03d", i))
		}
		w.deadLetter("OutcomeUnknown", ids...)
		all, err := w.client.DeadLetters("tasks").Browse(t.Context(), 0, 1000)
		if err != nil || !slices.Equal(idsOf(all), ids) {
			t.Errorf("%d dead letters, %v, want %d", len(all), err, len(ids))
		}
	})
}

func TestBrowse_TimesOutAndClassifiesErrors(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		_, err := w.client.DeadLetters("nothing").Browse(t.Context(), 0, 10)
		wantErr(t, err, message.ErrNotFound)
		w.deadLetter("OutcomeUnknown", "a")
		rule := w.arm(control.Rule{Match: control.Match{Operation: "peek"}, Do: "silence"})
		start := time.Now()
		_, err = w.client.DeadLetters("tasks").Browse(t.Context(), 0, 10)
		wantErr(t, err, message.ErrTransient)
		if took := time.Since(start); took > browseTimeout+DefaultSettleTimeout {
			t.Errorf("it took %v", took)
		}
		w.Disarm(rule)
		w.cutAll()
		if all, err := w.client.DeadLetters("tasks").Browse(t.Context(), 0, 10); err != nil || len(all) != 1 {
			t.Errorf("after the connection was lost: %v, %v", all, err)
		}
	})
}

func TestDiscard_RemovesOnlyMatches(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.deadLetter("OutcomeUnknown", "a", "b", "c", "d")
		dead := w.client.DeadLetters("tasks")
		removed, err := dead.Discard(t.Context(), func(d delivery.Dead) bool { return d.CorrelationID == "c" || d.CorrelationID == "d" }, 3)
		if err != nil || removed != 1 {
			t.Errorf("removed %d, %v, want c alone: d is the fourth", removed, err)
		}
		all, err := dead.Browse(t.Context(), 0, 10)
		if err != nil || !slices.Equal(idsOf(all), []string{"a", "b", "d"}) || all[0].DeliveryCount > 1 {
			t.Errorf("left %v, %v", all, err)
		}
		if removed, err := dead.Discard(t.Context(), func(delivery.Dead) bool { return true }, 100); err != nil || removed != 3 {
			t.Errorf("removed %d, %v, want the 3 that were abandoned", removed, err)
		}
		if removed, err := dead.Discard(t.Context(), func(delivery.Dead) bool { return true }, 100); err != nil || removed != 0 {
			t.Errorf("removed %d from an empty queue, %v", removed, err)
		}
	})
}

func TestDiscard_AbandonsTheRestAfterError(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.deadLetter("OutcomeUnknown", "a", "b", "c", "d")
		dead := w.client.DeadLetters("tasks")
		all := func(delivery.Dead) bool { return true }
		w.arm(control.Rule{Match: control.Match{Operation: "complete"}, Do: "answer", Condition: "com.microsoft:message-lock-lost", Nth: 2})
		removed, err := dead.Discard(t.Context(), all, 100)
		wantErr(t, err, message.ErrTransient)
		if removed != 1 {
			t.Errorf("removed %d, want a alone", removed)
		}
		start := time.Now()
		if removed, err := dead.Discard(t.Context(), all, 100); err != nil || removed != 2 || time.Since(start) > lock/2 {
			t.Errorf("removed %d, %v, after %v, want c and d at once", removed, err, time.Since(start))
		}
		time.Sleep(lock)
		if removed, err := dead.Discard(t.Context(), all, 100); err != nil || removed != 1 {
			t.Errorf("removed %d, %v, want b after its lock", removed, err)
		}
	})
}

// If several goroutines attached the link at once, all but one would wait on the SDK's
// mutex. Virtual time would stop, and this test would hang.
func TestDiscard_ReturnsTheOthersOverOneLink(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.deadLetter("OutcomeUnknown", "a", "b", "c", "d", "e")
		w.arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "attach"}, Do: "delay", Delay: control.Duration(10 * time.Millisecond)})
		dead := w.client.DeadLetters("tasks")
		for _, id := range []string{"e", "d"} { // d is reachable only if it was returned
			if n, err := dead.Discard(t.Context(), func(d delivery.Dead) bool { return d.MessageID == id }, 5); n != 1 || err != nil {
				t.Errorf("discard %s: removed %d, %v; want 1", id, n, err)
			}
		}
	})
}

func TestRemove_LeavesNoOtherDeadLetterLocked(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var ids []string
		for i := range 3 * discardPage {
			ids = append(ids, strconv.Itoa(i))
		}
		w.deadLetter("OutcomeUnknown", ids...)
		dead := w.client.DeadLetters("tasks")
		all, err := dead.Browse(t.Context(), 0, len(ids))
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range all[:discardPage] {
			if err := dead.Remove(t.Context(), []int64{d.Sequence}); err != nil {
				t.Fatal(err)
			}
		}
		if removed, err := dead.Discard(t.Context(), func(delivery.Dead) bool { return true }, 100); err != nil || removed != 2*discardPage {
			t.Errorf("removed %d, %v; want the remaining %d, none of them locked", removed, err, 2*discardPage)
		}
	})
}
