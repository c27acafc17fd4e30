package delivery

import "errors"

// ErrPartitioned means that messages of unknown age may wait in a partitioned entity. A peek returns the oldest
// message of one partition, and another partition may have an older one.
var ErrPartitioned = errors.New("partitioned")

// ErrBacklogUnknown means that peeks have worked, but cannot rule out a waiting message that they have not found.
var ErrBacklogUnknown = errors.New("a peek cannot measure the backlog")

// ErrMessagesWait accompanies ErrBacklogUnknown if the entity is known to have active messages.
var ErrMessagesWait = errors.New("active messages of unknown age wait in it")
