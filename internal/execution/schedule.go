package execution

import (
	"fmt"
	"time"
)

// MaxSchedule is how far ahead an execution can be scheduled.
const MaxSchedule = 366 * 24 * time.Hour

// Schedule delays a new execution until runAt, and counts its deadline and notAfter from
// then. A time that has passed changes nothing.
func (e *Execution) Schedule(runAt time.Time) error {
	if runAt.After(e.CreatedAt.Add(MaxSchedule)) {
		return fmt.Errorf("runAt %s is more than %d days ahead: submit the task closer to that time", runAt.Format(time.RFC3339), MaxSchedule/(24*time.Hour))
	}
	if runAt.After(e.CreatedAt) {
		e.RunAt = runAt.UTC()
		e.Deadline, e.NotAfter = e.RunAt.Add(DeadlineAfter), e.RunAt.Add(NotAfterAfter)
	}
	return nil
}
