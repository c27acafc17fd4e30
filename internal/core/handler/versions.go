package handler

import (
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/message"
)

// shortDigest is the number of hex digits in a handler's version or a place. Claims store them, so they are short.
const shortDigest = 8

// Index returns the current handlers by task type. It sets each handler's Version, adds the previous handlers to the
// current one, and gives them its settings for the whole type.
func Index(all []*Handler) (map[string]*Handler, error) {
	current := map[string]*Handler{}
	var errs []error
	for _, h := range all {
		if h.Version, h.Previous = h.digest(), nil; h.IsPrevious {
			continue
		}
		if current[h.Type] != nil {
			errs = append(errs, fmt.Errorf("task type %s has more than one handler: remove one, or mark the older with Previous() or previous: true", h.Type))
		}
		current[h.Type] = h
	}
	for _, h := range all {
		switch c := current[h.Type]; {
		case !h.IsPrevious:
		case c == nil:
			errs = append(errs, fmt.Errorf("task type %s has only a previous handler: add the current one; "+
				"if you have renamed the type, remove Previous() or previous: true, and also any schedule, or each time runs under both names", h.Type))
		case slices.ContainsFunc(c.Versions(), func(other *Handler) bool { return other.Version == h.Version }):
			errs = append(errs, fmt.Errorf("task type %s has two handlers with the same version: in Go, give the newer one another WithVersion; "+
				"in YAML, leave the previous one and its variables as they were, and give the url of the current one a new variable", h.Type))
		default:
			h.Limits, h.Tenants, h.Exclusive, h.Ordered, h.Labels, h.Deadline, h.Schedule = c.Limits, c.Tenants, c.Exclusive, c.Ordered, c.Labels, c.Deadline, nil
			c.Previous = append(c.Previous, h)
		}
	}
	return current, errors.Join(errs...)
}

// Versions returns h, followed by its previous handlers.
func (h *Handler) Versions() []*Handler { return append([]*Handler{h}, h.Previous...) }

// digest must not change between releases, or unfinished tasks would lose their previous handlers.
func (h *Handler) digest() string {
	parts := []string{h.Revision, fmt.Sprint(h.Workflow != nil)}
	for _, s := range h.Steps {
		parts = append(parts, s.Name, s.Digest, fmt.Sprint(s.Idempotent, s.AtLeastOnce, s.ReadOnly))
	}
	return message.PlanDigest(parts...)[:shortDigest]
}
