package claim

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"uuid"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
)

// A child is an ordinary task whose claim its parent has created. A parent numbers its children from 1, across all its
// steps, rounds and repairs. A child's id derives from that number, so a range of numbers is a list of children.

// Parent is what a child's claim records about the step that created it.
type Parent struct {
	ID    string `json:"id"`            // the parent's claim
	Level int    `json:"level"`         // 1 if the parent is no child itself
	Step  string `json:"step,omitzero"` // the parent's step
	Name  string `json:"name,omitzero"` // the child's name in that step

	NeedsValue bool            `json:"needsValue,omitzero"` // the parent reads the child's result
	Expects    journal.Example `json:"expects,omitzero"`    // an example of that result
}

// Children is what a parent's claim records about its children.
type Children struct {
	Total int `json:"total"` // the number of the newest child; it never decreases

	// The other fields describe the pending step, and are zero if that has no children.

	Open     int  `json:"open,omitzero"`     // how many children it has; Number lists them
	Created  bool `json:"created,omitzero"`  // all their claims were created; stored before the first message is sent
	Sent     int  `json:"sent,omitzero"`     // how many of them, from the first, were sent
	Finished int  `json:"finished,omitzero"` // how many of them, from the first, are known to have finished
	// CheckAt is the earliest time at which overdue children are sent again.
	CheckAt time.Time `json:"checkAt,omitzero"`
	// Succession is set if a replay has reopened the step. Otherwise its children are the newest.
	Succession *journal.Succession `json:"succession,omitzero"`
}

// ChildID returns the id of a child's claim, as a version 8 UUID. Stored claims depend on this function: never change
// its result.
func ChildID(parentID string, number int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "child:%s:%d", parentID, number))
	sum[6], sum[8] = sum[6]&0x0f|0x80, sum[8]&0x3f|0x80
	return uuid.UUID(sum[:16]).String()
}

// ChildKey returns a child's business key.
func ChildKey(parentID string, number int, name string) string {
	return parentID + "/" + strconv.Itoa(number) + "/" + name
}

// ChildIDOf returns the id of the child that has the given key, or "" if that is no child's key.
func ChildIDOf(key string) string {
	const uuidLength = 36
	parentID, rest, _ := strings.Cut(key, "/")
	digits, name, _ := strings.Cut(rest, "/")
	number, err := strconv.Atoi(digits)
	if err != nil || number < 1 || len(parentID) != uuidLength || name == "" {
		return ""
	}
	return ChildID(parentID, number)
}

// Level returns how many ancestors the task has.
func (c *Claim) Level() int {
	if c.Parent == nil {
		return 0
	}
	return c.Parent.Level
}

// familyTTL is the retention of a child's claim: the longest that its parent's round can run and then be replayed. The
// parent has it too, so that an erase can find the children.
func (p Policy) familyTTL() int { return p.ttl() + seconds(journal.MaxDuration) }

// BeginChildren makes a step with the given number of children the pending one. The step counts as accepted, so the
// task's effect is unknown, and the workflow function must request it again (C36).
func (c *Claim) BeginChildren(step handler.Step, count int, p Policy, now time.Time) {
	c.Begin(journal.NextStep(step, 0), now)
	c.Pending.Accepted = &journal.Operation{Step: step.Name, At: now}
	c.Children, c.TTL = Children{Total: c.Children.Total + count, Open: count}, max(c.TTL, p.familyTTL())
	c.AwaitChildren(now)
}

// AwaitChildren gives a parent a full task lifetime from now.
func (c *Claim) AwaitChildren(now time.Time) {
	c.NotAfter = message.Latest(c.NotAfter, now.Add(message.TaskLifetime))
}

// NewChild returns the first version of the claim of the pending step's child with the given index.
func (c *Claim) NewChild(index int, child handler.Child, of Parent, p Policy) (Claim, error) {
	fingerprint, err := Fingerprint("", child.Payload)
	number := c.Children.Number(index)
	id := ChildID(c.ID, number)
	of.ID, of.Level, of.Name = c.ID, c.Level()+1, child.Name
	return Claim{
		ID: id, Parent: &of, TaskType: child.Type, Fingerprint: fingerprint, Digits: message.Digits(child.Payload),
		Origin: &Origin{Consumer: c.Origin.Consumer, Type: child.Type, Key: ChildKey(c.ID, number, child.Name), MessageID: id, TypeFrom: true},
		// With the fence 0, a worker would take the claim for a lost one that a signal has recreated.
		Status: StatusInProgress, Run: 1, Fence: 1, Released: true, TTL: p.familyTTL(), Keep: p.ttl(), Version: 1,
		Waiting: &Waiting{Reason: WaitQueued, Description: "its parent has created it, and no worker has started it", Fence: 1},
		Journal: journal.Journal{Inherited: c.keysOfChild(number)},
	}, err
}

// SameChild reports whether c is a version of the claim that NewChild has returned as first.
func (c *Claim) SameChild(first *Claim) bool {
	fingerprint := c.Fingerprint
	if len(c.Repairs) > 0 {
		fingerprint = c.Repairs[0].Fingerprint
	}
	return c.Parent != nil && c.Parent.Name == first.Parent.Name && c.TaskType == first.TaskType && fingerprint == first.Fingerprint
}

// Settled reports whether a child can have no further effect, and its effect is known.
func (c *Claim) Settled() bool { return c.Finished() && c.Effect() != journal.EffectUnknown }

// regainsDeadLetter reports whether a message of the given run replaces a child's discarded dead letter. A write must
// then end the record of the discard, or the parent would keep sending the child.
func (c *Claim) regainsDeadLetter(run int) bool {
	return c.Parent != nil && c.Status == StatusFailed && c.Discarded() && run == c.Run
}

// CreateChild stores a child's first claim, unless it has one.
func (m *Manager) CreateChild(ctx context.Context, first Claim) (created bool, err error) {
	if _, err = m.write(ctx, m.Store.Record(first.ID), nil, &first); errors.Is(err, message.ErrExists) {
		return false, nil
	}
	return err == nil, err
}

// ReadChild returns a child's claim, or nil if the primary replica has none. A stale version is harmless, because a
// finished claim stays finished, and HandOver settles whether a rejected child is replaced.
func (m *Manager) ReadChild(ctx context.Context, parentID string, number int) (*Stored, error) {
	record := m.Store.Record(ChildID(parentID, number))
	stored, err := m.read(ctx, record)
	if err == nil && stored == nil {
		return m.readPrimary(ctx, record)
	}
	return stored, err
}

// ErrChildrenOpen rejects a resolve, an assertion or a new key for a step whose children may still act (C36).
const ErrChildrenOpen ResolveError = "its step waits for children, whose own claims decide its result: a plain replay continues the wait, and a cancel stops the children too"

// checkChildResult rejects a resolve that would complete a child without the result that its parent reads.
func (c *Claim) checkChildResult(r ResolveRequest) error {
	switch {
	case c.Parent == nil || !c.Parent.NeedsValue:
		return nil
	case r.WithoutNull().Value == nil:
		return needs(wire.FieldValue, "its parent reads its result: supply that as the value, in JSON")
	case len(r.Value) > MaxValue:
		return needs(wire.FieldValue, "the value has %d bytes, and the limit of a task's result is %d: include only what its parent reads", len(r.Value), MaxValue)
	}
	// This is stricter than for a step, because a task's result can never be corrected.
	if err := cmp.Or(c.Parent.Expects.CheckResult(r.Value), c.Parent.Expects.CheckInput(r.Value)); err != nil && !r.Force {
		return needs(wire.FieldForce, "its parent could not use the result, because %v, or confirm that you mean this value", err)
	}
	return nil
}

// completedOnly checks an operator's value for a finished step against how its children have ended. It returns the
// value without the elements of cancelled children.
func completedOnly(children journal.Children, value []byte) ([]byte, error) {
	var results []handler.ChildResult
	fits := json.Unmarshal(value, &results) == nil && len(results) == children.Count
	results = slices.DeleteFunc(results, func(r handler.ChildResult) bool { return r.Error != nil })
	if completed := children.Count - children.Cancelled(); !fits || len(results) != completed {
		return nil, needs(wire.FieldValue, `the value must be an array in the order in which the workflow passes the children, with {"value":…} for each of the %d completed children, `+
			`and {"error":{},"effect":"none"} for each of the %d cancelled ones`, completed, children.Cancelled())
	}
	return json.Marshal(results)
}
