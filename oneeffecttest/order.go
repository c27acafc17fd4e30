package oneeffecttest

import (
	"fmt"
	"slices"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
)

// orderedKey returns the exclusive key of a task that an ordered handler has run, or "". A child gets no order.
func (o *observation) orderedKey(c claim.Claim) string {
	if c.Parent != nil || !slices.ContainsFunc(o.endings, func(e ending) bool { return e.ordered && e.input.Task == c.ID }) {
		return ""
	}
	return c.Exclusion.Key
}

// ordersMessages reports whether the scenario's ith and jth messages have one ordered key, so that neither can overtake the other.
func (o *observation) ordersMessages(i, j int) bool {
	messages := slices.DeleteFunc(o.scenario.numbered(), isHeld)
	keyOf := func(m Message) string {
		if at := slices.IndexFunc(o.claims, func(c claim.Claim) bool { return c.IsOfMessage(m.MessageID) }); at >= 0 {
			return o.orderedKey(o.claims[at])
		}
		return ""
	}
	return keyOf(messages[i]) != "" && keyOf(messages[i]) == keyOf(messages[j])
}

// ordersAnyOf reports whether two of the scenario's first n messages have one ordered key.
func (o *observation) ordersAnyOf(n int) bool {
	for j := range n {
		for i := range j {
			if o.ordersMessages(i, j) {
				return true
			}
		}
	}
	return false
}

// overtaking finds an ordered task that started before an earlier one with its key.
func (o *observation) overtaking() *finding {
	sent := func(c claim.Claim) int {
		return slices.IndexFunc(o.events, func(e control.Event) bool { return e.Kind == "enqueued" && c.IsOfMessage(e.Key) })
	}
	var started []claim.Claim
	for _, e := range slices.SortedStableFunc(slices.Values(o.endings), func(a, b ending) int { return a.started.Compare(b.started) }) {
		c := findClaim(o.claims, e.input.Task)
		if o.orderedKey(c) != "" && sent(c) >= 0 && findClaim(started, c.ID).ID == "" {
			started = append(started, c)
		}
	}
	first, second, found := lastPair(started, func(a, b claim.Claim) bool { return a.Exclusion.Key == b.Exclusion.Key && sent(a) > sent(b) })
	if !found {
		return nil
	}
	return &finding{problem: fmt.Sprintf("task %q started before task %q, which was sent earlier and has the same ordered key", first.Origin.Key, second.Origin.Key)}
}
