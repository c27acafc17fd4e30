package broker

import "time"

// DefaultRule is the name of the rule added to a subscription that is created without rules.
const DefaultRule = "$Default"

// Rule selects topic messages for a subscription. Names are case-insensitive and unique within a subscription.
type Rule struct {
	Name string
	// Apply returns the message to deliver, or nil if the rule does not match. A nil Apply delivers every message
	// unchanged. Apply must not modify its argument and must be safe for concurrent use.
	Apply func(*Message) (*Message, error)
	// Acts indicates that Apply returns a modified message. Each matching rule with an action delivers its own copy.
	// All other matching rules deliver one copy in total.
	Acts bool
	// Description is opaque data that the protocol layer stores with the rule.
	Description any
	// Created is the rule's creation time. The broker sets it.
	Created time.Time
}
