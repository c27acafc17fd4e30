package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

const (
	// stuckAfter is how long a line stands still before it counts as stuck, unless a pause holds it. It exceeds the longest
	// delay of a retry.
	stuckAfter = 5 * time.Minute
	// maxLinesSearched limits a search for stuck lines, and maxHeadSearched the entries that it reads in each.
	maxLinesSearched, maxHeadSearched = 200, 8
)

// headOf returns the claim of the task that holds up a key: its holder, or else the first task in its line that has not
// ended. It returns nil if there is none. A task whose message no worker has started has only an id.
func (o *Source) headOf(ctx context.Context, key string, item exclusive.Item) (_ *claim.Stored, holds bool, _ error) {
	if item.Holder != "" {
		stored, err := o.Records.Claim(ctx, item.Holder)
		if err == nil && !exclusive.Free(key, &stored) || err != nil && !errors.Is(err, message.ErrNotFound) {
			return &stored, true, err
		}
	}
	for _, e := range item.Line[:min(len(item.Line), maxHeadSearched)] {
		if e.Task == "" { // a page
			break
		}
		stored, err := o.Records.Claim(ctx, e.Task)
		if errors.Is(err, message.ErrNotFound) {
			return &claim.Stored{Claim: claim.Claim{ID: e.Task, Status: claim.StatusInProgress, Released: true, Origin: &claim.Origin{Consumer: o.ConsumerName()}}}, false, nil
		}
		if err != nil || stored.Claim.Status == claim.StatusInProgress && !stored.Claim.Discarded() {
			return &stored, false, err
		}
	}
	return nil, false, nil
}

// StuckLines returns the lines of ordered keys that a task of the source holds up, because its type is paused or it has
// not ended for stuckAfter. incomplete is set if the search reached its limit.
func (o *Source) StuckLines(ctx context.Context) (stuck []tasks.StuckLine, incomplete bool, _ error) {
	if !o.Fleet.Orders(o.From.Entity()) {
		return nil, false, nil
	}
	facts := o.circumstances(ctx, nil)
	old := facts.Now.Add(-stuckAfter)
	before := old
	if slices.ContainsFunc(o.Types(), facts.Types.Paused) {
		before = facts.Now.Add(stuckAfter)
	}
	lines, err := o.Records.KeyItems(ctx, before, true, maxLinesSearched)
	if err != nil {
		return nil, false, fmt.Errorf("search the lines of ordered keys: %w", err)
	}
	for key, item := range lines {
		head, holds, err := o.headOf(ctx, key, item)
		if err != nil {
			return stuck, true, fmt.Errorf("read the first task of a line: %w", err)
		}
		if head == nil || head.Claim.Origin == nil || head.Claim.Origin.Consumer != o.ConsumerName() {
			continue
		}
		line := tasks.StuckLine{Head: o.holder(head, o.ConsumerName()), Waiting: item.Ahead(len(item.Line)), Since: item.Since.UTC()}
		line.Intended = slices.Contains([]claim.Phase{claim.PhasePolling, claim.PhaseSuspended, claim.PhaseChildren}, head.Claim.Phase()) || !line.Head.FreeAt.IsZero()
		if line.Head.InLine = !holds; facts.Types.Paused(head.Claim.TaskType) {
			line.PausedType = head.Claim.TaskType
		}
		if line.PausedType != "" || item.Since.Before(old) {
			stuck = append(stuck, line)
		}
	}
	slices.SortFunc(stuck, func(a, b tasks.StuckLine) int { return a.Since.Compare(b.Since) })
	return stuck, len(lines) >= maxLinesSearched, nil
}
