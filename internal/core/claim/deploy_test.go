package claim_test

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// If a step may already have been applied, a worker acquires the claim only if its handler still declares that
// step (claim/C11).
func TestAcquire_WaitsForTheRecordedPlan(t *testing.T) {
	c := held(released, func(c *claim.Claim) { c.Plan.Steps = []journal.PlannedStep{{Name: "charge"}} })
	for step, want := range map[string]claim.Kind{"charge": claim.Acquired, "payment": claim.Busy} {
		req := request(func(a *claim.Request) { a.Plan.Steps = []journal.PlannedStep{{Name: step}} }, dueInADay)
		if _, v, _ := claim.Acquire(c, 0, req, ours, policy); v.Kind != want {
			t.Errorf("step %s: %s, want %s", step, v.Kind, want)
		}
	}
}

func dueInADay(r *claim.Request) {
	r.Deadlines = claim.Deadlines{Deadline: requested.Add(day), NotAfter: requested.Add(message.TaskLifetime)}
}

// A task waits for a worker with its previous handler until the deadline that the API shows (claim/C11).
func TestAcquire_WaitsForTheRecordedPlanUntilTheDeadlineThatIsShown(t *testing.T) {
	for _, length := range []time.Duration{0, time.Hour} {
		c := held(released, func(c *claim.Claim) {
			c.Plan.Steps, c.Deadline = []journal.PlannedStep{{Name: "charge"}}, requested.Add(36*time.Hour)
		})
		req := request(dueInADay, func(r *claim.Request) {
			r.Plan.Steps, r.Deadlines.Length = []journal.PlannedStep{{Name: "payment"}}, length
		})
		req.NotAfter = req.Deadlines.NotAfter
		parked, _, _ := claim.Acquire(c, 0, req, ours, policy)
		shown := req.Deadlines.DeadlineOf(&parked, requested)
		for at, want := range map[time.Time]claim.Kind{shown: claim.Busy, shown.Add(time.Second): claim.Failed} {
			req.Now = func() time.Time { return at }
			if _, v, _ := claim.Acquire(&parked, 0, req, ours, policy); v.Kind != want {
				t.Errorf("deadline of %v: %s at %v after the one shown, want %s", length, v.Kind, at.Sub(shown), want)
			}
		}
	}
}

// A safe replay runs even after the key window has passed. It starts a new window under the same key (claim/C14).
func TestAcquire_LateSafeReplayGetsANewKeyWindow(t *testing.T) {
	c := held(failed, firstCall(requested.Add(-48*time.Hour)))
	next, v, _ := claim.Acquire(c, 0, request(ofRun(2)), ours, policy)
	if c.Replay(requested) != claim.ReplaySafe || v.Kind != claim.Acquired || !next.Pending.FirstCallAt.Equal(requested) || next.Key(next.ID, "") != c.ID {
		t.Errorf("eligibility %d, %s, firstCallAt %v, key %s", c.Replay(requested), v.Kind, next.Pending.FirstCallAt, next.Key(next.ID, ""))
	}
}

// A replay resets a FirstCallAt that lies in the future to the current time (claim/C14).
func TestAcquire_ReplayRestartsAKeyWindowThatStartsInTheFuture(t *testing.T) {
	c := held(failed, firstCall(requested.Add(time.Hour)))
	if next, v, _ := claim.Acquire(c, 0, request(ofRun(2)), ours, policy); v.Kind != claim.Acquired || !next.Pending.FirstCallAt.Equal(requested) {
		t.Errorf("%s, firstCallAt %v", v.Kind, next.Pending.FirstCallAt)
	}
}

// After a deployment, a task may wait for a worker with the previous version of its handler. The reconciler does
// not resend such a task as long as its retry messages keep arriving (claim/C11).
func TestExamine_ResendsATaskThatWaitsForItsPreviousHandlerOnlyIfItsMessageIsLost(t *testing.T) {
	req := request(dueInADay, func(r *claim.Request) {
		r.Plan.Steps, r.Source = []journal.PlannedStep{{Name: "payment"}}, claim.TaskQueue
	})
	e := claim.Execution{ID: req.ID, Run: 1, NotAfter: req.Deadlines.NotAfter, Now: requested}
	for _, interval := range []time.Duration{10 * time.Second, 299 * time.Second, 5 * time.Minute} {
		c, _, _ := claim.Acquire(held(released, func(c *claim.Claim) { c.Plan.Steps = []journal.PlannedStep{{Name: "charge"}} }), 0, req, ours, policy)
		var age time.Duration
		writes, attempts := 0, len(c.Attempts)
		for range time.Hour / interval {
			age += interval
			if _, found, _ := claim.Examine(&c, age, e, ours, policy); found != claim.FoundRunning {
				t.Fatalf("with a retry every %v, the reconciler finds %s at an age of %v", interval, found, age)
			}
			if next, _, write := claim.Acquire(&c, age, req, ours, policy); write {
				c, age, writes = next, 0, writes+1
			}
		}
		if writes > 12 || len(c.Attempts) != attempts {
			t.Errorf("with a retry every %v, an hour costs %d writes and %d attempts", interval, writes, len(c.Attempts)-attempts)
		}
		if _, found, _ := claim.Examine(&c, 15*time.Minute, e, ours, policy); found != claim.FoundAbandoned {
			t.Errorf("without a message, the reconciler finds %s", found)
		}
	}
}
