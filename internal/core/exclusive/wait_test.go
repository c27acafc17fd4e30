package exclusive_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/journal"
	"oneeffect/test/fixture"
)

// waitingRoom is a process with one slot, and a key that has just been taken.
type waitingRoom struct {
	*fixture.Fixture
	keys     *exclusive.Keys
	holder   claim.Claim
	held     exclusive.Item
	limiter  *concurrency.Limiter
	stopping chan struct{}
	deadline time.Time // of each wait
}

// waitEnd is how a call of Wait has ended.
type waitEnd struct{ after, delay time.Duration }

func inWaitingRoom(t *testing.T, test func(*testing.T, *waitingRoom)) {
	fixture.Run(t, fixture.Options{}, func(t *testing.T, f *fixture.Fixture) {
		db := f.OpenCosmos("waiter")
		r := &waitingRoom{
			Fixture: f, keys: &exclusive.Keys{Store: db.ExclusiveKeys(), Claims: &claim.Manager{Store: db.Claims(), Timeout: time.Second}},
			holder:  claim.Claim{ID: "holder", TTL: -1, Status: claim.StatusInProgress, Exclusion: claim.Exclusion{Key: exclusive.Hash("a")}},
			limiter: concurrency.NewLimiter(1, nil), stopping: make(chan struct{}), deadline: time.Now().Add(time.Hour),
		}
		_, err := db.Claims().Record(r.holder.ID).Create(t.Context(), r.holder)
		f.Must(err)
		r.held, err = r.keys.Take(t.Context(), &r.holder, time.Now())
		f.Must(err)
		test(t, r)
	})
}

// wait starts a waiter whose message has the given age, and returns once it is parked or has ended.
func (r *waitingRoom) wait(ctx context.Context, t *testing.T, age time.Duration) <-chan waitEnd {
	now, end := time.Now(), make(chan waitEnd, 1)
	slot := &concurrency.Slot{Limiter: r.limiter, Stopping: r.stopping, Lock: concurrency.Lock{Since: now, Duration: 5 * time.Minute}}
	d := &delivery.Delivery{Metadata: delivery.Metadata{OriginalEnqueuedAt: now.Add(-age)}, LockedAt: now, Received: now, Slot: slot}
	wait := journal.ExclusionWait{Holder: r.holder.ID, At: now, Since: now.Add(-age), Until: r.deadline}
	c := &claim.Claim{ID: fmt.Sprint("waiter-", age), Exclusion: claim.Exclusion{Key: r.holder.Exclusion.Key, Wait: wait}}
	go func() {
		r.limiter.Occupy(1)
		defer r.limiter.Free(1)
		slot.Enter()
		defer slot.Exit()
		delay, err := r.keys.Wait(ctx, d, c, r.held, r.deadline)
		if err != nil {
			t.Error(err)
		}
		end <- waitEnd{time.Since(now), delay}
	}()
	synctest.Wait()
	return end
}

func TestWait_HolderInTheProcessWakesOnlyTheOldest(t *testing.T) {
	inWaitingRoom(t, func(t *testing.T, r *waitingRoom) {
		young, old := r.wait(t.Context(), t, 0), r.wait(t.Context(), t, time.Second)
		if used, _ := r.limiter.Usage(); used != 0 {
			t.Errorf("the waiters use %d slots", used)
		}
		r.holder.Status = claim.StatusCompleted
		r.Must(r.keys.Leave(t.Context(), r.holder, r.held))
		if end := <-old; end != (waitEnd{}) {
			t.Errorf("the oldest waiter ended with %+v, want it to try at once", end)
		}
		if end := <-young; end.after == 0 || end.after > time.Second || end.delay != 0 {
			t.Errorf("the next waiter ended with %+v, want it to find the key free after a pause", end)
		}
	})
}

func TestWait_OnlyTheFirstLooksForAHolderElsewhere(t *testing.T) {
	inWaitingRoom(t, func(t *testing.T, r *waitingRoom) {
		var ends []<-chan waitEnd
		for age := range 20 { // each becomes the first in turn
			ends = append(ends, r.wait(t.Context(), t, time.Duration(age)*time.Millisecond)) // the resolution of Service Bus
		}
		before := r.Hub.Last()
		time.Sleep(10 * time.Second)
		if reads := len(r.Hub.Events(before)); reads > 40 {
			t.Errorf("%d requests in ten seconds", reads)
		}
		r.Must(r.keys.Store.Delete(t.Context(), r.holder.Exclusion.Key, r.held.ETag))
		last := 10 * time.Second
		for _, ended := range slices.Backward(ends) {
			end := <-ended
			if end.after <= last || end.after > last+2*time.Second || end.delay != 0 {
				t.Errorf("a waiter ended with %+v, want it to find the key free soon after %v", end, last)
			}
			last = end.after
		}
	})
}

func TestWait_EndsWithADelay(t *testing.T) {
	for name, test := range map[string]struct {
		before, after func(*waitingRoom, context.CancelFunc)
		first, second time.Duration // when the two waiters end
	}{
		"the key stays held": {first: 30 * time.Second, second: 30 * time.Second},
		"shutdown":           {after: func(r *waitingRoom, _ context.CancelFunc) { close(r.stopping) }},
		"cancelled context":  {after: func(_ *waitingRoom, cancel context.CancelFunc) { cancel() }},
		"long holder":        {before: func(*waitingRoom, context.CancelFunc) { time.Sleep(30 * time.Second) }},
		"deadline": {
			before: func(r *waitingRoom, _ context.CancelFunc) { r.deadline = time.Now().Add(5 * time.Second) },
			first:  5 * time.Second, second: 5 * time.Second,
		},
		"failed read": {
			after: func(r *waitingRoom, _ context.CancelFunc) {
				time.Sleep(300 * time.Millisecond)
				r.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "read"}, Do: "answer", Status: 400})
			},
			first: 500 * time.Millisecond, second: 750 * time.Millisecond,
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWaitingRoom(t, func(t *testing.T, r *waitingRoom) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if test.before != nil {
					test.before(r, cancel)
				}
				ends := []<-chan waitEnd{r.wait(ctx, t, time.Second), r.wait(ctx, t, 0)}
				if test.after != nil {
					test.after(r, cancel)
				}
				for i, want := range []time.Duration{test.first, test.second} {
					if end := <-ends[i]; end.after != want || end.delay < time.Second || end.delay > max(time.Until(r.deadline), time.Second) {
						t.Errorf("waiter %d ended with %+v, want a delay after %v", i, end, want)
					}
				}
			})
		})
	}
}

func TestWait_DelayGrowsWithTheWait(t *testing.T) {
	inWaitingRoom(t, func(t *testing.T, r *waitingRoom) {
		time.Sleep(time.Minute)
		for waited, want := range map[time.Duration]time.Duration{0: 8 * time.Second, time.Minute: 20 * time.Second, time.Hour: 75 * time.Second} {
			if end := <-r.wait(t.Context(), t, waited); (end.delay - want).Abs() > want/5 {
				t.Errorf("the delay after %v is %v, want about %v", waited, end.delay, want)
			}
		}
	})
}
