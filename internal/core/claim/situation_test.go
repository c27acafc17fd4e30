package claim_test

import (
	"encoding/json/jsontext"
	"flag"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

var policy = claim.Policy{
	Lease: 300 * time.Second, OwnerMargin: 10 * time.Second, ChallengerMargin: 5 * time.Second,
	MaxStarts: 8, Retention: 30 * 24 * time.Hour,
}

const (
	keyWindow = 24 * time.Hour
	keyMargin = 15 * time.Minute
	ours      = "worker-2/77aa/01"
	theirs    = "worker-1/5f3a/91"
)

// requested is the time of a request, and begun is the time of the first acquisition, by the clock of Service Bus.
var (
	requested = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	begun     = requested.Add(-time.Hour)
)

// situation is one combination of the inputs of Acquire. The stored claim, if any, is always in run 2 with fence
// 4.
type situation struct {
	status      claim.Status // "" if no claim exists
	samePayload bool         // the fingerprints are equal
	run         int          // the message's run
	age         age
	released    bool
	notBefore   moment
	declaredKey bool
	recordedKey bool
	callStarted bool
	window      moment // the end of the key window, minus its margin
	notAfter    moment
	starts      int
	asserted    bool
	step        stepRelation
	unknown     bool // the stored failure records an unknown effect
}

// stepRelation specifies whether the stored claim and the handler name the same step as the non-idempotent one.
type stepRelation int

const (
	noSteps       stepRelation = iota // the task is one call
	sameStep                          // the claim and the handler name the same step
	anotherStep                       // the claim and the handler name different steps
	sameStepLater                     // like sameStep, and an earlier step has finished
)

func (k stepRelation) recorded() string { return [...]string{"", "letter", "letter", "letter"}[k] }
func (k stepRelation) declared() string { return [...]string{"", "letter", "mail", "letter"}[k] }

// age is the age of the stored claim, relative to the end of its lease.
type age int

const (
	atMarginEnd age = iota // exactly the lease plus ChallengerMargin: no takeover is allowed yet
	pastMargin
)

func (a age) stale() bool { return a == pastMargin }

func (a age) duration() time.Duration {
	return [...]time.Duration{305 * time.Second, 306 * time.Second}[a]
}

// moment specifies whether a time is before, at or after the request to acquire the claim.
type moment int

const (
	past moment = iota + 1
	present
	future
)

func (m moment) time() time.Time {
	switch m {
	case past:
		return requested.Add(-time.Nanosecond)
	case present:
		return requested
	case future:
		return requested.Add(time.Minute)
	}
	return time.Time{}
}

func (s situation) claim() *claim.Claim {
	if s.status == "" {
		return nil
	}
	c := &claim.Claim{
		ID: "82f3", Status: s.status, Run: 2, Fence: 4, Owner: theirs, Nonce: "91bd", LeaseSeconds: 300,
		TaskType: "customer.create", Fingerprint: "sha256:asked",
		Starts:    s.starts,
		NotBefore: s.notBefore.time(), Released: s.released,
		Attempts: []claim.Attempt{{Fence: 1, Owner: theirs, At: begun, End: "lease expired"}, {Fence: 4, Owner: theirs, At: begun.Add(time.Minute)}},
		TTL:      7, Version: 1, Unknown: jsontext.Value(`{"later":{}}`),
		Journal: journal.Journal{
			Plan:    journal.Plan{Idempotent: s.recordedKey},
			Pending: journal.Pending{Unrecorded: 4, CallStarted: s.callStarted, FirstCallAt: s.window.time().Add(keyMargin - keyWindow), Failures: 1},
		},
	}
	if !s.recordedKey {
		c.Plan.NonIdempotent = s.step.recorded()
	}
	if s.step == sameStepLater {
		c.Steps = journal.Steps{"customer": {Ref: "/customers/7"}}
	}
	if !s.samePayload {
		c.Fingerprint = "sha256:other"
	}
	switch s.status {
	case claim.StatusCompleted:
		c.Result = &claim.Result{Ref: "/customers/7", Digest: "sha256:result"}
		c.Attempts[1].End = "completed"
	case claim.StatusFailed:
		c.Failure = &journal.Failure{Reason: message.DownstreamRejected, Description: "no", Outcome: journal.EffectNone}
		if s.unknown {
			c.Failure.Outcome = journal.EffectUnknown
		}
		c.Attempts[1].End = "failed: DownstreamRejected"
	}
	return c
}

func (s situation) request() claim.Request {
	return claim.Request{
		Identity: claim.Identity{ID: "82f3", TaskType: "customer.create", Fingerprint: "sha256:asked"},
		Replay:   claim.Replay{Run: s.run, Asserted: s.asserted},
		Handler:  claim.Handler{KeyWindow: journal.KeyWindow{Length: keyWindow, Margin: keyMargin}, Plan: journal.Plan{Steps: s.plan(), Idempotent: s.declaredKey, NonIdempotent: s.declaredStep()}},
		Source:   claim.TaskQueue, NotAfter: s.notAfter.time(), Now: func() time.Time { return requested },
	}
}

// plan returns the steps that the handler declares. The stored claim lists no steps, as if a 0.1.0 worker had
// written it.
func (s situation) plan() []journal.PlannedStep {
	if s.step == noSteps {
		return []journal.PlannedStep{{}}
	}
	return []journal.PlannedStep{{Name: "customer"}, {Name: "letter"}, {Name: "mail"}}
}

func (s situation) declaredStep() string {
	if s.declaredKey {
		return ""
	}
	return s.step.declared()
}

func (s situation) acquire() (claim.Claim, claim.State, bool) {
	return claim.Acquire(s.claim(), s.age.duration(), s.request(), ours, policy)
}

var situationStride = flag.Int("situation-stride", 11, "test every Nth situation that has a claim; 1 tests all")

// everySituation yields the combinations of a situation's fields that -situation-stride selects. If no claim exists,
// the fields that describe the claim are not varied.
func everySituation(yield func(situation) bool) {
	n := 0
	statuses := []claim.Status{"", claim.StatusInProgress, claim.StatusCompleted, claim.StatusFailed, claim.StatusCancelled}
	both := []bool{false, true}
	for s := range product(statuses, func(s *situation, v claim.Status) { s.status = v },
		dimension(both, func(s *situation, v bool) { s.samePayload = v }),
		dimension([]int{1, 2, 3}, func(s *situation, v int) { s.run = v }),
		dimension([]age{atMarginEnd, pastMargin}, func(s *situation, v age) { s.age = v }),
		dimension(both, func(s *situation, v bool) { s.released = v }),
		dimension([]moment{present, future}, func(s *situation, v moment) { s.notBefore = v }),
		dimension(both, func(s *situation, v bool) { s.declaredKey = v }),
		dimension(both, func(s *situation, v bool) { s.recordedKey = v }),
		dimension(both, func(s *situation, v bool) { s.callStarted = v }),
		dimension([]moment{present, future}, func(s *situation, v moment) { s.window = v }),
		dimension([]moment{past, present}, func(s *situation, v moment) { s.notAfter = v }),
		dimension([]int{7, 8}, func(s *situation, v int) { s.starts = v }),
		dimension(both, func(s *situation, v bool) { s.asserted = v }),
		dimension(both, func(s *situation, v bool) { s.unknown = v }),
		dimension([]stepRelation{noSteps, sameStep, anotherStep, sameStepLater}, func(s *situation, v stepRelation) { s.step = v }),
	) {
		if s.unknown && s.status != claim.StatusFailed {
			continue
		}
		if s.status == "" && s != s.nothing() || s.step != noSteps && (s.status == claim.StatusCompleted || s.status == claim.StatusCancelled) {
			continue
		}
		if n++; s.status != "" && n%*situationStride != 0 {
			continue
		}
		if !yield(s) {
			return
		}
	}
}

// nothing returns s for a task that has no claim. It resets the fields that describe the stored claim.
func (s situation) nothing() situation {
	return situation{run: s.run, declaredKey: s.declaredKey, notAfter: s.notAfter, asserted: s.asserted, notBefore: present, window: future, starts: 7, step: s.step}
}

// dimension returns an iterator that sets one field of a situation to each of the given values in turn.
func dimension[T any](values []T, set func(*situation, T)) func(situation, func(situation) bool) bool {
	return func(s situation, yield func(situation) bool) bool {
		for _, v := range values {
			set(&s, v)
			if !yield(s) {
				return false
			}
		}
		return true
	}
}

func product(statuses []claim.Status, set func(*situation, claim.Status), dimensions ...func(situation, func(situation) bool) bool) func(func(situation) bool) {
	return func(yield func(situation) bool) {
		var walk func(s situation, rest []func(situation, func(situation) bool) bool) bool
		walk = func(s situation, rest []func(situation, func(situation) bool) bool) bool {
			if len(rest) == 0 {
				return yield(s)
			}
			return rest[0](s, func(s situation) bool { return walk(s, rest[1:]) })
		}
		dimension(statuses, set)(situation{}, func(s situation) bool { return walk(s, dimensions) })
	}
}
