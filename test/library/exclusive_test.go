package library_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/typestate"
	"oneeffect/test/support/prose"
)

const (
	done, waits = "COMPLETED", claim.WaitExclusive
	nextPoll    = 2 * time.Minute // every waiter looks at its key within this time
)

// An unfinished task keeps its key, and other keys are unaffected (exclusive/X1, exclusive/X3).
func TestExclusive_KeepsTheKeyUntilTheTaskEnds(t *testing.T) {
	for name, c := range map[string]struct{ holder, state, meanwhile, later string }{
		"call":     {"a 1h", "IN_PROGRESS", "1h third", "1h third second"},
		"sleep":    {"a sleep:1h first", claim.WaitSleeping, "third", "third first second"},
		"children": {"a child:free", claim.WaitChildren, "third", "third child-call second"},
		"continue": {"a continue:sleep:1h", claim.WaitSleeping, "third", "third second"},
	} {
		t.Run(name, func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.open(perAccount, oneeffect.WithTimeout(2*time.Hour))
				b.submit("1", script(c.holder))
				b.submit("2", "a second")
				b.submit("3", "b third")
				b.pass(50 * time.Minute)
				b.want(c.meanwhile, c.state, waits, done)
				b.pass(20 * time.Minute)
				b.want(c.later, done, done, done)
				if b.holder("a")+b.holder("b") != "" {
					b.t.Error("an item is left")
				}
			})
		})
	}
}

// A failed task keeps its key only if it has left an effect, or may have (exclusive/X3).
func TestExclusive_FailureFreesOnlyAnUnchangedAccount(t *testing.T) {
	for name, c := range map[string]struct{ holder, calls, state, second string }{
		"none":        {"a sleep:1m refuse", "refuse second", "DownstreamRejected/none", done},
		"compensated": {"a first undo:back sleep:1m refuse", "first refuse back second", "DownstreamRejected/compensated", done},
		"partial":     {"a first sleep:1m refuse", "first refuse", "DownstreamRejected/partial", waits},
		"unknown":     {"a sleep:1m lose", "lose", "OutcomeUnknown/unknown", waits},
	} {
		t.Run(name, func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.open(perAccount)
				b.submit("1", script(c.holder))
				b.submit("2", "a second")
				b.pass(time.Hour)
				b.want(c.calls, c.state, c.second)
			})
		})
	}
}

// A cancel or erase frees a key at once, unless something may still act (exclusive/X3).
func TestExclusive_CancelWaitsForWhatMayStillAct(t *testing.T) {
	for name, c := range map[string]struct {
		holder, calls string
		erase, delays bool
	}{
		"sleeping":        {holder: "a first sleep:9h", calls: "first"},
		"partial":         {holder: "a first refuse", calls: "first refuse"},
		"partial, erased": {holder: "a first refuse", calls: "first refuse", erase: true},
		"unknown":         {holder: "a lose", calls: "lose", delays: true},
		"unknown, erased": {holder: "a lose", calls: "lose", erase: true, delays: true},
		"open children":   {holder: "a child:free", delays: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.open(perAccount)
				b.submit("1", script(c.holder))
				b.submit("2", "a second")
				if b.Must(b.worker.Cancel(b.Context(), b.ref("1"))); c.erase {
					b.Must(b.worker.Erase(b.Context(), b.ref("1")))
				}
				if c.delays {
					b.pass(20 * time.Minute)
					b.want(c.calls, "CANCELLED", waits)
				}
				b.pass(time.Minute + nextPoll)
				b.want(strings.TrimSpace(c.calls+" second"), "CANCELLED", done)
			})
		})
	}
}

// Waiting spends no try, leaves no doubt, and ends at the deadline with the holder's id (exclusive/X6).
func TestExclusive_WaiterFailsAtItsDeadline(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount, oneeffect.WithDeadline(time.Hour), oneeffect.WithAttempts(1))
		b.submit("1", "a sleep:90m first")
		b.submit("2", "a keyed:second")
		for range 11 {
			b.pass(5 * time.Minute)
			stored, err := b.OpenCosmos("reader").Claims().Record(branchID("2")).Read(b.Context())
			b.Must(err)
			c := &stored.Claim
			if _, overdue := stored.Overdue(claim.Circumstances{Now: time.Now()}); overdue || !c.Unstarted() || !c.NotBefore.IsZero() || c.Fence != 1 || c.Starts != 0 || !c.Excluded() || c.Exclusion.Wait.Holder != branchID("1") {
				b.t.Fatalf("overdue: %t; got the waiter %+v", overdue, c)
			}
		}
		b.pass(6 * time.Minute)
		b.want("", claim.WaitSleeping, "DeadlinePassed/none")
		if letters := b.deadLetters(); !prose.Names(letters, branchID("1")) {
			b.t.Errorf("the dead letter %q does not name the holder", letters)
		}
		b.resubmit(`"a keyed:second"`) // the new run waits as long again
		b.pass(20 * time.Minute)
		b.want("", claim.WaitSleeping, waits)
		b.pass(10*time.Minute + nextPoll)
		b.want("first second", done, done)
	})
}

// A key that keeps changing hands fails no waiter (exclusive/X6).
func TestExclusive_BacklogOutlastsTheDeadline(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount, oneeffect.WithDeadline(10*time.Second))
		for i := range 9 {
			b.submit(fmt.Sprint(i+1), "a 4s")
		}
		b.pass(time.Minute)
		b.want(strings.TrimSpace(strings.Repeat("4s ", 9)), slices.Repeat([]string{done}, 9)...)
	})
}

// The claim of a scheduled waiter shows when its wait behind a new holder ends (exclusive/X6).
func TestExclusive_NewHolderMovesTheEndOfTheWait(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount, oneeffect.WithDeadline(time.Hour))
		b.submit("1", "a sleep:30m")
		b.submit("2", "a sleep:9h")
		b.submit("3", "a sleep:9h")
		b.pass(40 * time.Minute)
		waiter := branchID("2")
		if b.holder("a") == waiter {
			waiter = branchID("3")
		}
		left := time.Until(b.read(waiter).Exclusion.Wait.Until)
		if left < 49*time.Minute || left > 50*time.Minute+nextPoll {
			b.t.Fatalf("the wait ends in %v, want an hour after the key changed hands", left)
		}
		if b.pass(left - time.Second); b.read(waiter).Status != claim.StatusInProgress {
			b.t.Fatal("the wait has ended early")
		}
		if b.pass(time.Minute); b.read(waiter).Status != claim.StatusFailed {
			b.t.Error("the wait has not ended")
		}
	})
}

func TestExclusive_TakingTheKeyRestartsTheDeadline(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount, oneeffect.WithDeadline(time.Hour))
		b.submit("1", "a sleep:50m")
		b.submit("2", "a 10s")
		sent := time.Now()
		b.finishedAt(branchID("2"))
		if c := b.read(branchID("2")); c.Deadline.Before(sent.Add(109*time.Minute)) || c.Exclusion.Wait.Holder != "" {
			b.t.Errorf("got the deadline %v and the wait %+v after a wait from %v", c.Deadline, c.Exclusion.Wait, sent)
		}
	})
}

func TestExclusive_PauseDoesNotCountTowardsTheWait(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount, oneeffect.WithDeadline(time.Hour))
		b.submit("1", "a sleep:150m")
		b.submit("2", "a second")
		types := b.OpenCosmos("operator").Types()
		b.Must(types.SetPause(b.Context(), typestate.Pause{Type: "t", Paused: true}))
		b.pass(2 * time.Hour)
		b.Must(types.SetPause(b.Context(), typestate.Pause{Type: "t"}))
		b.pass(40 * time.Minute)
		b.want("second", done, done)
	})
}

func TestExclusive_WaiterCanBeSignalledAndCancelled(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount)
		b.submit("1", "a signal first")
		b.submit("2", "a signal second")
		b.submit("3", "a keyed:third")
		b.Must(b.worker.Signal(b.Context(), oneeffect.Signal{Key: "2", MessageType: "t", Name: "go", Value: true}))
		b.Must(b.worker.Cancel(b.Context(), b.ref("3")))
		b.pass(time.Hour)
		b.want("", claim.WaitSignal, waits, "CANCELLED")
		b.Must(b.worker.Signal(b.Context(), oneeffect.Signal{Key: "1", MessageType: "t", Name: "go", Value: true}))
		b.pass(nextPoll)
		b.want("first second", done, done, "CANCELLED")
		if c := b.read(branchID("3")); c.Effect() != "none" {
			b.t.Errorf("the cancelled waiter has the effect %s", c.Effect())
		}
	})
}

// A worker that dies before it has released a waiter's claim leaves no doubt (exclusive/X6).
func TestExclusive_InterruptedWaiterIsNotInDoubt(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount)
		b.submit("1", "a sleep:1h")
		rule := b.fault("cosmos replace", control.Rule{When: "before", Do: "hold", Times: 1})
		b.submit("2", "a keyed:second")
		b.WaitReached(rule)
		b.Hub.Isolate(b.id())
		b.stop = nil
		b.open(perAccount)
		b.pass(10 * time.Minute)
		b.want("", claim.WaitSleeping, waits)
		if c := b.read(branchID("2")); c.InDoubt() || c.Fence != 2 {
			b.t.Errorf("got the waiter %+v, want one that was taken over and is not in doubt", c)
		}
	})
}

// A replay of a task that has freed its key waits like any task, and a repair gets the key of its payload (exclusive/X5).
func TestExclusive_ReplayAndRepairTakeTheKeyAgain(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount)
		b.submit("1", "a refuse")
		b.submit("2", "a sleep:1h")
		b.submit("3", "b sleep:2h")
		b.resubmit(`"a refuse"`)
		b.pass(30 * time.Minute)
		b.want("refuse", waits, claim.WaitSleeping, claim.WaitSleeping)
		b.pass(30*time.Minute + nextPoll)
		b.want("refuse refuse", "DownstreamRejected/none", done, claim.WaitSleeping)
		b.resubmit(`"b repaired"`)
		b.pass(30 * time.Minute)
		b.want("refuse refuse", waits, done, claim.WaitSleeping)
		b.pass(30 * time.Minute)
		b.want("refuse refuse repaired", done, done, done)
	})
}

// No run continues from a read that another task may have outdated, but a repair reads again (exclusive/X7).
func TestExclusive_RefusesAStaleRead(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount)
		b.submit("1", "a read refuse")
		b.resubmit(`"a read refuse"`)
		b.pass(time.Minute)
		b.want("read refuse", "WorkflowStopped/none")
		b.resubmit(`"a read write"`)
		b.pass(time.Minute)
		b.want("read refuse read write", done)
	})
}

func TestExclusive_FailsATaskWithoutAKey(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount)
		b.submit("1", "- keyed:call")
		b.submit("2", "panic call")
		b.want("", "InvalidPayload/none", "InvalidPayload/none")
	})
}

// The parent of an exclusive child gets an error if it has a key itself (exclusive/X8).
func TestExclusive_RejectsAChildBelowAKey(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount)
		b.submit("1", "a child:locked")
		b.pass(time.Minute)
		b.want("", "DownstreamRejected/none")
		if child := b.read(claim.ChildID(branchID("1"), 1)); !child.Rejected() {
			b.t.Errorf("got the child %+v, want a rejected one", child)
		}
	})
}

// A claim's key outlasts the option (exclusive/X5).
func TestExclusive_HoldsUnderAWorkerWithoutTheOption(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount)
		b.submit("1", "a sleep:1h first")
		b.submit("2", "a second")
		b.open()
		b.pass(50 * time.Minute)
		b.want("", claim.WaitSleeping, waits)
		b.pass(10*time.Minute + nextPoll)
		b.want("first second", done, done)
	})
}

// A task that has called without a key settles that call, and then waits (exclusive/X5).
func TestExclusive_StartedTaskSettlesItsStepFirst(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open()
		b.submit("1", "a child:free next")
		b.open(perAccount)
		b.submit("2", "a sleep:3h")
		b.pass(2 * time.Hour)
		b.want("child-call", waits, claim.WaitSleeping)
		b.pass(time.Hour + nextPoll)
		b.want("child-call next", done, done)
	})
}

func TestExclusive_ShortTasksNeverOverlap(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount)
		b.stop = nil // two workers
		b.open(perAccount)
		const tasks = 30
		for i := range tasks {
			b.produce(fmt.Sprint(i), `"a 50ms end"`)
		}
		b.pass(10 * time.Second)
		b.want(strings.TrimSpace(strings.Repeat("50ms end ", tasks)))
	})
}
