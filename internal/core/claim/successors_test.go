package claim_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// failedAfterRejection returns a parent of three children that has failed in run 1, and its rejected second child.
func failedAfterRejection(t *testing.T) (parent, child claim.Claim) {
	t.Helper()
	parent = waitingParent(3)
	child = childOf(t, parent, 1)
	child.Fail(journal.Failure{Outcome: journal.EffectNone, Rejection: &handler.Rejection{}, Replaceable: true})
	parent.Record(journal.Entry{Name: "reserve", Children: journal.Children{First: 1, Count: 3, None: 1, Rejected: &journal.RejectedChildren{Indexes: []int{1}}}})
	parent.FailAfterChildren(1)
	return parent, child
}

// Only a later run starts a successor, which takes the place of the rejected child alone (claim/C38).
func TestSuccessor_GetsANewNumberInALaterRun(t *testing.T) {
	parent, _ := failedAfterRejection(t)
	if parent.SuccessorsDue() {
		t.Error("successors are due without a replay")
	}
	if parent.Run = 2; !parent.SuccessorsDue() {
		t.Fatal("no successors are due after a replay")
	}
	parent.BeginSuccessors(handler.Step{Name: "reserve"}, []int{1}, false, policy, time.Now())
	for i, want := range [][2]int{{1, 0}, {4, 2}, {3, 0}} {
		if got := [2]int{parent.Children.Number(i), parent.Children.Predecessor(i)}; got != want {
			t.Errorf("child %d has the number and predecessor %v, want %v", i, got, want)
		}
	}
}

// A successor has its predecessor's newest key, and a new key of its own repeats no earlier one (claim/C38).
func TestSuccessor_InheritsTheKey(t *testing.T) {
	_, predecessor := failedAfterRejection(t)
	predecessor.ID, predecessor.KeyRun = "old", 2
	for _, tc := range []struct {
		newKeys bool
		keyRun  int
		want    string
	}{{false, 0, "old/ship/key/2"}, {false, 2, "new/ship/key/2"}, {true, 0, "new/ship"}} {
		c := claim.Claim{ID: "new", Journal: journal.Journal{KeyRun: tc.keyRun}}
		if c.Succeed(&predecessor, tc.newKeys); c.Key(c.ID, "ship") != tc.want {
			t.Errorf("%+v: got %s", tc, c.Key(c.ID, "ship"))
		}
	}
}

// A child that has got more than its payload gets no successor, whatever its failure states (claim/C38).
func TestReplaceable_ExcludesAChildWithLaterInput(t *testing.T) {
	entry := func(kind journal.Kind) func(*claim.Claim) {
		return func(c *claim.Claim) {
			c.Workflow = &journal.Workflow{Entries: []journal.Entry{{Name: "e", Kind: kind}}}
		}
	}
	for name, tc := range map[string]struct {
		change func(*claim.Claim)
		want   bool
	}{
		"a read":           {entry(journal.KindRead), true},
		"a patch":          {entry(journal.KindPatch), true},
		"a sleep":          {entry(journal.KindSleep), false},
		"a timeout":        {entry(journal.KindTimeout), false},
		"an unread signal": {func(c *claim.Claim) { c.Signals = []journal.Signal{{Name: "withdraw"}} }, false},
		"a later round":    {func(c *claim.Claim) { c.Rounds.Ended = 1 }, false},
		"a resolved read":  {func(c *claim.Claim) { c.Resolutions = []journal.Resolution{{Step: "e"}} }, false},
	} {
		_, child := failedAfterRejection(t)
		if tc.change(&child); child.Replaceable() != tc.want || !child.MayHaveSuccessor() {
			t.Errorf("after %s: Replaceable is %t, and MayHaveSuccessor %t", name, child.Replaceable(), child.MayHaveSuccessor())
		}
	}
}

// Of a resolve, a cancel and a successor, only the first succeeds, although the parent shows none of them (claim/C41).
func TestRejectedChild_EndsInOneWay(t *testing.T) {
	ends := map[string]func(context.Context, *claim.Manager, claim.Claim) bool{
		"resolve": func(ctx context.Context, m *claim.Manager, c claim.Claim) bool {
			_, err := m.ResolveChild(ctx, c.ID, claim.ResolveRequest{Run: 1, Ref: "by hand"})
			return err == nil
		},
		"cancel": func(ctx context.Context, m *claim.Manager, c claim.Claim) bool {
			_, _, err := m.MakeFinal(ctx, c, claim.Cancellation{})
			return err == nil
		},
		"successor": func(ctx context.Context, m *claim.Manager, c claim.Claim) bool {
			c, err := m.HandOver(ctx, c.ID, "next")
			successor := claim.Claim{Status: claim.StatusInProgress}
			successor.Succeed(&c, false)
			return err == nil && !successor.Finished()
		},
	}
	for first := range ends {
		for second := range ends {
			withEnv(t, func(t *testing.T, w *env) {
				parent, child := failedAfterRejection(t)
				m := w.storeFamily(parent, child)
				if a, b := ends[first](t.Context(), m, child), ends[second](t.Context(), m, child); !a || b != (first == second) {
					t.Errorf("%s succeeded: %t; then %s: %t", first, a, second, b)
				}
			})
		}
	}
}

// A rejected child's cancel is stored only while a replay can replace it, and only then can it be resolved (claim/C41).
func TestRejectedChild_IsEndedOnlyWhileItsParentNeedsIt(t *testing.T) {
	for _, continued := range []bool{false, true} {
		withEnv(t, func(t *testing.T, w *env) {
			parent, child := failedAfterRejection(t)
			if continued {
				parent.BeginWait(journal.Timer{Name: "night"})
			}
			m := w.storeFamily(parent, child)
			if err := m.CheckRejected(t.Context(), &child); errors.As(err, new(claim.ResolveError)) != continued || err != nil && !continued {
				t.Errorf("continued %t: the resolve returned %v", continued, err)
			}
			if _, wrote, err := m.MakeFinal(t.Context(), child, claim.Cancellation{}); wrote == continued || err != nil {
				t.Errorf("continued %t: the cancel wrote: %t, and returned %v", continued, wrote, err)
			}
		})
	}
}

// A resolve takes a child over once its holder's lease has expired, and not before (claim/C37).
func TestResolveChild_TakesOverAnExpiredLease(t *testing.T) {
	child := childOf(t, waitingParent(1), 0)
	child.Released, child.Waiting, child.LeaseSeconds = false, nil, 30
	for age, want := range map[time.Duration]claim.Status{30*time.Second + policy.ChallengerMargin: claim.StatusInProgress, time.Hour: claim.StatusCompleted} {
		next, write, err := claim.ResolveChild(child, age, claim.ResolveRequest{Run: 1, Ref: "found"}, "operator", policy)
		if next.Status != want || write != (err == nil) || write && (next.Fence <= child.Fence || next.Released) {
			t.Errorf("after %v: got %s with the fence %d and %v, want %s", age, next.Status, next.Fence, err, want)
		}
	}
}
