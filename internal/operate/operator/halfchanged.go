package operator

import (
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
)

// HalfChanged lists the exclusive children whose effect is partial or unknown. A cancel of their parent frees their keys.
// Only a hash of a key is stored, so a child's name and type stand for its account.
type HalfChanged []Relative

// with adds a child, if it is one of those.
func (h HalfChanged) with(c *claim.Claim) HalfChanged {
	effect := c.Effect()
	if c.Exclusion.Key == "" || c.Exclusion.Wait.Holder != "" || effect != journal.EffectPartial && effect != journal.EffectUnknown {
		return h
	}
	return append(h, relativeOf(c))
}

// Summary returns the warning that precedes a cancel, or "" if there are no such children.
func (h HalfChanged) Summary() string {
	if len(h) == 0 {
		return ""
	}
	names := make([]string, len(h))
	for i, c := range h {
		names[i] = fmt.Sprintf("%q of type %s", c.Name, c.Type)
	}
	return "a cancel undoes nothing, and frees the exclusive keys of children that may have left their accounts half changed; finish these, or correct their accounts first: " + someOf(names)
}

// Warnings returns a warning for each child.
func (h HalfChanged) Warnings() (warnings []string) {
	for _, c := range h {
		warnings = append(warnings, fmt.Sprintf("the cancel frees the exclusive key of child %q of type %s (claim %s), whose effect is %s: the next task may find its account half changed", c.Name, c.Type, c.Claim, c.Effect))
	}
	return warnings
}
