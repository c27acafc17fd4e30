package claim

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// ErrOtherLabels rejects a task in an erase by label.
var ErrOtherLabels = errors.New("it no longer has the labels")

// CheckEraseByLabels returns an error if an erase of all tasks with these labels must leave this one (C44).
// Without labels, it returns nil.
func (c *Claim) CheckEraseByLabels(labels map[string]string) error {
	switch {
	case len(labels) == 0, c.Erasure != nil:
		return nil
	case !c.HasLabels(labels): // a repair has given it another payload
		return ErrOtherLabels
	}
	return c.CheckErase()
}

// RemoveLabels decides on the last write of an erase by label (C44). age is the time since the claim's last write.
func RemoveLabels(c Claim, age time.Duration) (next Claim, write bool) {
	if c.Erasure == nil || len(c.Labels) == 0 {
		return c, false
	}
	c.Labels, c.Exclusion = nil, c.erasedExclusion(age)
	return c, true
}

// RemoveLabels removes the labels that EraseByLabels has left in a claim.
func (m *Manager) RemoveLabels(ctx context.Context, id string) error {
	_, err := m.updatePrimary(ctx, id, func(current *Claim, age time.Duration, _ string) (Claim, bool, error) {
		if current == nil {
			return Claim{}, false, nil
		}
		next, write := RemoveLabels(*current, age)
		return next, write, nil
	})
	if err != nil {
		return fmt.Errorf("remove the labels of erased claim %s: %w", id, err)
	}
	return nil
}
