package queues

import (
	"errors"

	"oneeffect/internal/tasks"
)

// UseRetryQueue is the fix for ErrNoTarget. The worker must read the retry queue before any replay is sent to it.
const UseRetryQueue = "create a queue, and restart the worker or projector with -retry-queue QUEUE"

// ErrNoTarget rejects a replay from a subscription that has no retry queue.
var ErrNoTarget = errors.New("a replay cannot be sent to the topic, where other subscribers would receive it")

// UnreadError rejects a replay to a queue that none of the source's workers reads.
type UnreadError struct{ error }

// checkTarget returns an error if it is known that no worker would receive a replay.
func (o *Source) checkTarget() error {
	if o.Target() == "" {
		return tasks.Later.Of(ErrNoTarget)
	}
	if err := o.Fleet.CheckTarget(o.From.Entity(), o.Target()); err != nil {
		return tasks.Later.Of(UnreadError{err})
	}
	return nil
}

// RolledBack reports whether the source's last workers had -finish-only, and none is live. Another consumer has then
// probably taken over.
func (o *Source) RolledBack() bool {
	source := o.From.Entity()
	return o.Fleet.FinishingQueue(source) != "" && !o.Fleet.Current(source)[0].Live(o.Fleet.Now)
}

var errRolledBack = errors.New("no worker runs since a rollback with -finish-only, so nothing would receive its replay: resubmit it with the tool of the queue's present consumer")

// warnOfTarget warns if replays go to a retry queue that no registered worker is known to read.
func (o *Source) warnOfTarget() {
	if o.RolledBack() {
		o.warn("no worker of %s is live, and the last had -finish-only: what is replayed waits in queue %q, and a consumer that has taken over knows nothing of it", o.From.Entity(), o.Target())
	}
	if o.From.Queue == "" && len(o.Fleet.Of(o.From.Entity())) == 0 {
		o.warn("no worker of %s is registered, so nothing confirms that one reads queue %q: replays stay there until a worker or projector runs with -retry-queue %[2]s", o.From.Entity(), o.Target())
	}
}
