package library_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture/services"
)

// dynasty runs a workflow "t" whose payload lists its children, and which fails unless all of them complete. A list is
// a child of the same type. A number is a call that is rejected that many times.
type dynasty struct {
	*household
	worker *oneeffect.Worker
	keys   sync.Map // the number of calls, by idempotency key

	retyped, reworded atomic.Bool // a deployment has given every call another type, or the payload 0
}

// inDynasty starts the workflow, and lets it come to rest.
func inDynasty(t *testing.T, payload string, test func(*dynasty)) {
	inHousehold(t, func(h *household) {
		var at process.Settings
		deps := services.Connect(h.Fixture, &at, "heir")
		d := &dynasty{household: h, worker: oneeffect.NewWorker(oneeffect.Config{
			ID: "heir", Logger: h.Log.Logger(slog.LevelWarn), ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
			ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId",
		})}
		oneeffect.HandleWorkflow(d.worker, "t", d.run)
		oneeffect.Handle(d.worker, "call", oneeffect.Idempotent(24*time.Hour), d.call)
		oneeffect.Handle(d.worker, "other", oneeffect.Idempotent(24*time.Hour), func(ctx context.Context, t oneeffect.Task[int]) (string, error) {
			t.Payload = 0
			return d.call(ctx, t)
		})
		h.Go(d.worker.Run)
		h.produce("7", payload)
		time.Sleep(10 * time.Second)
		test(d)
	})
}

// run takes a string in its payload for an action after the children: "sleep", "undo" or "again". The actions "nap",
// "listen" and "restart" come before the children.
func (d *dynasty) run(wf *oneeffect.Workflow[[]json.RawMessage]) (all string, err error) {
	var children []oneeffect.Child
	var then string
	for i, item := range wf.Payload {
		if json.Unmarshal(item, &then) != nil {
			children = append(children, d.child(i, item))
		}
	}
	switch then {
	case "nap":
		wf.Sleep("nap", time.Second)
	case "listen":
		_, _ = oneeffect.WaitForSignal[bool](wf, "withdraw", time.Second)
	case "restart":
		return "", wf.Continue(wf.Payload[:len(wf.Payload)-1])
	}
	for _, r := range oneeffect.RunChildren[string](wf, "all", children) {
		all, err = all+r.Value, cmp.Or(err, r.Err)
	}
	switch then {
	case "undo":
		wf.Compensate("undo", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[[]json.RawMessage]) error { return nil })
	case "sleep":
		wf.Sleep("night", time.Minute)
	case "again":
		wf.Sleep("night", time.Minute)
		return all, wf.Continue(wf.Payload)
	}
	return all, err
}

func (d *dynasty) child(i int, item json.RawMessage) oneeffect.Child {
	c := oneeffect.Child{Name: fmt.Sprint("c", i), Type: "call", Payload: item}
	switch {
	case item[0] == '[':
		c.Type = "t"
	case d.retyped.Load():
		c.Type = "other"
	case d.reworded.Load():
		c.Payload = 0
	}
	return c
}

// call counts by idempotency key, so it succeeds after a rejection only if the key was inherited.
func (d *dynasty) call(_ context.Context, t oneeffect.Task[int]) (string, error) {
	earlier, _ := d.keys.LoadOrStore(t.IdempotencyKey, 0)
	d.keys.Store(t.IdempotencyKey, earlier.(int)+1)
	if earlier.(int) < t.Payload {
		return "", oneeffect.Permanent(errors.New("forbidden"))
	}
	return d.act(fmt.Sprint(t.Payload))
}

func (d *dynasty) advisesReplay() bool {
	s := advice.OfClaim(claim.Stored{Claim: d.read(parentID)}, tasks.Letters{}, tasks.Conditions{Circumstances: claim.Circumstances{Now: time.Now()}})
	return slices.ContainsFunc(s.Advise(), func(s advice.Step) bool { return s.Do == advice.Replay && s.When != advice.Optional })
}

// descendant returns the task that is reached from the parent through the given numbers.
func descendant(numbers ...int) oneeffect.Ref {
	id := parentID
	for _, n := range numbers {
		id = claim.ChildID(id, n)
	}
	return oneeffect.Ref{Key: id}
}

// A replay gives successors to exactly the rejected children of the last step, with their keys (claim/C38).
func TestSuccessors_RunOnlyWhatWasRejected(t *testing.T) {
	for name, tc := range map[string]struct {
		payload       string
		cancel        []int // an operator gives up this descendant
		advised       int   // how many replays are advised
		effects, ends string
	}{
		"twice, beside a completed child": {payload: `[2,0,1]`, advised: 2, effects: "0 1 2", ends: "201"},
		"below a rejected child":          {payload: `[0,[2,2]]`, advised: 2, effects: "0 2 2", ends: "022"},
		"beside a compensated child":      {payload: `[[0,2,"undo"],1]`, advised: 1, effects: "0 1"},
		"beside one that was given up":    {payload: `[["sleep"],1]`, cancel: []int{1}, advised: 1, effects: "1"},
		"above one that was given up":     {payload: `[[["sleep"],1]]`, cancel: []int{1, 1}},
		"with a skipped compensation":     {payload: `[1,"undo"]`, advised: 1, effects: "1", ends: "1"},
		"after a compensation":            {payload: `[0,1,"undo"]`, effects: "0"},
		"before a wait":                   {payload: `[1,"sleep"]`, cancel: []int{1}},
		"beside one that has slept":       {payload: `[[2,"nap"],1]`, advised: 1, effects: "1"},
		"after its wait has timed out":    {payload: `[[1,"listen"]]`},
		"in its second round":             {payload: `[[1,"restart"]]`},
		"above one that has slept":        {payload: `[[[1,"nap"]]]`},
	} {
		t.Run(name, func(t *testing.T) {
			inDynasty(t, tc.payload, func(d *dynasty) {
				if tc.cancel != nil {
					d.Must(d.worker.Cancel(d.Context(), descendant(tc.cancel...)))
					time.Sleep(time.Minute)
				}
				for i := 0; i <= tc.advised && d.deadLetters() != ""; i++ {
					if got := d.advisesReplay(); got != (i < tc.advised) {
						d.t.Errorf("after %d replays, another is advised: %t", i, got)
					}
					d.resubmit(tc.payload)
					time.Sleep(10 * time.Second)
				}
				if tc.ends == "" {
					d.expect(0, tc.effects, "FAILED", message.DownstreamRejected)
				} else {
					d.expect(0, tc.effects, tc.ends, "")
				}
			})
		})
	}
}

// No erase succeeds for a child that a replay may run again, and no cancel for one that it has (claim/C41).
func TestSuccessors_PreventACancelOrErase(t *testing.T) {
	const payload = `[0,1,[1]]`
	for _, replayed := range []bool{true, false} {
		inDynasty(t, payload, func(d *dynasty) {
			expect := func(refused bool, sentinel, err error) {
				d.t.Helper()
				if (err != nil) != refused || refused && (!errors.Is(err, sentinel) || !strings.Contains(err.Error(), "parent "+parentID)) {
					d.t.Errorf("got %v; want a rejection that names the parent: %t", err, refused)
				}
			}
			rejected := []oneeffect.Ref{descendant(2), descendant(3, 1), descendant(3)}
			expect(true, oneeffect.ErrEraseRejected, d.worker.Erase(d.Context(), descendant(1)))
			for _, child := range rejected {
				expect(true, oneeffect.ErrEraseRejected, d.worker.Erase(d.Context(), child))
			}
			if replayed {
				d.resubmit(payload)
				d.expect(10*time.Second, "0 1 1", "011", "")
			} else {
				d.Must(d.worker.Cancel(d.Context(), oneeffect.Ref{Key: "7", MessageType: "t"}))
			}
			for _, child := range rejected {
				expect(replayed, oneeffect.ErrCancelRejected, d.worker.Cancel(d.Context(), child))
				d.Must(d.worker.Erase(d.Context(), child))
			}
		})
	}
}

func TestErase_CoversFinishedChildrenOfAnEndlessJob(t *testing.T) {
	inDynasty(t, `[0,1,"again"]`, func(d *dynasty) {
		d.expect(time.Minute, "0 0", claim.WaitSleeping, "")
		for i, copies := range []int{0, 0, 1, 2} { // only the current round's results are in the journal
			child := descendant(i + 1)
			d.Must(d.worker.Erase(d.Context(), child))
			if got := d.Log.Count("has a copy", parentID); got != copies || d.read(child.Key).Erasure == nil {
				d.t.Errorf("child %d: %d warnings about a copy, want %d; erasure %v", i+1, got, copies, d.read(child.Key).Erasure)
			}
		}
		d.expect(time.Minute, "0 0 0", claim.WaitSleeping, "")
	})
}

func TestErase_OfASuccessorNamesItsPredecessor(t *testing.T) {
	inDynasty(t, "[1]", func(d *dynasty) {
		d.resubmit("[1]")
		time.Sleep(10 * time.Second)
		d.Must(d.worker.Erase(d.Context(), oneeffect.Ref{Key: claim.ChildID(parentID, 2)}))
		if n := d.Log.Count("WARN", "erase", claim.ChildID(parentID, 1)); n != 1 {
			d.t.Errorf("got %d warnings that name the rejected child, want 1", n)
		}
	})
}
