package claim_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

var faultSeeds = flag.Uint64("fault-seeds", 2, "number of seeds for TestFaults_NeverGiveTwoHolders")

// observer checks what several workers do with one claim.
type observer struct {
	t   *testing.T
	hub *control.Hub
	mu  sync.Mutex // guards the rest

	working   string           // the worker that is running under a valid lease
	fences    map[int64]string // the owner of each acquired fence
	completed int
}

// startWork records that a worker has acquired the claim. It fails the test if another worker is still working, the
// fence was used before, or the claim is already completed.
func (r *observer) startWork(worker string, fence int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.working != "" {
		r.t.Errorf("C5: %s begins while %s still relies on its lease", worker, r.working)
	}
	if other, taken := r.fences[fence]; taken {
		r.t.Errorf("C3: fence %d was acquired by %s and to %s", fence, other, worker)
	}
	if r.completed > 0 {
		r.t.Errorf("C2: %s has acquired a completed claim", worker)
	}
	r.working, r.fences[fence] = worker, worker
}

// stopWork records that a worker has stopped working on the claim. Call it before another worker can acquire the claim,
// or startWork reports two holders.
func (r *observer) stopWork(worker string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.working == worker {
		r.working = ""
	}
}

func (r *observer) completes() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.completed++
}

// A claim never has two holders at once, and is completed once (claim/C1, C2, C3, C5, C9). Workers compete for one
// claim while responses are lost, and requests are dropped, delayed or applied late. A seed fixes the faults, but
// not the order in which the workers run.
func TestFaults_NeverGiveTwoHolders(t *testing.T) {
	for seed := range *faultSeeds {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				var managers [4]*claim.Manager
				for i := range managers {
					managers[i] = w.manager(fmt.Sprintf("worker-%d", i))
				}
				w.arm(control.Rule{Do: "delay", Delay: control.Duration(12 * time.Second), Late: true, Probability: 0.15, Seed: seed})
				w.arm(control.Rule{Do: "drop", Probability: 0.15, Seed: seed + 1000})
				w.arm(control.Rule{Do: "answer", Status: 429, Probability: 0.05, Seed: seed + 2000})
				w.arm(control.Rule{Do: "drop", When: "after", Probability: 0.15, Seed: seed + 3000})
				r := &observer{t: t, hub: w.hub, fences: map[int64]string{}}
				var all sync.WaitGroup
				for i, d := range managers {
					name := fmt.Sprintf("worker-%d", i)
					d.MaxStarts = 1000 // so that only a completion ends the task
					random := rand.New(rand.NewPCG(seed, uint64(i)))
					all.Go(func() { r.worker(t.Context(), d, name, random) })
				}
				all.Wait()
				for _, rule := range w.hub.Rules() {
					w.disarm(rule.Rule.Name)
				}
				if c := w.stored().Claim; c.Status != claim.StatusCompleted || r.completed > 1 {
					t.Errorf("completed %d times, and %+v is stored", r.completed, c)
				}
			})
		})
	}
}

// worker requests the claim until it is completed.
func (r *observer) worker(ctx context.Context, d *claim.Manager, name string, random *rand.Rand) {
	for range 4000 {
		lease, v, err := d.Acquire(ctx, task(again, func(a *claim.Request) { a.KeyWindow.Length = 10_000 * time.Hour }))
		switch {
		case err != nil:
			time.Sleep(10 * time.Second)
		case v.Kind == claim.Completed:
			return
		case v.Kind == claim.Busy:
			// Retry before the lease has expired, to check that an early request does not acquire the claim.
			time.Sleep(min(v.Wait, time.Duration(random.Int64N(int64(20*time.Second)))))
		case v.Kind == claim.Acquired:
			r.work(ctx, lease, name, random)
		default:
			r.t.Errorf("%s: %s %+v", name, v.Kind, v.Claim)
			return
		}
	}
	r.t.Errorf("%s has not seen the end", name)
}

// work is one attempt: it runs for a while, and ends in a random way.
func (r *observer) work(ctx context.Context, lease *claim.Lease, name string, random *rand.Rand) {
	defer lease.Close()
	r.startWork(name, lease.Claim().Fence)
	end := random.IntN(4)
	if end == 0 { // the worker is cut off from Cosmos DB, and keeps working until its lease expires
		time.Sleep(time.Duration(random.Int64N(int64(2 * time.Minute))))
		r.hub.Isolate(name)
		<-lease.Context().Done()
		r.stopWork(name)
		time.Sleep(time.Duration(random.Int64N(int64(time.Minute))))
		r.hub.Rejoin(name)
	} else {
		select {
		case <-time.After(time.Duration(random.Int64N(int64(12 * time.Minute)))):
		case <-lease.Context().Done():
		}
		r.stopWork(name)
	}
	if end < 3 {
		if _, err := lease.Release(ctx, journal.Pause{}); err != nil && !errors.Is(err, claim.ErrLost) && !errors.Is(err, context.DeadlineExceeded) {
			r.t.Errorf("%s releases: %v", name, err)
		}
		return
	}
	_, err := lease.Complete(ctx, claim.Result{Ref: name})
	switch {
	case err == nil:
		r.completes()
	case !errors.Is(err, claim.ErrLost) && !errors.Is(err, message.ErrUnknown):
		r.t.Errorf("%s completes: %v", name, err)
	}
}
