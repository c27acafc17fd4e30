package claim_test

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// held is a newly acquired claim of run 1, with an idempotent handler.
func held(change ...func(*claim.Claim)) *claim.Claim {
	c := &claim.Claim{
		ID: "82f3", Status: claim.StatusInProgress, Run: 1, Fence: 1, Owner: theirs, LeaseSeconds: 300, TaskType: "customer.create",
		Fingerprint: "sha256:asked", Starts: 1,
		Attempts: []claim.Attempt{{Fence: 1, Owner: theirs, At: begun}}, TTL: 2592000, Version: 1,
		Journal: journal.Journal{Plan: journal.Plan{Idempotent: true}, Pending: journal.Pending{Unrecorded: 1, FirstCallAt: begun}},
	}
	for _, f := range change {
		f(c)
	}
	return c
}

func completed(c *claim.Claim) {
	c.Status, c.Result = claim.StatusCompleted, &claim.Result{Ref: "/customers/7", Digest: "sha256:result"}
}
func failed(c *claim.Claim) {
	c.Status, c.Failure = claim.StatusFailed, &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectNone}
}
func cancelled(c *claim.Claim)     { c.Status = claim.StatusCancelled }
func released(c *claim.Claim)      { c.Released = true }
func nonIdempotent(c *claim.Claim) { c.Plan.Idempotent = false }
func callStarted(c *claim.Claim)   { c.Pending.CallStarted = true }
func otherTask(c *claim.Claim)     { c.Fingerprint = "sha256:other" }

func until(notBefore time.Time) func(*claim.Claim) {
	return func(c *claim.Claim) { c.NotBefore = notBefore }
}
func started(n int) func(*claim.Claim) { return func(c *claim.Claim) { c.Starts = n } }
func firstCall(at time.Time) func(*claim.Claim) {
	return func(c *claim.Claim) { c.Pending.FirstCallAt = at }
}

// request returns a request for run 1 with an idempotent handler, long before notAfter.
func request(change ...func(*claim.Request)) claim.Request {
	a := situation{run: 1, declaredKey: true, notAfter: future}.request()
	for _, f := range change {
		f(&a)
	}
	return a
}

func tooLate(a *claim.Request)       { a.NotAfter = requested.Add(-time.Second) }
func atLastMoment(a *claim.Request)  { a.NotAfter = requested }
func withoutKey(a *claim.Request)    { a.Plan.Idempotent = false }
func withAssertion(a *claim.Request) { a.Asserted = true }
func ofRun(n int) func(*claim.Request) {
	return func(a *claim.Request) { a.Run = n }
}

func TestAcquire_Cases(t *testing.T) {
	const current, ended = 305 * time.Second, 306 * time.Second
	over := func(reason, outcome string) string { return "over " + reason + " " + outcome }
	for _, test := range []struct {
		says    string
		current *claim.Claim
		age     time.Duration
		req     claim.Request
		want    string // the expected State.Kind, with any reason and effect
		fence   int64  // the claim's fence after the decision
		writes  bool
	}{
		// The first delivery creates the claim, and fences start at 1 (claim/C3).
		{"the first delivery is acquired with fence 1", nil, 0, request(), "granted", 1, true},
		{"the first delivery has acquired at the last moment", nil, 0, request(atLastMoment), "granted", 1, true},
		{"nothing is created for a message past notAfter", nil, 0, request(tooLate), "refused TooOld", 0, false},
		{"a non-idempotent first delivery is acquired", nil, 0, request(withoutKey), "granted", 1, true},
		// A request with the same key but a different payload is rejected in every state of the claim (claim/C7).
		{"another payload under the same key is rejected while the work runs", held(otherTask), 0, request(), "refused IdempotencyKeyReused", 1, false},
		{"another payload is rejected after the lease has ended", held(otherTask), ended, request(), "refused IdempotencyKeyReused", 1, false},
		{"another payload is rejected after completion", held(completed, otherTask), 0, request(), "refused IdempotencyKeyReused", 1, false},
		{"another payload is rejected after failure, also by a later run", held(failed, otherTask), 0, request(ofRun(2)), "refused IdempotencyKeyReused", 1, false},
		{"another payload is rejected after cancel", held(cancelled, otherTask), 0, request(), "refused IdempotencyKeyReused", 1, false},
		{"another payload of a message past notAfter is still another payload", held(otherTask), 0, request(tooLate), "refused IdempotencyKeyReused", 1, false},
		// A completed claim is never acquired again (claim/C2).
		{"a completed claim is returned again", held(completed), 0, request(), "done", 1, false},
		{"a completed claim is returned again however old", held(completed), 700 * time.Hour, request(tooLate), "done", 1, false},
		{"a completed claim is returned again to a later run", held(completed), ended, request(ofRun(2), withAssertion), "done", 1, false},
		{"a completed claim is returned again to a non-idempotent handler", held(completed), ended, request(withoutKey), "done", 1, false},
		{"a cancelled claim is not acquired", held(cancelled), ended, request(ofRun(2)), "withdrawn", 1, false},
		// A run's failure is final, so returning it needs no write (claim/C10).
		{"a failed claim is returned again to its own run", held(failed), ended, request(), over(message.DownstreamRejected, journal.EffectNone), 1, false},
		{"a failed claim is returned again to its own run past notAfter", held(failed), ended, request(tooLate), over(message.DownstreamRejected, journal.EffectNone), 1, false},
		// A replay gets a larger fence (claim/C3).
		{"a failed claim is re-opened by a later run", held(failed), 0, request(ofRun(2)), "granted", 2, true},
		{"a failed claim is not re-opened past notAfter", held(failed), 0, request(ofRun(2), tooLate), "refused TooOld", 1, false},
		// A claim with a valid lease gets no second holder (claim/C1). Only its age decides whether the lease is valid
		// (C6).
		{"a standing lease is busy", held(), 0, request(), "busy", 1, false},
		{"a lease is valid until its margin has passed too", held(), current, request(), "busy", 1, false},
		// A Date header that lags behind _ts gives a negative age (claim/C6).
		{"a record from the future is busy", held(), -time.Minute, request(), "busy", 1, false},
		{"a standing lease is busy past notAfter", held(), 0, request(tooLate), "busy", 1, false},
		{"a standing lease is busy for a later run", held(), 0, request(ofRun(2)), "busy", 1, false},
		{"a valid lease is busy after a non-idempotent call has started", held(nonIdempotent, callStarted), 0, request(withoutKey), "busy", 1, false},
		// A takeover gets a larger fence (claim/C3).
		{"a stale claim passes on with a larger fence", held(), ended, request(), "granted", 2, true},
		{"a stale non-idempotent claim passes on if no call has started", held(nonIdempotent), ended, request(withoutKey), "granted", 2, true},
		{"a released claim passes on at once", held(released), 0, request(), "granted", 2, true},
		{"a released claim waits for notBefore", held(released, until(requested.Add(time.Second))), 0, request(), "busy", 1, false},
		{"a released claim waits for notBefore, however old", held(released, until(requested.Add(time.Hour))), 400 * time.Hour, request(), "busy", 1, false},
		{"a released claim passes on at notBefore", held(released, until(requested)), 0, request(), "granted", 2, true},
		{"a released claim waits for notBefore past notAfter too", held(released, until(requested.Add(time.Hour))), 0, request(tooLate), "busy", 1, false},
		{"a non-idempotent call that was started is never made again", held(nonIdempotent, callStarted), ended, request(withoutKey), over(message.OutcomeUnknown, "unknown"), 2, true},
		{"… also when the handler is idempotent now", held(nonIdempotent, callStarted), ended, request(), over(message.OutcomeUnknown, "unknown"), 2, true},
		{"… also when an operator's assertion comes early", held(nonIdempotent, callStarted), ended, request(withAssertion), over(message.OutcomeUnknown, "unknown"), 2, true},
		{"… also past notAfter", held(nonIdempotent, callStarted), ended, request(tooLate), over(message.OutcomeUnknown, "unknown"), 2, true},
		{"a claim recorded idempotent cannot pass to a non-idempotent handler", held(), ended, request(withoutKey), over(message.OutcomeUnknown, "unknown"), 2, true},
		{"a claim recorded non-idempotent passes to an idempotent handler if no call has started", held(nonIdempotent), ended, request(), "granted", 2, true},
		{"the key window ends an idempotent claim", held(firstCall(requested.Add(keyMargin - keyWindow))), ended, request(), over(message.KeyWindowPassed, "unknown"), 2, true},
		{"the key window is valid a moment before", held(firstCall(requested.Add(keyMargin - keyWindow + 1))), ended, request(), "granted", 2, true},
		{"the key window does not apply to a non-idempotent claim", held(nonIdempotent, firstCall(requested.Add(-100*time.Hour))), ended, request(withoutKey), "granted", 2, true},
		{"past notAfter an idempotent claim fails, its effect unknown", held(), ended, request(tooLate), over(message.TooOld, "unknown"), 2, true},
		{"past notAfter a non-idempotent claim fails without effect", held(nonIdempotent), ended, request(withoutKey, tooLate), over(message.TooOld, "none"), 2, true},
		// A task that keeps killing its worker fails after MaxStarts starts (claim/C8).
		{"the eighth start is the last", held(started(7)), ended, request(), "granted", 2, true},
		{"a task that has killed eight workers ends", held(started(8)), ended, request(), over(message.AttemptsExhausted, "unknown"), 2, true},
		{"a non-idempotent task that has killed eight workers before any call ends without effect", held(nonIdempotent, started(8)), ended, request(), over(message.AttemptsExhausted, "none"), 2, true},
		{"a later run takes over what runs under an earlier one", held(), ended, request(ofRun(3)), "granted", 2, true},
	} {
		t.Run(test.says, func(t *testing.T) {
			next, v, write := claim.Acquire(test.current, test.age, test.req, ours, policy)
			got := v.Kind.String()
			switch v.Kind {
			case claim.Rejected:
				got += " " + v.Reason
			case claim.Failed:
				got += " " + v.Claim.Failure.Reason + " " + v.Claim.Failure.Outcome
			}
			if got != test.want || v.Claim.Fence != test.fence || write != test.writes {
				t.Errorf("%s, fence %d, write %t; want %s, fence %d, write %t", got, v.Claim.Fence, write, test.want, test.fence, test.writes)
			}
			if write && next.Owner != ours {
				t.Errorf("the record would belong to %s", next.Owner)
			}
		})
	}
}

// The starts and failures of an earlier run do not count against a replay (claim/C8).
func TestAcquire_LaterRunResetsCounters(t *testing.T) {
	ended := held(failed, started(8), callStarted, firstCall(begun))
	ended.Pending.Failures = 5
	next, _, _ := claim.Acquire(ended, 0, request(ofRun(2)), ours, policy)
	if next.Run != 2 || next.Starts != 1 || next.Pending.Failures != 0 || next.Pending.CallStarted || next.Failure != nil || next.Status != claim.StatusInProgress {
		t.Errorf("re-opened as %+v", next)
	}
	if !next.Pending.FirstCallAt.Equal(begun) {
		t.Errorf("firstCallAt became %v: the downstream has known the key since %v", next.Pending.FirstCallAt, begun)
	}
	next, _, _ = claim.Acquire(ended, 0, request(ofRun(2), withAssertion), ours, policy)
	if !next.Pending.FirstCallAt.Equal(requested) {
		t.Errorf("firstCallAt is %v: nothing was applied, so the key is used first at %v", next.Pending.FirstCallAt, requested)
	}
}

// On the task queue, a worker drops a message whose run is older than the claim's. On an existing queue, such a
// message may be the task's only one, so the worker uses it to continue the claim's run (claim/C24).
func TestAcquire_EarlierMessageJoinsALaterRunOnlyIfItMayBeTheLast(t *testing.T) {
	for _, test := range []struct {
		source claim.Source
		left   time.Duration // until the message's notAfter
		want   claim.Kind
	}{{claim.TaskQueue, time.Hour, claim.Replaced}, {claim.ExistingQueue, time.Hour, claim.Acquired}, {claim.ExistingQueue, -time.Hour, claim.Replaced}} {
		late, req := held(), request(ofRun(2))
		late.Run, req.Source, req.NotAfter = 3, test.source, requested.Add(test.left)
		if next, v, write := claim.Acquire(late, 306*time.Second, req, ours, policy); v.Kind != test.want || next.Run != 3 || write != (v.Kind == claim.Acquired) {
			t.Errorf("%+v: %s in run %d, write %t", test, v.Kind, next.Run, write)
		}
	}
}

func TestAcquire_TakeoverKeepsFirstCallAt(t *testing.T) {
	c := held(firstCall(begun))
	for fence := int64(2); fence < 6; fence++ {
		next, v, _ := claim.Acquire(c, time.Hour, request(withAssertion), ours, policy)
		if v.Kind != claim.Acquired || next.Fence != fence || !next.Pending.FirstCallAt.Equal(begun) {
			t.Fatalf("%s, fence %d, firstCallAt %v", v.Kind, next.Fence, next.Pending.FirstCallAt)
		}
		c = &next
	}
}

// The claim stores the length of its lease, so a deployment can safely change the configured length (claim/C1).
func TestAcquire_UsesStoredLeaseLength(t *testing.T) {
	long := held(func(c *claim.Claim) { c.LeaseSeconds = 600 })
	if _, v, _ := claim.Acquire(long, 605*time.Second, request(), ours, policy); v.Kind != claim.Busy {
		t.Errorf("after its 600 s and our margin of 5 s: %s, want busy", v.Kind)
	}
	next, v, _ := claim.Acquire(long, 606*time.Second, request(), ours, policy)
	if v.Kind != claim.Acquired || next.LeaseSeconds != 300 {
		t.Errorf("a second later: %s for %d s, want it acquired under our policy", v.Kind, next.LeaseSeconds)
	}
}

func TestKeyWindow_Passed(t *testing.T) {
	for _, test := range []struct {
		says string
		now  time.Duration // the time since the first call
		want bool
	}{
		{"at the first call", 0, false},
		{"a moment before the margin", keyWindow - keyMargin - 1, false},
		{"at the margin", keyWindow - keyMargin, true},
		{"at the end", keyWindow, true},
		{"long after", 100 * keyWindow, true},
	} {
		if got := (journal.KeyWindow{Length: keyWindow, Margin: keyMargin}).Passed(begun, begun.Add(test.now)); got != test.want {
			t.Errorf("%s: %t, want %t", test.says, got, test.want)
		}
	}
	if !(journal.KeyWindow{Length: keyWindow, Margin: keyMargin}).Passed(time.Time{}, begun) {
		t.Error("a claim that does not say when its key was first used would be called again")
	}
	if !(journal.KeyWindow{Length: 0, Margin: keyMargin}).Passed(begun, begun) {
		t.Error("a downstream that remembers nothing would be called again")
	}
}

func TestKind_String(t *testing.T) {
	for kind, want := range map[claim.Kind]string{
		0: "undecided", claim.Acquired: "granted", claim.Completed: "done", claim.Cancelled: "withdrawn", claim.Busy: "busy", claim.Failed: "over", claim.Rejected: "refused",
	} {
		if got := kind.String(); got != want {
			t.Errorf("kind %d is %q, want %q", kind, got, want)
		}
	}
}
