package library_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// resolve completes a descendant with the result "h".
func (d *dynasty) resolve(numbers ...int) error {
	m, id := claim.Manager{Store: d.OpenCosmos("operator").Claims(), Timeout: time.Minute}, descendant(numbers...).Key
	if err := m.CheckRejected(d.Context(), new(d.read(id))); err != nil {
		return err
	}
	_, err := m.ResolveChild(d.Context(), id, claim.ResolveRequest{Run: 1, All: true, Ref: "by hand", Value: []byte(`"h"`)})
	return err
}

// edit changes the stored claim of a descendant.
func (d *dynasty) edit(numbers []int, change func(*claim.Claim)) {
	record := d.OpenCosmos("editor").Claims().Record(descendant(numbers...).Key)
	stored, err := record.Read(d.Context())
	d.Must(err)
	change(&stored.Claim)
	_, err = record.Replace(d.Context(), stored.Claim, stored.ETag)
	d.Must(err)
}

// verdict returns the verdict of the parent's dead letter.
func (d *dynasty) verdict() deadletter.Verdict {
	letter := d.peek("in", azservicebus.SubQueueDeadLetter)[0]
	dead := delivery.Dead{Reason: *letter.DeadLetterReason}
	dead.Properties, dead.OriginalEnqueuedAt = letter.ApplicationProperties, time.Now()
	m, err := (&queues.Inspector{Claims: d.OpenCosmos("operator").Claims(), Consumer: "in"}).Inspect(d.Context(), dead, time.Now())
	d.Must(err)
	return m.Verdict
}

func (d *dynasty) replay(payload string) {
	d.resubmit(payload)
	time.Sleep(10 * time.Second)
}

// A replay runs no rejected child that an operator has resolved or cancelled (claim/C41), and none with a signal that is
// stored as replaceable (claim/C38). It runs their siblings.
func TestSuccessors_SkipWhatAnOperatorHasEnded(t *testing.T) {
	for name, tc := range map[string]struct {
		payload                 string
		resolve, cancel, signal []int
		verdict                 deadletter.Verdict
		effects, ends, dead     string
	}{
		"a resolved child":               {payload: `[2,1]`, resolve: []int{1}, verdict: deadletter.Safe, effects: "1", ends: "h1"},
		"the only child, resolved":       {payload: `[1]`, resolve: []int{1}, verdict: deadletter.Safe, ends: "h"},
		"a resolved parent of children":  {payload: `[[1,1],1]`, resolve: []int{1}, verdict: deadletter.Safe, effects: "1", ends: "h1"},
		"a resolved grandchild":          {payload: `[[1,1]]`, resolve: []int{1, 2}, verdict: deadletter.Safe, effects: "1", ends: "1h"},
		"a resolved great-grandchild":    {payload: `[[[1]]]`, resolve: []int{1, 1, 1}, verdict: deadletter.Safe, ends: "h"},
		"a cancelled child":              {payload: `[1,1]`, cancel: []int{1}, verdict: deadletter.Safe, effects: "1", ends: "FAILED", dead: message.DownstreamRejected},
		"the only child, cancelled":      {payload: `[1]`, cancel: []int{1}, verdict: deadletter.Inert, ends: "FAILED", dead: message.DownstreamRejected},
		"the only grandchild, cancelled": {payload: `[[1]]`, cancel: []int{1, 1}, verdict: deadletter.Inert, ends: "FAILED", dead: message.DownstreamRejected},
		"a cancelled grandchild":         {payload: `[[1,1]]`, cancel: []int{1, 1}, verdict: deadletter.Safe, effects: "1", ends: claim.WaitChildren, dead: message.DownstreamRejected},
		"a child with a signal":          {payload: `[1]`, signal: []int{1}, verdict: deadletter.Inert, ends: "FAILED", dead: message.DownstreamRejected},
		"a grandchild with a signal":     {payload: `[[1,1]]`, signal: []int{1, 1}, verdict: deadletter.Safe, effects: "1", ends: claim.WaitChildren, dead: message.DownstreamRejected},
	} {
		t.Run(name, func(t *testing.T) {
			inDynasty(t, tc.payload, func(d *dynasty) {
				switch {
				case tc.resolve != nil:
					d.Must(errors.Join(d.resolve(tc.resolve...), d.resolve(tc.resolve...)))
				case tc.cancel != nil:
					d.Must(d.worker.Cancel(d.Context(), descendant(tc.cancel...)))
				default:
					d.edit(tc.signal, func(c *claim.Claim) { c.Signals = []journal.Signal{{ID: "1", Name: "withdraw", Value: "true"}} })
				}
				if parent := d.read(parentID); d.verdict() != tc.verdict || (parent.Repairable() != nil) != (tc.resolve != nil) {
					d.t.Errorf("got the verdict %q and the effect %s, want %q; a repair gets: %v", d.verdict(), parent.Effect(), tc.verdict, parent.Repairable())
				}
				d.replay(tc.payload)
				d.expect(0, tc.effects, tc.ends, tc.dead)
			})
		})
	}
}

// A grandchild can be resolved while the sibling of its parent runs (claim/C41).
func TestSuccessors_SkipWhatWasResolvedWhileSiblingsRan(t *testing.T) {
	const payload = `[1,[1,1],["sleep"]]`
	inDynasty(t, payload, func(d *dynasty) {
		d.Must(errors.Join(d.resolve(1), d.resolve(2, 1)))
		d.expect(2*time.Minute, "", "FAILED", message.DownstreamRejected)
		d.replay(payload)
		d.expect(0, "1", "hh1", "")
	})
}

// Once a successor exists, Get names it, and its predecessor can be neither resolved nor cancelled (claim/C41).
func TestGet_WarnsOfASuccessor(t *testing.T) {
	inDynasty(t, "[[1]]", func(d *dynasty) {
		expect := func(child oneeffect.Ref, id string) {
			d.t.Helper()
			info, err := d.worker.Get(d.Context(), child)
			if err != nil || !slices.ContainsFunc(info.Warnings, func(w string) bool { return strings.Contains(w, "successor") && strings.Contains(w, id) }) {
				d.t.Errorf("got %q and %v, want a warning that names %s", info.Warnings, err, id)
			}
		}
		expect(descendant(1), parentID)
		d.replay("[[1]]")
		expect(descendant(1), descendant(2).Key)
		expect(descendant(1, 1), descendant(2, 1).Key)
		for _, numbers := range [][]int{{1}, {1, 1}} {
			if resolve, cancel := d.resolve(numbers...), d.worker.Cancel(d.Context(), descendant(numbers...)); !errors.As(resolve, new(claim.ResolveError)) || !errors.Is(cancel, oneeffect.ErrCancelRejected) {
				d.t.Errorf("%v: got %v and %v, want two rejections", numbers, resolve, cancel)
			}
		}
	})
}

// Children with another type or payload run under new keys, if all can be replaced and none has had an unknown outcome (claim/C38).
func TestSuccessors_RunACorrectionUnderNewKeys(t *testing.T) {
	for name, tc := range map[string]struct {
		payload          string
		asserted, cancel []int
		keys             int // how many idempotency keys the downstream gets
		effects, ends    string
	}{
		"children":                 {payload: `[9,9]`, keys: 4, effects: "0 0", ends: "00"},
		"grandchildren":            {payload: `[[9,9]]`, keys: 4, effects: "0 0", ends: "00"},
		"beside a completed one":   {payload: `[9,0]`, keys: 2, effects: "0"},
		"beside a cancelled one":   {payload: `[9,9]`, cancel: []int{2}, keys: 2},
		"beside one that waited":   {payload: `[9,[9,"nap"]]`, keys: 2},
		"after an assertion":       {payload: `[9,9]`, asserted: []int{2}, keys: 2},
		"after an assertion below": {payload: `[9,[9]]`, asserted: []int{2, 1}, keys: 2},
	} {
		for _, change := range []string{"type", "payload"} {
			t.Run(name+"/"+change, func(t *testing.T) {
				inDynasty(t, tc.payload, func(d *dynasty) {
					if tc.asserted != nil {
						d.edit(tc.asserted, func(c *claim.Claim) { c.ProvenRun = -1 })
					}
					if tc.cancel != nil {
						d.Must(d.worker.Cancel(d.Context(), descendant(tc.cancel...)))
					}
					d.retyped.Store(change == "type")
					d.reworded.Store(change == "payload")
					d.replay(tc.payload)
					if tc.ends == "" {
						d.expect(0, tc.effects, "FAILED", message.HandlerChanged)
					} else {
						d.expect(0, tc.effects, tc.ends, "")
					}
					keys := 0
					for range d.keys.Range {
						keys++
					}
					if keys != tc.keys {
						d.t.Errorf("got %d idempotency keys, want %d", keys, tc.keys)
					}
				})
			})
		}
	}
}
