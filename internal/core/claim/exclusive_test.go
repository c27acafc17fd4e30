package claim_test

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

func withExclusiveKey(c *claim.Claim) { c.Exclusion.Key = "old" }
func bringsKey(r *claim.Request)      { r.ExclusiveKey = "new" }

func waitsForKey(c *claim.Claim) {
	withExclusiveKey(c)
	c.Release(journal.Pause{ExclusionWait: &journal.ExclusionWait{Holder: "other", Run: 1}})
}

func hasRead(c *claim.Claim) {
	c.Workflow = &journal.Workflow{Entries: []journal.Entry{{Name: "balance", Kind: journal.KindRead}}}
	c.Plan = journal.Plan{Steps: []journal.PlannedStep{{Name: "charge"}}, Idempotent: true, Workflow: true}
}

func hasContinued(c *claim.Claim) {
	hasRead(c)
	c.Continue("7", time.Now())
}

// A claim gets its key once it has no unsettled call, and keeps it until a repair (exclusive/X5).
func TestAcquire_StoresTheExclusiveKey(t *testing.T) {
	notCalled := func(c *claim.Claim) { c.Release(journal.Pause{NothingApplied: true}) }
	polls := func(c *claim.Claim) { c.Release(journal.Pause{Accepted: &journal.Operation{}}) }
	for _, test := range []struct {
		name    string
		current *claim.Claim
		req     claim.Request
		want    string
	}{
		{"a new claim", nil, request(bringsKey), "new"},
		{"a claim without a call", held(notCalled), request(bringsKey), "new"},
		{"an unsettled call", held(), request(bringsKey), ""},
		{"an operation", held(polls), request(bringsKey), ""},
		{"another key function", held(withExclusiveKey, notCalled), request(bringsKey), "old"},
		{"a worker without the option", held(withExclusiveKey), request(), "old"},
		{"a replay", held(withExclusiveKey, failed), request(bringsKey, ofRun(2)), "old"},
		{"a repair", held(withExclusiveKey, failed), request(bringsKey, ofRun(2), withPayload("other"), asRepair), "new"},
	} {
		next, s, _ := claim.Acquire(test.current, time.Hour, test.req, "owner", policy)
		if s.Kind != claim.Acquired || next.Exclusion.Key != test.want {
			t.Errorf("%s: %s with the key %q, want it acquired with %q", test.name, s.Kind, next.Exclusion.Key, test.want)
		}
	}
}

// What a claim reports about its key follows from its status and effect (exclusive/X3, exclusive/X7).
func TestClaim_ReportsItsExclusiveKey(t *testing.T) {
	with := func(effect string) func(*claim.Claim) { return failedWith(message.DownstreamRejected, effect) }
	for _, test := range []struct {
		name                 string
		claim                *claim.Claim
		waits, blocks, stale bool
	}{
		{name: "no claim"},
		{name: "running", claim: held(withExclusiveKey, hasRead)},
		{name: "waiting", claim: held(waitsForKey), waits: true},
		{name: "a cancelled waiter", claim: held(waitsForKey, cancelled)},
		{name: "a failed waiter with an earlier effect", claim: held(waitsForKey, with(journal.EffectPartial))},
		{name: "no effect", claim: held(withExclusiveKey, failed)},
		{name: "no effect after a read", claim: held(withExclusiveKey, hasRead, failed), stale: true},
		{name: "no effect after Continue", claim: held(withExclusiveKey, hasContinued, failed), stale: true},
		{name: "compensated after a read", claim: held(withExclusiveKey, hasRead, with(journal.EffectCompensated)), stale: true},
		{name: "partial after a read", claim: held(withExclusiveKey, hasRead, with(journal.EffectPartial)), blocks: true},
		{name: "unknown", claim: held(withExclusiveKey, with(journal.EffectUnknown)), blocks: true},
		{name: "unknown without a key", claim: held(with(journal.EffectUnknown))},
		{name: "a read without a key", claim: held(hasRead, failed)},
	} {
		c := test.claim
		if waits := c.Excluded(); waits != test.waits || exclusive.BlocksKey(c) != test.blocks || c.HasStaleRead() != test.stale {
			t.Errorf("%s: waits %t, blocks %t, stale %t; want %t, %t, %t", test.name, waits, exclusive.BlocksKey(c), c.HasStaleRead(), test.waits, test.blocks, test.stale)
		}
	}
}

// A repair with the same payload starts a task with a stale read again, and does so once (exclusive/X7).
func TestAcquire_StartsOverAfterAStaleRead(t *testing.T) {
	repair := func(run int, resubmitted bool) claim.Request {
		return request(bringsKey, ofRun(run), asRepair, func(r *claim.Request) {
			r.Source, r.Plan, r.Resubmitted = claim.ExistingQueue, journal.NoStep(), resubmitted
		})
	}
	stale := held(withExclusiveKey, hasRead, failed)
	running, s, _ := claim.Acquire(stale, time.Hour, repair(2, false), "owner", policy)
	if s.Kind != claim.Acquired || running.HasRead() || running.HasStaleRead() || running.KeyRun != 2 || running.Exclusion.Key != "new" {
		t.Fatalf("%s: %+v, want an empty journal under new keys", s.Kind, running)
	}
	if step, _ := running.PendingStep(); step.Name != "" {
		t.Errorf("the step %q is still pending", step.Name)
	}
	hasRead(&running)
	failedAgain := running
	failed(&failedAgain)
	for name, test := range map[string]struct {
		claim *claim.Claim
		req   claim.Request
	}{
		"a redelivery during the run": {&running, repair(2, false)},
		"a duplicate after a failure": {&failedAgain, repair(2, false)},
		"a resubmitted dead letter":   {stale, repair(2, true)},
		"a task without a key":        {held(hasRead, failed), repair(2, false)},
		"a task that has compensated": {held(withExclusiveKey, hasRead, failedWith(message.WorkflowFailed, journal.EffectCompensated)), repair(2, false)},
	} {
		if next, s, _ := claim.Acquire(test.claim, time.Hour, test.req, "owner", policy); !next.HasRead() || len(next.Repairs) != len(test.claim.Repairs) {
			t.Errorf("%s has started the task again: %s, %+v", name, s.Kind, next)
		}
	}
}

// After a stale read, only the whole task can be resolved (exclusive/X7).
func TestResolve_RefusesOneStepAfterAStaleRead(t *testing.T) {
	for _, test := range []struct {
		name      string
		claim     *claim.Claim
		all, want bool
	}{
		{"one step", held(withExclusiveKey, hasRead, failed), false, false},
		{"all steps", held(withExclusiveKey, hasRead, failed), true, true},
		{"one step without a key", held(hasRead, failed), false, true},
	} {
		_, write, err := claim.Resolve(*test.claim, claim.ResolveRequest{Run: 1, Ref: "found", All: test.all}, "operator", policy)
		if write != test.want || (err == nil) != test.want {
			t.Errorf("%s: write %t, %v; want write %t", test.name, write, err, test.want)
		}
	}
}

// A waiter is in doubt about no call until it has stored that it has the key (exclusive/X6).
func TestExclusionWait_IsRefreshedAndEnded(t *testing.T) {
	withEnv(t, func(t *testing.T, w *env) {
		m, start := w.manager("worker"), time.Now().UTC()
		lease := w.acquire(m, task(bringsKey))
		_, err := lease.Release(t.Context(), journal.Pause{ExclusionWait: &journal.ExclusionWait{Holder: "a", At: start, Run: 1}})
		w.Must(err)
		lease.Close()
		for _, test := range []struct {
			holder string
			after  time.Duration
			writes bool
		}{{"a", claim.ExclusionWaitRefresh - time.Second, false}, {"a", claim.ExclusionWaitRefresh, true}, {"b", claim.ExclusionWaitRefresh, true}} {
			before := w.stored()
			w.Must(m.RefreshExclusionWait(t.Context(), &before.Claim, test.holder, start.Add(test.after), start.Add(time.Hour)))
			if s := w.stored(); (s.ETag != before.ETag) != test.writes || !s.Claim.Excluded() || s.Claim.Exclusion.Wait.Holder != test.holder || s.Claim.Fence != 1 || s.Claim.InDoubt() {
				t.Errorf("%+v: got %+v", test, s)
			}
		}

		waiter := w.stored().Claim
		lease = w.acquire(m, task(again))
		w.Must(m.RefreshExclusionWait(t.Context(), &waiter, "c", start, start)) // from a delivery that has read the claim earlier
		if c := w.stored().Claim; c.InDoubt() || c.Exclusion.Wait.Holder != "b" {
			t.Errorf("after the acquisition: %+v", c)
		}
		deadline := start.Add(time.Hour)
		w.Must(lease.EndExclusionWait(t.Context(), deadline))
		if c := w.stored().Claim; !c.InDoubt() || c.Exclusion != (claim.Exclusion{Key: "new"}) || !c.Deadline.Equal(deadline) {
			t.Errorf("after the wait: %+v", c)
		}
	})
}

// An expiry clears the key of a task that has done nothing, and the next attempt has it again (exclusive/X9).
func TestFreeExpiredKey_OnlyBeforeTheTaskHasStarted(t *testing.T) {
	notCalled := func(c *claim.Claim) { c.Release(journal.Pause{NothingApplied: true}) }
	for name, test := range map[string]struct {
		stored *claim.Claim
		freed  bool
	}{
		"no call":             {held(withExclusiveKey, notCalled), true},
		"a waiter":            {held(waitsForKey), true},
		"held by a worker":    {held(withExclusiveKey, func(c *claim.Claim) { c.ForgetAttempts() }), false},
		"a call in doubt":     {held(withExclusiveKey, func(c *claim.Claim) { c.Release(journal.Pause{}) }), false},
		"an operation":        {held(withExclusiveKey, func(c *claim.Claim) { c.Release(journal.Pause{Accepted: &journal.Operation{}}) }), false},
		"a read":              {held(withExclusiveKey, hasRead, notCalled), false},
		"a rejected step":     {held(withExclusiveKey, hasRead, func(c *claim.Claim) { c.ReplaceNewest(journal.Entry{Rejection: &handler.Rejection{}}) }, notCalled), false},
		"an earlier round":    {held(withExclusiveKey, hasContinued, notCalled), false},
		"an unfinished child": {held(withExclusiveKey, notCalled, func(c *claim.Claim) { c.Children.Open = 1 }), false},
	} {
		t.Run(name, func(t *testing.T) {
			withEnv(t, func(t *testing.T, w *env) {
				m, outdated := w.manager("worker"), held(withExclusiveKey, notCalled)
				_, err := m.Store.Record(test.stored.ID).Create(t.Context(), *test.stored)
				w.Must(err)
				w.Must(m.FreeExpiredKey(t.Context(), outdated))
				s, err := m.StoredOnPrimary(t.Context(), test.stored.ID)
				w.Must(err)
				if exclusive.Free("old", s) != test.freed || s.Claim.Excluded() {
					t.Fatalf("got %+v, want it freed: %t", s.Claim, test.freed)
				}
				next, state, _ := claim.Acquire(&s.Claim, 0, request(bringsKey), "owner", policy)
				if test.freed && (state.Kind != claim.Acquired || next.Exclusion != claim.Exclusion{Key: "new"} || !next.InDoubt()) {
					t.Errorf("the next attempt is %s with %+v, want the key and a record that it may call", state.Kind, next)
				}
			})
		})
	}
}
