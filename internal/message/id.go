package message

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// Maximum lengths of names. Service Bus allows 128 characters in a MessageID, and the MessageID of a scheduled
// retry adds 32 to the execution id.
const (
	MaxExecutionID = 96
	MaxType        = 64
	MaxHandlerName = 255
	MaxStep        = 24
	MaxSignal      = 48
)

// CheckExecutionID validates an execution id: 1 to 96 of A-Z a-z 0-9 . _ : -. It rejects "."
// and "..", because the id is a path segment in the URLs of Cosmos DB and the API.
func CheckExecutionID(id string) error {
	if id == "." || id == ".." {
		return fmt.Errorf("taskExecutionId is %q, which is not usable in a URL path: choose another", id)
	}
	return checkName("taskExecutionId", id, MaxExecutionID, "._:-")
}

// CheckType validates a task type: 1 to 64 of A-Z a-z 0-9 . _ -
func CheckType(taskType string) error {
	return checkName("task type", taskType, MaxType, "._-")
}

// CheckHandlerName validates the name of a handler. The name may be longer than the type of a submitted task,
// because event types on an existing queue can be longer.
func CheckHandlerName(name string) error {
	return checkName("task type", name, MaxHandlerName, "._-")
}

// CheckStep validates a step name: 1 to 24 of A-Z a-z 0-9 . _ -
func CheckStep(name string) error { return checkName("step", name, MaxStep, "._-") }

// CheckSignal validates a signal name, which is a path segment of the API: 1 to 48 of
// A-Z a-z 0-9 . _ : -
func CheckSignal(name string) error {
	if name == "." || name == ".." {
		return fmt.Errorf("the signal name is %q, which is not usable in a URL path: choose another", name)
	}
	return checkName("the signal name", name, MaxSignal, "._:-")
}

// Key returns the idempotency key of a call: "executionID", or "executionID/step" if the task has several steps. It
// omits the fence, so that every worker sends the same key.
func Key(executionID, step string) string {
	if step == "" {
		return executionID
	}
	return executionID + "/" + step
}

// DeriveID derives the MessageId of a user's outgoing message from the parts that identify it. Never change its
// result: a message that is sent again after a deployment must have the same id.
func DeriveID(parts ...string) string { return hex.EncodeToString(hashParts(parts)[:16]) }

func checkName(what, name string, limit int, punctuation string) error {
	if name == "" {
		return fmt.Errorf("%s is missing: give 1 to %d of A-Z a-z 0-9 %s", what, limit, punctuation)
	}
	if len(name) > limit {
		return fmt.Errorf("%s has %d characters, but the limit is %d", what, len(name), limit)
	}
	for _, r := range name {
		letter := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
		if !letter && !strings.ContainsRune(punctuation, r) {
			return fmt.Errorf("%s contains %q: only A-Z a-z 0-9 %s are allowed", what, r, punctuation)
		}
	}
	return nil
}

// TaskMessageID returns the MessageID of the message that starts a run. If the outbox relay sends that message
// again, the id is the same, so duplicate detection may drop the repeat. Correctness does not depend on that.
func TaskMessageID(executionID string, run int) string {
	if run <= 1 {
		return executionID
	}
	return executionID + "/run/" + strconv.Itoa(run)
}

// CopyMessageID returns the MessageID of a scheduled retry or resent task. random must be new
// each time, or duplicate detection would drop the message and lose the task.
func CopyMessageID(executionID, random string) string {
	return executionID + "/copy/" + random
}
