package admission

import "time"

const (
	// maxThrottle limits how long one Retry-After stops a whole type.
	maxThrottle = 10 * time.Minute
	// maxTolerance is the most tasks in a row that must be throttled before their whole type is stopped.
	maxTolerance = 8
	// maxThrottled limits how many throttled tasks a type remembers.
	maxThrottled = 10_000
)

// throttle decides when a Retry-After stops a whole task type. The header does not state whether the limit applies
// to all requests or only to one customer's. So only each task's first Retry-After counts. While stopping the type
// does not help, more throttled tasks are needed to stop it again.
type throttle struct {
	since, until time.Time // the period for which the type was last stopped
	unshared     bool      // the new value of until is not stored in Cosmos DB yet
	evidence

	successes   int             // requests that were not throttled
	tasks       map[request]int // the throttled tasks, each with the success count at its last throttling
	consecutive int             // tasks throttled since the last success or stop
	stops       int             // how often the type was stopped since the last success
	selectiveAt time.Time       // when a task was last throttled again although others had succeeded
}

// request is one step of one task.
type request struct{ task, step string }

// succeed records a request that the downstream processed.
func (t *throttle) succeed(task request) {
	t.successes++
	t.consecutive, t.stops = 0, 0
	delete(t.tasks, task)
}

// repeated records a throttled request, and reports whether the task's previous request
// was throttled too.
func (t *throttle) repeated(now time.Time, task request) bool {
	successes, known := t.tasks[task]
	if known && successes != t.successes {
		t.selectiveAt = now
	}
	if t.tasks == nil || !known && len(t.tasks) >= maxThrottled {
		t.tasks = make(map[request]int)
	}
	t.tasks[task] = t.successes
	return known
}

// stop counts a task's first Retry-After, and reports whether it stops a task type that was running until now. A
// non-idempotent call always stops the type, because every further throttled call would dead-letter a task.
func (t *throttle) stop(now time.Time, after time.Duration, idempotent bool) (started bool) {
	if !now.Before(t.until) {
		if t.consecutive++; idempotent && t.consecutive < t.tolerance(now) {
			return false
		}
		t.since, t.consecutive, started = now, 0, true
		t.stops++
	}
	if until := now.Add(min(after, maxThrottle)); until.After(t.until) {
		t.until, t.unshared = until, true
	}
	return started
}

func (t *throttle) tolerance(now time.Time) int {
	if now.Sub(t.selectiveAt) < maxThrottle {
		return maxTolerance
	}
	return min(1<<min(t.stops, maxTolerance), maxTolerance)
}
