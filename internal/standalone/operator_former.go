package standalone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/registry"
)

// A former task started before -type-from was set, so its claim has another id than its address gives now. The key
// index lists it under that address once a worker has continued it, or a sender has identified it (claim/C30).
// Duplicates with different types may have started several former tasks that now have one address.

// formerTask returns the former task that gets a new signal. It returns nil if the signal must wait in a
// placeholder, because no task was found, or because one that cannot be identified yet may be running.
func (l *locator) formerTask(ctx context.Context, found []Found) (*claim.Stored, error) {
	tasks, unknown, err := l.identify(ctx, found)
	if err != nil || len(tasks) == 0 {
		return nil, err
	}
	if i := slices.IndexFunc(tasks, func(f Found) bool { return f.Type == l.to.MessageType }); i >= 0 && l.to.MessageType != "" {
		return tasks[i].Claim, nil // the sender has named this task by its former type
	}
	if !slices.ContainsFunc(tasks, isReceptive) && !unknown {
		// Before a signal is rejected, search for a running task that has neither a recorded type nor an index entry.
		running, err := l.Records.Unfinished(ctx, l.ConsumerName(), storable(l.to.Key))
		if err != nil {
			return nil, err
		}
		for _, stored := range running.Claims {
			if !slices.ContainsFunc(found, func(f Found) bool { return f.Claim.Claim.ID == stored.Claim.ID }) {
				found = append(found, Found{Type: stored.Claim.Origin.Type, Key: l.to.Key, Claim: &stored})
			}
		}
		if tasks, unknown, err = l.identify(ctx, found); err != nil {
			return nil, err
		}
		unknown = unknown || !running.Unsearched.IsZero()
	}
	best := slices.MinFunc(tasks, func(a, b Found) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Claim.Claim.ID, b.Claim.Claim.ID))
	})
	if unknown && !isReceptive(best) {
		return nil, nil
	}
	return best.Claim, nil
}

// isReceptive reports whether a task is running, and may still wait for a signal.
func isReceptive(f Found) bool {
	c := &f.Claim.Claim
	if c.Status != claim.StatusInProgress || c.Stopped() {
		return false
	}
	if c.Workflow == nil {
		return c.Plan.Steps == nil // no worker with its handler has run it yet
	}
	return c.Workflow.Undoing == ""
}

// rank orders the tasks that have one address. The task with the lowest rank gets a new signal.
func rank(f Found) int {
	switch c := &f.Claim.Claim; {
	case isReceptive(f) && c.SignalCount() > 0: // so that successive signals reach the same task
		return 0
	case isReceptive(f):
		return 1
	case !c.Stopped() && !c.Discarded(): // a replay may continue it
		return 2
	}
	return 3
}

// withKey returns the claims of started tasks that have the address's key, whatever their message type. They include
// events whose key the caller gave without the event's source as a prefix.
func (l *locator) withKey(ctx context.Context) ([]Found, error) {
	found, err := Find(ctx, indexedRecords{l.Records, l}, []registry.Setup{l.setup}, l.to.Key, append(l.handlersOf(l.messageType), l.to.MessageType)...)
	return slices.DeleteFunc(found, func(f Found) bool { return f.Claim.Claim.AwaitsMessage() }), err
}

// indexedRecords makes Find use the index entries that a locator has read, and read their claims from the primary replica.
type indexedRecords struct {
	FindStore
	locator *locator
}

func (r indexedRecords) Claim(ctx context.Context, id string) (claim.Stored, error) {
	if slices.ContainsFunc(r.locator.entries, func(e claim.KeyEntry) bool { return e.ClaimID == id }) {
		return r.locator.currentClaim(ctx, id)
	}
	return r.FindStore.Claim(ctx, id)
}

func (r indexedRecords) KeyEntries(context.Context, string, string) ([]claim.KeyEntry, error) {
	return r.locator.entries, nil
}

// identify returns those of the claims in found that have the address's message type. unknown reports whether
// another one is running, and may have that type.
func (l *locator) identify(ctx context.Context, found []Found) (tasks []Found, unknown bool, _ error) {
	for _, f := range found {
		switch is, err := l.hasType(ctx, f); {
		case errors.Is(err, errTypeUnknown):
			unknown = unknown || isReceptive(f)
		case err != nil:
			return nil, false, err
		case is:
			tasks = append(tasks, f)
		}
	}
	return tasks, unknown, nil
}

// errTypeUnknown means that only a task's message could tell its type. A worker reads the message when it continues
// the task, and then fetches the task's signals from the placeholder.
var errTypeUnknown = errors.New("the task's message type is unknown")

// hasType reports whether f, a claim with the requested key, also has the requested message type. Comparing the types
// is not enough: a claim that was created before -type-from was set records the type as it was derived then.
func (l *locator) hasType(ctx context.Context, f Found) (bool, error) {
	c := &f.Claim.Claim
	switch {
	case c.AwaitsMessage():
		return false, nil
	case f.Type == l.messageType, l.setup.TypeFrom == NoType, l.indexed(c.ID):
		return true, nil
	case l.setup.TypeFrom == "" && f.Type == "" && c.Workflow != nil && !c.Stopped():
		return false, fmt.Errorf("cannot signal task %q: the workflow with this key has no message type: omit the type, and use the workers' -type-from", storable(l.to.Key))
	case l.setup.TypeFrom == "":
		return false, nil
	}
	if messageType, err := l.typeOfStored(ctx, c); !errors.Is(err, message.ErrNotFound) {
		return messageType == l.messageType, err
	}
	if c.Status == claim.StatusInProgress {
		return false, errTypeUnknown
	}
	// The handler identifies a stopped task, unless one handler runs every type.
	return slices.Contains(l.handlersOf(l.messageType), c.TaskType) && (f.Type == "" || l.setup.Type == ""), nil
}

// typeOfStored returns the type that -type-from gives the message that a workflow stored for its last wait, or "".
// The error is message.ErrNotFound if no message is stored.
func (l *locator) typeOfStored(ctx context.Context, c *claim.Claim) (string, error) {
	stored, err := l.lastStoredMessage(ctx, c)
	if err != nil {
		return "", err
	}
	reader, err := readerOf(l.setup, []string{c.TaskType})
	if err != nil {
		return "", err
	}
	m, err := reader.read(ctx, delivery.Delivery{Metadata: stored.Metadata, CorrelationID: stored.CorrelationID, Body: stored.Body}) // m is zero if the message has no type
	return m.messageType, faultOnly(err)
}

// prepare lists a former task in the key index, and moves the placeholder's signals to it, so that a new signal cannot
// overtake them. It returns the claim that has the signal with the given id by then, or else the task's.
func (l *locator) prepare(ctx context.Context, task *claim.Claim, signalID string) (claim.Stored, error) {
	if !l.indexed(task.ID) && !task.Stopped() {
		if err := l.Claims.IndexKey(ctx, l.ConsumerName(), l.to.Key, claim.KeyEntry{TaskID: l.presentID, ClaimID: task.ID}, claim.EarlyRetention); err != nil {
			return claim.Stored{}, err
		}
	}
	if l.present == nil {
		return l.currentClaim(ctx, task.ID)
	}
	err := l.manager().MoveSignals(ctx, l.presentID, task.ID)
	if err == nil && task.Stopped() { // the signal will be rejected, so no later task may get it
		err = l.manager().WithdrawSignal(ctx, l.presentID, signalID)
	}
	if err != nil {
		return claim.Stored{}, err
	}
	switch receiver, err := l.receiver(ctx, signalID); { // a worker may have moved the signal to another task
	case err != nil:
		return claim.Stored{}, err
	case receiver != nil:
		return *receiver, nil
	}
	return l.currentClaim(ctx, task.ID)
}
