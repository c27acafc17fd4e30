package retention

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/sweeper"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/queues"
)

// After -keep no item has the person's data, and no resend has an effect (claim/C45, claim/C46, sweeper/S1).
func TestKeep_RemovesTheDataAndLeavesTheProof(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		large, family, signalled, stopped, marked := orderOf(completes), orderOf(splits), orderOf(waits), orderOf(waits), orderOf("marked")
		large.Large, stopped.Key = true, "stopped-"+person
		all := []order{large, family, signalled, stopped, orderOf(undone), orderOf(halfDone)}
		s.send(all...)
		s.Must(s.Signal(s.Context(), oneeffect.Signal{Key: signalled.Key, MessageType: "order", Name: "go", Value: person}))
		s.Must(s.Cancel(s.Context(), stopped.ref()))
		s.discard(orderOf(halfDone))
		s.discard(orderOf(undone))
		s.operate(func(source *queues.Source) error {
			_, err := (&claim.Manager{Store: source.Claims, Timeout: time.Minute}).MarkDone(s.Context(),
				claim.Claim{ID: marked.claimID(), Status: claim.StatusInProgress, Run: 1, Origin: &claim.Origin{Consumer: "orders", Type: "order", Key: marked.Key}}, claim.Cancellation{Reason: person})
			return err
		})
		time.Sleep(moment)
		effects := s.counted()

		s.sweepAfter(keep - time.Hour)
		s.expectItems(markers, 0)
		s.sweepAfter(time.Hour)
		s.expectItems(attachments, 0)
		s.expectItems(markers, 9)
		if found := s.Search(person); len(found) > 0 {
			t.Errorf("the person's data remains in %q", found)
		}
		for _, text := range s.items(claims) {
			if len(text) > 800 {
				t.Errorf("a marker has %d bytes: %s", len(text), text)
			}
		}

		s.sweepAfter(31 * day) // the timers of the two waits arrive
		s.sweepAfter(5 * year)
		s.send(append(all, marked)...)
		s.expectEffects(effects)
		if reasons := s.letters(); len(reasons) > 0 {
			t.Errorf("the dead letters are %q", reasons)
		}
		for _, o := range all[:3] {
			s.expect(o, oneeffect.StatusCompleted, oneeffect.EffectApplied, true)
		}
		s.expect(stopped, oneeffect.StatusCancelled, oneeffect.EffectPartial, true)
		s.expect(orderOf(halfDone), oneeffect.StatusCancelled, oneeffect.EffectPartial, true)
		s.expect(orderOf(undone), oneeffect.StatusCancelled, oneeffect.EffectCompensated, true)
		if got, err := s.Get(s.Context(), marked.ref()); err != nil || !got.DoneElsewhere || !got.Expired {
			t.Errorf("the mark is %+v: %v", got, err)
		}
	})
}

func TestMarker_IsUnderstoodByEveryReader(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		o, ctx := orderOf(completes), s.Context()
		s.send(o)
		effects := s.counted()
		s.sweepAfter(5 * year)
		other := o
		other.Course = waits
		if s.send(other); !slices.Equal(s.letters(), []string{message.IdempotencyKeyReused}) {
			t.Errorf("another payload has left the dead letters %q", s.letters())
		}
		if s.discard(o); len(s.letters()) > 0 {
			t.Error("the key does not select the dead letter")
		}
		if _, err := s.Start(ctx, oneeffect.Start{Key: o.Key, Type: "order", Payload: other}); !errors.Is(err, oneeffect.ErrStartRejected) {
			t.Errorf("a start with another payload: %v", err)
		}
		ref, err := s.Start(ctx, oneeffect.Start{Key: o.Key, Type: "order", Payload: o})
		s.Must(err)
		if got, err := s.Wait(ctx, ref); err != nil || got.Status != oneeffect.StatusCompleted || !got.Expired {
			t.Errorf("the wait returns %+v and %v", got, err)
		}
		if err := s.Signal(ctx, oneeffect.Signal{Key: o.Key, MessageType: "order", Name: "go", Value: ""}); err == nil {
			t.Error("the signal is accepted")
		}
		if err := s.Cancel(ctx, ref); !errors.Is(err, oneeffect.ErrTaskCompleted) {
			t.Errorf("the cancel returns %v", err)
		}
		s.Must(s.Erase(ctx, ref))
		for listed, err := range s.List(ctx, oneeffect.TaskFilter{}) {
			t.Errorf("the list has %+v, %v", listed, err)
		}
		s.operate(func(source *queues.Source) error {
			ended, err := source.Records.Endings(ctx, "orders", time.Hour)
			if len(ended.Tasks) > 0 {
				t.Errorf("the overview counts %+v", ended.Tasks)
			}
			return err
		})
		s.sweepAfter(5 * year)
		s.send(o)
		s.expect(o, oneeffect.StatusCompleted, oneeffect.EffectApplied, true)
		s.expectEffects(effects)
	})
}

// A half-done task keeps its large results and its children, so that it can be finished after years (claim/C45, claim/C46).
func TestKeep_LeavesAHalfDoneTaskWhole(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		o := orderOf(splits)
		o.Large = true
		s.send(o)
		time.Sleep(moment)
		effects := s.counted()
		for range 3 {
			s.sweepAfter(2 * year)
		}
		s.expectItems(markers, 0)
		s.expectItems(attachments, 3)
		s.expect(o, oneeffect.StatusFailed, oneeffect.EffectPartial, false)
		s.reopen()
		s.replay(o)
		effects["ship "+o.Key]++
		s.expectEffects(effects)
		s.sweepAfter(keep)
		s.expectItems(markers, 3)
		s.expectItems(attachments, 0)
	})
}

func TestKeep_FreesAnExclusiveKeyOnlyOnceItsHolderIsEnded(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		holder, next := orderOf(halfDone), orderOf(completes)
		holder.Account, next.Account = "7", "7"
		s.send(holder)
		s.sweepAfter(year)
		if s.send(next); s.counted()["charge "+next.Key] != 0 {
			t.Error("a task has taken the key of a half-done one")
		}
		s.Must(s.Cancel(s.Context(), oneeffect.Ref{Key: next.Key, MessageType: "account"}))
		s.Must(s.Cancel(s.Context(), oneeffect.Ref{Key: holder.Key, MessageType: "account"}))
		s.sweepAfter(keep)
		next.Key = "later"
		if s.send(next); s.counted()["ship later"] != 1 {
			t.Error("the marker keeps its key")
		}
	})
}

// The operator may replay the dead letter that the resend has brought back (claim/C46).
func TestKeep_SparesADiscardedTaskThatWasSentAgain(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		o := orderOf(halfDone)
		s.send(o)
		s.discard(o)
		s.pass(keep - day)
		s.send(o)
		s.sweepAfter(year)
		s.expect(o, oneeffect.StatusFailed, oneeffect.EffectPartial, false)
		s.discard(o)
		s.sweepAfter(keep - day)
		s.expect(o, oneeffect.StatusFailed, oneeffect.EffectPartial, false)
		s.sweepAfter(day)
		s.expect(o, oneeffect.StatusCancelled, oneeffect.EffectPartial, true)
	})
}

func TestKeep_LetsWhatProvesNothingExpire(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		small, large := orderOf(declined), orderOf(declined)
		large.Key, large.Large = "large", true
		s.send(small, large)
		s.Must(s.Cancel(s.Context(), orderOf("early cancel").ref()))
		s.Must(s.Signal(s.Context(), oneeffect.Signal{Key: "early signal", MessageType: "order", Name: "go", Value: person}))
		s.sweepAfter(keep + time.Hour)
		s.expectItems(claims, 2)
		s.expectItems(attachments, 0)
		s.pass(claim.EarlyRetention)
		s.expectItems(claims, 0)
		s.reopen()
		s.send(small)
		s.expect(small, oneeffect.StatusCompleted, oneeffect.EffectApplied, false)
	})
}

// A claim has its own -keep, which any worker applies (sweeper/S1).
func TestKeep_AppliesToARetiredQueue(t *testing.T) {
	withShop(t, oneeffect.Config{Keep: 40 * day}, func(s *shop) {
		s.send(orderOf(completes), orderOf(undone))
		s.config.Queue, s.config.Consumer, s.config.Keep = "others", "others", 90*day
		s.sweepAfter(39 * day)
		s.expectItems(markers, 0)
		s.stop()
		time.Sleep(2 * day)
		overdue := func() bool {
			id, err := sweeper.Overdue(s.Context(), s.OpenCosmos("doctor").Finder(), "")
			s.Must(err)
			return id != ""
		}
		if !overdue() {
			t.Error("no data counts as overdue")
		}
		s.start()
		time.Sleep(moment)
		if s.expectItems(markers, 2); overdue() {
			t.Error("the markers count as overdue")
		}
	})
}

// The claims of 0.8.0 are extended, finished or not, and their data still goes on time (claim/C48).
func TestKeep_ExtendsClaimsThatWouldExpire(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		stuck := orderOf(halfDone)
		stuck.Large = true
		all := []order{orderOf(completes), orderOf(splits), orderOf(waits), orderOf(undone), stuck}
		s.send(append(all, orderOf(declined))...)
		time.Sleep(moment)
		effects := s.counted()
		s.storeAsRelease()
		s.sweepAfter(20 * day)
		s.expectItems(markers, 0)
		s.operate(func(source *queues.Source) error {
			ended, err := source.Records.Endings(s.Context(), "orders", time.Hour)
			if len(ended.Tasks) > 0 {
				t.Errorf("the overview counts %+v", ended.Tasks)
			}
			return err
		})
		s.sweepAfter(10*day + time.Hour)
		s.expectItems(markers, 5)
		s.expectItems(claims, 7)
		s.pass(5 * year)
		s.send(all...)
		s.expectEffects(effects)
		s.expectItems("STARTSWITH(c.id, '~value:')", 1)
	})
}

// A cancel or discard before the first sweep must not give a claim of 0.8.0 its long time to live as its -keep (claim/C48).
func TestKeep_AppliesToWhatAnOperatorHasEndedBeforeItsExtension(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		family := order{Key: person, Course: splits, Large: true}
		s.send(orderOf(waits), family)
		time.Sleep(moment)
		s.storeAsRelease()
		s.Must(s.Cancel(s.Context(), orderOf(waits).ref()))
		s.discard(family)
		s.sweepAfter(keep + time.Hour)
		s.expectItems(markers, 4)
	})
}

// After years, children and parents are due at once, and one sweep replaces them all.
func TestKeep_ReplacesOverdueFamiliesInOneSweep(t *testing.T) {
	withShop(t, oneeffect.Config{}, func(s *shop) {
		for i := range 10 {
			s.send(order{Key: fmt.Sprint(i), Course: splits})
		}
		time.Sleep(moment)
		s.sweepAfter(5 * year)
		s.expectItems(markers, 30)
	})
}
