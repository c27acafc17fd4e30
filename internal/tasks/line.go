package tasks

import "time"

// StuckLine is the line of an ordered key that does not move.
type StuckLine struct {
	Head       Holder
	Waiting    int       // the messages in the line
	Since      time.Time // when it last moved
	PausedType string    // set if the head's type is paused
	Intended   bool      // the head waits as its handler requires: for a time, a signal, an operation or its children; or it is cancelled
}
