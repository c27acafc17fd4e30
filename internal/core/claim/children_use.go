package claim

import (
	"context"
	"encoding/json/v2"
	"slices"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
)

// ChildUse describes what a child still is to its parent. If the parent is itself a rejected child, Needed and Replaced
// are those of the parent, because its successor starts its children again.
type ChildUse struct {
	By       string // the id of the ancestor that Needed and Replaced refer to
	Needed   bool   // that task, or a replay of it, may still read the child's claim or replace the child
	Replaced bool   // a successor has taken over the child's work
	Listed   bool   // a step of the parent's current round has the child
	Copied   bool   // that step has recorded the child's value or error
}

// UseOf reads the ancestors of a child to find its ChildUse.
func UseOf(ctx context.Context, child *Claim, read Reader) (ChildUse, error) {
	if child.Parent == nil {
		return ChildUse{}, nil
	}
	parent, err := read(ctx, child.Parent.ID)
	if parent == nil || parent.Erasure != nil {
		return ChildUse{}, err
	}
	use := parent.useOf(child.ID)
	if parent.MayHaveSuccessor() && parent.Level() < child.Level() {
		var above ChildUse
		above, err = UseOf(ctx, parent, read)
		use.By, use.Needed, use.Replaced = above.By, above.Needed, above.Replaced
	}
	return use, err
}

func (c *Claim) useOf(childID string) ChildUse {
	if c.Workflow == nil {
		return ChildUse{By: c.ID}
	}
	steps, number := append(slices.Clip(c.Workflow.Entries), journal.Entry{Children: c.Children.step()}), c.Children.Total
	for i, e := range slices.Backward(steps) {
		for ; e.Children.Count > 0 && number >= e.Children.First; number-- {
			if ChildID(c.ID, number) != childID {
				continue
			}
			index := number - e.Children.First
			if s := e.Children.Succession; s != nil {
				index = slices.Index(s.Numbers, number)
			}
			// A replay collects the results again if it starts successors, or if they were too large.
			read := i == len(steps)-1 || e.Children.Rejected != nil || i == len(steps)-2 && e.Large.Problem != ""
			return ChildUse{By: c.ID, Listed: true, Needed: read && !c.Finished(), Replaced: index < 0, Copied: index >= 0 && hasResultAt(e, index)}
		}
	}
	return ChildUse{By: c.ID}
}

func hasResultAt(e journal.Entry, index int) bool {
	var results []handler.ChildResult
	if json.Unmarshal([]byte(e.Value), &results) != nil || index >= len(results) {
		return e.Large.Digest != ""
	}
	return results[index].Error != nil || len(results[index].Value) > 0
}
