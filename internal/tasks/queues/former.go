package queues

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// An address is the message type and key to which a signal is sent (see tasks.Ref). A claim's id is derived from them.
//
// A former task is one that started before -type-from was set. That flag changes the message's type, so the task's
// claim id can no longer be derived from its address. Instead, the key index (see claim.BusinessKeyEntry) maps the address to
// the claim. The entry is added by a worker that continues the task, or by a signal's sender that finds the task
// (claim/C30). Several former tasks may have one address, if duplicates of a message had different types.

// collectTasks sorts the claims with the requested key into l.tasks and l.others, whatever their ids.
//
// The order of the reads matters: the caller has read the placeholder claim (l.present), and the key index comes second.
// A task is added to the index before the placeholder's signals move to it. So if a signal had already left the
// placeholder, the index lists the task that has it.
func (l *locator) collectTasks(ctx context.Context) (err error) {
	l.entries, err = l.Claims.KeyEntries(ctx, l.ConsumerName(), l.to.Key)
	if err != nil {
		return err
	}
	found, err := findByKey(ctx, surveyedRecords{l.Records, l}, []registry.Setup{l.setup}, l.to.Key, append(l.handlersOf(l.messageType), l.messageType, l.to.MessageType)...)
	if err != nil {
		return err
	}
	return l.identify(ctx, found)
}

// surveyedRecords is a FindStore that reuses the claim and the key index entries that a locator has already read. If
// the index lists a claim, a worker may have just written that claim, so it is read from the primary replica.
type surveyedRecords struct {
	FindStore
	locator *locator
}

func (r surveyedRecords) Claim(ctx context.Context, id string) (claim.Stored, error) {
	switch l := r.locator; {
	case id == l.presentID && l.present == nil:
		return claim.Stored{}, message.ErrNotFound
	case id == l.presentID:
		return *l.present, nil
	case slices.ContainsFunc(l.entries, func(e claim.BusinessKeyEntry) bool { return e.ClaimID == id }):
		return l.currentClaim(ctx, id)
	}
	return r.FindStore.Claim(ctx, id)
}

// Scopes also saves the scopes in the locator, which checks the message type against them.
func (r surveyedRecords) Scopes(ctx context.Context) (_ []registry.Scope, err error) {
	r.locator.scopes, err = r.FindStore.Scopes(ctx)
	return r.locator.scopes, err
}

func (r surveyedRecords) KeyEntries(context.Context, string, string) ([]claim.BusinessKeyEntry, error) {
	return r.locator.entries, nil
}

// searchIfNeeded queries for running tasks whose claim ids are unknown, because no worker has recorded their message
// type and the key index does not list them. Under an index policy without the key, the query loads every running
// claim. So it runs only if the tasks found so far would reject the signal, or if an operator's command (l.thorough)
// has found no task.
//
// The query is skipped if the task with the present id has completed. Any task under a former id is then a duplicate,
// which workers normally cancel instead of continuing it (worker/W8).
func (l *locator) searchIfNeeded(ctx context.Context) error {
	running := l.unknown || slices.ContainsFunc(l.tasks, func(f Found) bool { return isReceptive(f.Claim) })
	if running || l.setup.TypeFrom == "" || len(l.tasks) == 0 && !l.thorough || l.presentStarted() && l.present.Claim.Stopped() {
		return nil
	}
	result, err := l.Records.Unfinished(ctx, l.ConsumerName(), decoder.Storable(l.to.Key))
	if err != nil {
		return err
	}
	var found []Found
	for _, stored := range result.Claims {
		if !slices.ContainsFunc(l.tasks, func(f Found) bool { return f.Claim.Claim.ID == stored.Claim.ID }) {
			found = append(found, Found{Type: stored.Claim.Origin.Type, Key: l.to.Key, Claim: &stored})
		}
	}
	l.unknown = len(l.tasks) > 0 && !result.Unsearched.IsZero()
	return l.identify(ctx, found)
}

// identify adds to l.tasks the given claims that have the requested message type. It sets l.unknown if the message type
// of a running task cannot be determined.
func (l *locator) identify(ctx context.Context, found []Found) error {
	for _, f := range found {
		switch is, err := l.hasType(ctx, f); {
		case errors.Is(err, errTypeUnknown):
			l.unknown, l.others = l.unknown || isReceptive(f.Claim), append(l.others, f)
		case err != nil:
			return err
		case is:
			l.tasks = append(l.tasks, f)
		default:
			l.others = append(l.others, f)
		}
	}
	return nil
}

// indexed reports whether the key index (see claim.BusinessKeyEntry) lists a claim under the requested key and message type.
func (l *locator) indexed(claimID string) bool {
	return slices.Contains(l.entries, claim.BusinessKeyEntry{TaskID: l.presentID, ClaimID: claimID})
}

// keepFindable lists in the key index those of the claims that have a former id.
func (l *locator) keepFindable(ctx context.Context, claimIDs ...string) (err error) {
	for _, id := range claimIDs {
		if id != l.presentID && err == nil {
			err = l.Claims.IndexBusinessKey(ctx, l.ConsumerName(), l.to.Key, claim.BusinessKeyEntry{TaskID: l.presentID, ClaimID: id}, claim.EarlyRetention)
		}
	}
	return err
}

// errTypeUnknown means that a running task's message type cannot be determined, because no copy of its message is
// stored. A signal that may be for this task is then stored in a placeholder claim. The worker that next continues the
// task learns the type from the message, and fetches the signal from the placeholder.
var errTypeUnknown = errors.New("the task's message type is unknown")

// hasType reports whether f, a claim with the requested key, also has the requested message type. f.Type alone cannot
// decide that: if the claim was created before -type-from was set, its message may have another type now.
func (l *locator) hasType(ctx context.Context, f Found) (bool, error) {
	c := &f.Claim.Claim
	switch {
	case c.AwaitsMessage():
		return false, nil
	case c.HasTypeFrom() && l.setup.TypeFrom != "":
		return f.Type == l.messageType, nil
	case f.Type == l.messageType, l.setup.TypeFrom == decoder.NoType, l.indexed(c.ID):
		return true, nil
	case l.setup.TypeFrom == "" && f.Type == "" && c.Workflow != nil && !c.Stopped() && l.verb == signalling:
		return false, fmt.Errorf("cannot signal task %q: the workflow with this key has no message type: omit the type, and use the workers' -type-from", decoder.Storable(l.to.Key))
	case l.setup.TypeFrom == "":
		return false, nil
	}
	if messageType, err := l.typeOfStored(ctx, c); !errors.Is(err, message.ErrNotFound) {
		return messageType == l.messageType, err
	}
	if c.Status == claim.StatusInProgress {
		return false, errTypeUnknown
	}
	return l.servedAlike(f), nil
}

// servedAlike reports whether a task without a stored message is assumed to have the requested type, because its
// handler serves that type. With -type that proves nothing, because one handler serves every type. The task then
// matches only if its claim records no message type.
func (l *locator) servedAlike(f Found) bool {
	return slices.Contains(l.handlersOf(l.messageType), f.Claim.Claim.TaskType) && (f.Type == "" || l.setup.Type == "")
}

// typeOfStored reads the message that a workflow stored for its last wait or signal. It returns the type that
// -type-from gives that message, or "" if it gives none. The error is message.ErrNotFound if no message is stored.
func (l *locator) typeOfStored(ctx context.Context, c *claim.Claim) (string, error) {
	stored, err := l.lastStoredMessage(ctx, c)
	if errors.Is(err, message.ErrNotFound) && c.SignalCount() > 0 {
		stored, err = l.readMessage(ctx, claim.SignalledMessageID(c.ID))
	}
	if err != nil {
		return "", err
	}
	reader, err := readerOf(l.setup, []string{c.TaskType})
	if err != nil {
		return "", err
	}
	// If the message has no type, TypeOf returns "".
	messageType, err := reader.TypeOf(ctx, delivery.Delivery{Metadata: stored.Metadata, CorrelationID: stored.CorrelationID, Body: stored.Body})
	return messageType, decoder.FaultOnly(err)
}

// hasStarted reports whether a task with the given key and message type has started, or may have. It searches as
// a person's signal does. It always returns false if the workers run without -type-from.
func (o *Source) hasStarted(ctx context.Context, to tasks.Ref) (bool, error) {
	setup, _ := o.WorkflowSetup()
	if setup.TypeFrom == "" {
		return false, nil
	}
	l := o.locate(setup, to, signalling)
	l.thorough = true
	err := l.survey(ctx)
	if err == nil {
		err = l.searchIfNeeded(ctx)
	}
	// If the address itself is rejected, for example because it lacks a message type, report that no task has started.
	if tasks.IsFinal(err) {
		return false, nil
	}
	return len(l.tasks) > 0 || l.unknown, err
}

func (l *locator) presentStarted() bool { return l.present != nil && !l.present.Claim.AwaitsMessage() }

// endangeredByMark returns, by stored key, the unfinished tasks that started before -type-from was set. A mark under the
// present id would make a worker cancel them. Such a task counts unless its stored message proves that it has another
// type. A key without such a task has the value nil.
func (l *locator) endangeredByMark(ctx context.Context, pages ClaimPages, keys []string) (map[string]*claim.Claim, error) {
	if l.setup.TypeFrom == "" {
		return nil, nil
	}
	endangered := make(map[string]*claim.Claim, len(keys))
	for _, key := range keys {
		endangered[decoder.Storable(key)] = nil
	}
	unfinished := tasks.Filter{Statuses: []claim.Status{claim.StatusInProgress, claim.StatusFailed}}
	return endangered, EachClaim(ctx, pages, l.ConsumerName(), unfinished, func(s claim.Stored) error {
		c := &s.Claim
		if _, requested := endangered[c.Origin.Key]; !requested || c.HasTypeFrom() || c.AwaitsMessage() {
			return nil
		}
		return outlastThrottling(ctx, func() error {
			messageType, err := l.typeOfStored(ctx, c)
			if errors.Is(err, message.ErrNotFound) || err == nil && messageType == l.messageType {
				endangered[c.Origin.Key] = c
				return nil
			}
			return err
		})
	})
}
