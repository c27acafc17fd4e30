package message

import "strings"

// LacksChildKeys is in the description of a failure before a compensation of exclusive children.
const LacksChildKeys = "it lacks the exclusive keys of the children"

// UndoWithheld reports whether a workflow has stopped because an operator must undo its exclusive children.
func UndoWithheld(reason, description string) bool {
	return reason == WorkflowStopped && strings.Contains(description, LacksChildKeys)
}
