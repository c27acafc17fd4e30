package claim

// Running is the Activity of a task whose claim a worker holds.
const Running = "running"

var activities = []string{
	Running, WaitRetrying, WaitPolling, WaitLookup, WaitSleeping, WaitSignal, WaitMessage, WaitChildren, WaitQueued, WaitExclusive,
	WaitNoHandler, WaitHandlerChanged, WaitDiscarded,
}

// Activity returns Running or the reason to wait of a task in progress, and "" for any other.
func (c *Claim) Activity() string {
	if w := c.WaitingFor(); w != nil {
		return w.Reason
	} else if c.Status == StatusInProgress {
		return Running
	}
	return ""
}

// Part is a part of a consumer's claims that have not stopped. Each has its own search, so that any number of sleeping
// workflows hides no task that is failing.
type Part int

// The first three parts together have every task in progress.
const (
	PartActive   Part = iota // held, retrying, polling, or waiting for a handler; or discarded
	PartAwaiting             // waiting for a signal that has not timed out; or discarded
	PartDormant              // waiting for anything else
	// PartAbandoned has the tasks that may need an operator although they have no dead letter: those that have failed as
	// Restored, and the discarded ones that are in progress, in doubt or children.
	PartAbandoned
)

// PartFilter selects claims of one Part.
type PartFilter struct {
	Part
	Consumer      string
	Types, Except []string // task types; if Types is empty, all but Except
	Signal        string   // selects at least the claims that wait for it
}
