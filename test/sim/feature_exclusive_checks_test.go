package sim

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect"
	"oneeffect/internal/core/exclusive"
)

// The checks of the feature "accounts", which also uses checkOnce and checkEnds. They read the downstream's calls and
// the stored claims, and never a key's item.
const (
	checkApart   = "APART"   // a task calls an account only after every earlier caller has freed it (exclusive/X1, exclusive/X3)
	checkFresh   = "FRESH"   // no other task calls between a read and a step that relies on it (exclusive/X7)
	checkFreed   = "FREED"   // a task waits, or fails at its deadline, only behind a task that has its key (exclusive/X3)
	checkCertain = "CERTAIN" // such a task has the effect "none" (exclusive/X6)
	checkPatient = "PATIENT" // it fails only behind a holder that has had the key for its deadline, or after a day in all (exclusive/X6)
)

// The counts of the feature: behind what a task has waited, and after what the next task has called.
const (
	waitsForRunning   = "a task waits behind a holder with a lease"
	waitsForResting   = "a task waits behind a holder that retries, sleeps or has children"
	waitsForPartial   = "a task waits behind a failure with a partial effect"
	waitsForUnknown   = "a task waits behind a failure with an unknown effect"
	waitsForCancelled = "a task waits behind a cancelled holder"
	waitsForErased    = "a task waits behind an erased holder"
	failsBehindHolder = "a task fails at its deadline behind a holder"
	outlastsDeadline  = "a task waits beyond its deadline behind a new holder"

	followsCompleted   = "a key passes on from a completed task"
	followsNone        = "a key passes on from a failure without an effect"
	followsCompensated = "a key passes on from a compensated failure"
	followsCancelled   = "a key passes on from a cancelled task at once"
	followsDelay       = "a key passes on from a cancelled task after the replay delay"
	followsExpired     = "a key passes on from an expired task"
)

var (
	keyWaits     = []string{waitsForRunning, waitsForResting, waitsForPartial, waitsForUnknown, waitsForCancelled, waitsForErased}
	keyHandovers = []string{followsCompleted, followsNone, followsCompensated, followsCancelled, followsDelay, followsExpired}
)

// cancelDelay is the workers' replay delay. The product measures it in whole seconds, so it may be off by cancelDelayError.
const cancelDelay, cancelDelayError = 21 * time.Minute, 2 * second

// accountLedger is the downstream of the feature "accounts".
type accountLedger struct {
	mu    sync.Mutex
	calls []accountCall // a call's number is its index plus one
}

type accountCall struct {
	changePayload
	step, key string
	read      int // the number of the read that the call relies on, or 0
	at        time.Time
	commits   int       // how many commits preceded the call
	lands     time.Time // when the call takes effect; zero if it has none
}

// receive records a call, and returns its number and outcome. Like a request that was sent, it takes effect even if its
// worker dies.
func (l *accountLedger) receive(change *accountChange, c accountCall) (number int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	earlier := l.selected(func(other accountCall) bool { return other.Name == c.Name && other.step == c.step })
	first := slices.IndexFunc(l.calls, func(other accountCall) bool { return c.key != "" && other.key == c.key && !other.lands.IsZero() })
	var mishap bookingMishap
	if c.step == change.Step && len(earlier) < change.Calls && (first < 0 || change.Mishap != changeIsRejected) {
		mishap, err = change.Mishap, errors.New("no response")
	}
	lands := c.at.Add(change.Takes)
	if mishap == bookingIsLate {
		lands = lands.Add(time.Minute)
	}
	switch {
	case mishap == changeIsRejected:
		err = oneeffect.Permanent(errors.New("the account is frozen"))
	case mishap == bookingIsLost, c.step == stepRead:
	case first < 0:
		c.lands = lands
	case lands.Before(l.calls[first].lands): // the retry overtakes the late call
		l.calls[first].lands = lands
	}
	l.calls = append(l.calls, c)
	return len(l.calls), err
}

func (l *accountLedger) selected(matches func(accountCall) bool) []accountCall {
	return slices.DeleteFunc(slices.Clone(l.calls), func(c accountCall) bool { return !matches(c) })
}

// investigate reports whether a step was applied, and whether its task's last call is old enough to rely on that.
func (l *accountLedger) investigate(name, step string, settle time.Duration) (applied, quiet bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	quiet = true
	for _, c := range l.selected(func(c accountCall) bool { return c.Name == name }) {
		applied, quiet = applied || c.step == step && !c.lands.IsZero(), time.Since(c.at) > settle
	}
	return applied, quiet
}

func (w *witness) commitCount() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.commits)
}

// changeClaim is a version of a change's claim, with the fields that only these checks read.
type changeClaim struct {
	*document `json:"-"`
	at        time.Time
	commits   int // how many commits preceded it

	Exclusive struct {
		Key  string
		Wait struct {
			Holder       string
			Since, Until time.Time
		}
	}
	Attempts []struct{ At time.Time }
	Children struct{ Open int }
	Workflow struct{ Entries []struct{} }
	Rounds   struct{ Ended int }
	Failure  struct{ Reason, Description string }
}

// changeClaims returns the versions of each change's claim, by its id.
func (s *simulation) changeClaims() map[string][]changeClaim {
	claims := map[string][]changeClaim{}
	for n, c := range s.h.commits {
		for _, v := range c.versions {
			if d := v.doc; d != nil && d.Origin != nil && d.Origin.Consumer == accounts && d.Parent == nil {
				stored := changeClaim{document: d, at: c.at, commits: n}
				_ = json.Unmarshal(v.text, &stored) // the witness has already decoded it
				claims[v.id] = append(claims[v.id], stored)
			}
		}
	}
	return claims
}

// mayStillAct reports whether a cancelled task has left a call or a child behind.
func (c changeClaim) mayStillAct() bool { return c.effect == "unknown" || c.Children.Open > 0 }

// keeps returns why a claim may keep its key at the given time, as one of keyWaits, or "".
func (c changeClaim) keeps(at time.Time) string {
	switch {
	case c.held():
		return waitsForRunning
	case c.Status == "IN_PROGRESS":
		return waitsForResting
	case c.Status == "FAILED":
		return map[string]string{"partial": waitsForPartial, "unknown": waitsForUnknown}[c.effect]
	case c.Status == "COMPLETED", !c.mayStillAct(), at.Sub(c.at) > cancelDelay+cancelDelayError:
		return ""
	case c.Erasure != nil:
		return waitsForErased
	}
	return waitsForCancelled
}

// frees returns why a claim lets the call next follow its task's call last, as one of keyHandovers, or "".
func (c changeClaim) frees(last, next accountCall) string {
	switch {
	case c.commits >= next.commits:
		return ""
	case c.Status == "CANCELLED" && !c.mayStillAct():
		return followsCancelled
	case c.Status == "CANCELLED" && max(next.at.Sub(last.at), next.at.Sub(c.at)) >= cancelDelay-cancelDelayError:
		return followsDelay
	case c.commits < last.commits:
		return ""
	case c.Status == "IN_PROGRESS" && c.Exclusive.Key == "":
		return followsExpired
	case c.Status == "COMPLETED":
		return followsCompleted
	case c.Status == "FAILED":
		return map[string]string{"none": followsNone, "compensated": followsCompensated}[c.effect]
	}
	return ""
}

func (s *simulation) checkAccounts() {
	l, claims, unfinished := stateOf[accountLedger](s), s.changeClaims(), s.unfinishedChanges()
	s.expect(checkEnds, len(unfinished) == 0, "changes to accounts are unfinished: %q", unfinished)
	for n, c := range l.calls {
		s.checkApart(l.calls[:n], c, claims)
		if c.read > 0 {
			stale := slices.ContainsFunc(l.calls[c.read:n], func(other accountCall) bool { return other.Account == c.Account && other.Name != c.Name })
			s.expect(checkFresh, !stale, "%s calls %s with what it read before another task called account %s", c.Name, c.step, c.Account)
		}
		effects := l.selected(func(other accountCall) bool {
			return other.Name == c.Name && other.step == c.step && !other.lands.IsZero()
		})
		s.expect(checkOnce, len(effects) <= 1, "%s has applied %s %d times", c.Name, c.step, len(effects))
	}
	for id, versions := range claims {
		s.checkExpiredHolder(id, versions)
		s.checkErasedHolder(versions)
		for n := 1; n < len(versions); n++ {
			s.checkKeyWait(versions[n-1], versions[n], claims)
		}
	}
}

// checkApart checks a call against the earlier calls of other tasks to its account.
func (s *simulation) checkApart(earlier []accountCall, c accountCall, claims map[string][]changeClaim) {
	lastOf, previous := map[string]accountCall{}, ""
	for _, other := range earlier {
		if other.Account == c.Account {
			lastOf[other.Name], previous = other, other.Name
			s.expect(checkApart, other.Name == c.Name || !other.lands.After(c.at), "%s calls account %s before %s of %s has taken effect", c.Name, c.Account, other.step, other.Name)
		}
	}
	delete(lastOf, c.Name)
	for _, name := range slices.Sorted(maps.Keys(lastOf)) {
		how := ""
		for _, v := range claims[s.change(name).ClaimID] {
			if how == "" {
				how = v.frees(lastOf[name], c)
			}
		}
		s.expect(checkApart, how != "", "%s calls account %s, which %s has not freed since its call of %s", c.Name, c.Account, name, lastOf[name].step)
		applied := slices.ContainsFunc(earlier, func(other accountCall) bool {
			return other.changePayload == lastOf[name].changePayload && !other.lands.IsZero()
		})
		s.expect(checkApart, how != followsNone && how != followsExpired || !applied, "%s frees account %s with the effect none, but has changed it", name, c.Account)
		if how != "" && name == previous {
			s.count(how)
		}
	}
}

// checkKeyWait checks a write with which an attempt begins to wait for its key, or fails because another task has it.
func (s *simulation) checkKeyWait(old, next changeClaim, claims map[string][]changeClaim) {
	holder, name := next.Exclusive.Wait.Holder, next.Origin.Key
	switch {
	case !old.held() || holder == "":
		return
	case next.Status == "FAILED" && next.Failure.Reason == "DeadlinePassed":
		s.count(failsBehindHolder)
		holder = ""
		for id := range claims {
			if id != next.ID && strings.Contains(next.Failure.Description, id) {
				holder = id
			}
		}
		s.checkPatience(next, claims[holder], claims[next.ID])
	case !next.awaitsKey():
		return
	case s.change(name).Type == creditType && next.Exclusive.Wait.Until.Sub(next.Exclusive.Wait.Since) > creditDeadline:
		s.count(outlastsDeadline)
	}
	s.expect(checkCertain, next.effect == "none", "%s has found its key held, and has the effect %s", name, next.effect)
	// The attempt has read the holder's claim at some time between its own acquisition and this write.
	own := claims[next.ID]
	acquired := own[slices.IndexFunc(own, func(v changeClaim) bool { return v.Fence == old.Fence })]
	versions, why := claims[holder], ""
	for n, v := range versions {
		current := v.commits < next.commits && (n == len(versions)-1 || versions[n+1].commits > acquired.commits)
		if current && why == "" && v.Exclusive.Key == next.Exclusive.Key {
			why = v.keeps(acquired.at)
		}
	}
	s.expect(checkFreed, why != "", "%s waits behind the claim %q, which does not have its key (%s)", name, holder, next.Failure.Description)
	if why != "" {
		s.count(why)
	}
}

// checkPatience checks the failure of a waiter against the earliest time at which its holder can have taken the key: in
// its first attempt that had not ended when a third task last called the account.
func (s *simulation) checkPatience(failed changeClaim, holder, own []changeClaim) {
	if len(holder) == 0 {
		return // checkFreed reports that
	}
	if since := failed.Exclusive.Wait.Since; !since.IsZero() && failed.at.Sub(since) > 24*time.Hour-cancelDelayError {
		return // a wait also ends after a day in all, as after a long pause
	}
	name, lastCall := failed.Origin.Key, 0
	acquired := own[slices.IndexFunc(own, func(v changeClaim) bool { return v.Fence == failed.Fence })]
	for _, c := range stateOf[accountLedger](s).calls {
		if exclusive.Hash(c.Account) == failed.Exclusive.Key && c.Name != holder[0].Origin.Key && c.commits <= acquired.commits {
			lastCall = c.commits
		}
	}
	for _, v := range holder {
		ended := slices.ContainsFunc(holder, func(u changeClaim) bool { return u.Fence == v.Fence && !u.held() && u.commits < lastCall })
		if v.held() && !ended && len(v.Attempts) > 0 {
			had := failed.at.Sub(v.Attempts[len(v.Attempts)-1].At)
			s.expect(checkPatient, had > creditDeadline-cancelDelayError, "%s fails behind %s, which has had the key for at most %v", name, v.Origin.Key, had)
			return
		}
	}
}
