package delivery

import (
	"errors"
	"time"
)

// ErrPartitioned means that messages of unknown age may wait in a partitioned entity. A peek returns the oldest
// message of one partition, and another partition may have an older one.
var ErrPartitioned = errors.New("partitioned")

// ErrBacklogUnknown means that peeks have worked, but cannot rule out a waiting message that they have not found.
var ErrBacklogUnknown = errors.New("a peek cannot measure the backlog")

// ErrMessagesWait accompanies ErrBacklogUnknown if the entity is known to have active messages.
var ErrMessagesWait = errors.New("active messages of unknown age wait in it")

// Backlog is what peeks show about the messages that no worker has finished. A time is zero if there is no such message.
type Backlog struct {
	Oldest time.Time // since when the oldest active or due message has waited
	// Postponed is when the oldest message was first enqueued that workers have scheduled for later, and whose task has
	// had no effect. A limit or a circuit breaker holds messages back like that.
	Postponed time.Time
}
