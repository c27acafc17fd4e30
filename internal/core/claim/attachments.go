package claim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"oneeffect/internal/message"
)

// Every write of a claim is charged by its size. So large results, and the message of a waiting workflow, are
// attachments: items of their own, which the claim refers to.
//
// No transaction covers a claim and an attachment. Instead, a value is stored before the claim refers to it, is named
// by its digest, and never changes. Its life is only extended, until the task has finished (C34).

// Attachments reads and writes the attachments of one claim. Its times are by the clock of Cosmos DB.
type Attachments interface {
	// Now estimates the current time.
	Now() time.Time
	// StoreValue stores a value for the given retention, and returns when it expires. It extends a value that exists.
	StoreValue(ctx context.Context, digest string, value []byte, retention time.Duration) (until time.Time, err error)
	// ExtendValue makes a value last for the given retention. It never shortens a value's life, however late it is applied.
	ExtendValue(ctx context.Context, digest string, retention time.Duration) (until time.Time, err error)
	// Value returns a stored value, or message.ErrNotFound if the primary replica lacks it.
	Value(ctx context.Context, digest string) ([]byte, error)
	// ExpireAttachments makes every attachment expire within the given time, even one that c no longer refers to.
	ExpireAttachments(ctx context.Context, c *Claim, within time.Duration) error
	// DeleteAttachments deletes every attachment, even one that c no longer refers to, and returns their number.
	DeleteAttachments(ctx context.Context, c *Claim) (int, error)
	// DeleteAttachmentsBefore is like DeleteAttachments, but returns message.ErrConflict instead of deleting an attachment
	// that was written at or after the given time. That one may belong to a new task with the same id (C47).
	DeleteAttachmentsBefore(ctx context.Context, c *Claim, before time.Time) error
}

const (
	// ValueSlack is how long before its claim a value may expire. Without it, every write of the claim would rewrite
	// its values. A claim's retention exceeds the task's lifetime by more than this.
	ValueSlack = 24 * time.Hour

	// longRetention is the TTL of a claim, with the default retention, after a wait of a week. Attachments with a
	// longer life are worth the writes that shorten it.
	longRetention = 37 * 24 * time.Hour
)

// Finished reports whether the task can never run again.
func (c *Claim) Finished() bool { return c.Status == StatusCompleted || c.Status == StatusCancelled }

func (c *Claim) retention() time.Duration { return time.Duration(c.TTL) * time.Second }

// valueRetention returns the life of a new value. On an existing queue the claim may last, so Manager.Upkeep deletes it.
func (c *Claim) valueRetention() time.Duration {
	if c.Keep > 0 {
		return MaxTTL * time.Second
	}
	return c.retention()
}

// StoreValue stores a step's result as an attachment, and returns the reference for the journal. Like a write of the
// claim, it tries for at most the length of a lease.
func (l *Lease) StoreValue(ctx context.Context, value []byte) (v message.LargeValue, err error) {
	ctx, cancel := context.WithTimeout(ctx, l.manager.Lease)
	defer cancel()
	c, v := l.Claim(), message.LargeValueOf(value)
	l.attached.Store(c.Origin != nil)
	for round := 1; ; round++ {
		v.Until, err = l.manager.Store.Record(c.ID).StoreValue(ctx, v.Digest, value, c.valueRetention())
		if err == nil || errors.Is(err, message.ErrRefused) || pause(ctx, round) != nil {
			return v, err
		}
	}
}

// Value returns the value that a claim refers to. The error is message.ErrNotFound if it was deleted or altered.
func (m *Manager) Value(ctx context.Context, id string, v message.LargeValue) ([]byte, error) {
	value, err := m.Store.Record(id).Value(ctx, v.Digest)
	if err == nil && message.LargeValueOf(value).Digest != v.Digest {
		return nil, fmt.Errorf("read a value of claim %s: %w: its item has other content", id, message.ErrNotFound)
	}
	return value, err
}

// extendValues prepares a write of next, which restarts the claim's TTL. It extends the values that would otherwise
// expire too early, and records their expiry in next.
func extendValues(ctx context.Context, record Record, next *Claim) error {
	values := next.LargeValues()
	if next.retention() > longRetention && (len(values) > 0 || next.Workflow != nil && next.Workflow.Message.ID != "") {
		next.LongAttachments = true
	}
	needed := next.retention() - ValueSlack
	if next.Keep > 0 && len(values) > 0 {
		next.LongAttachments, needed = true, next.valueRetention()/2
	}
	for _, v := range values {
		if next.Finished() || v.Until.Sub(record.Now()) >= needed {
			continue
		}
		switch until, err := record.ExtendValue(ctx, v.Digest, next.valueRetention()); {
		case errors.Is(err, message.ErrNotFound): // the task stops when it reads the value
		case errors.Is(err, message.ErrRefused):
			return err
		case err != nil: // not wrapped, because the caller would take it for the outcome of the claim's write
			return fmt.Errorf("%w: %s", message.ErrTransient, err.Error())
		default:
			v.Until = until
			next.UpdateLargeValue(v)
		}
	}
	return nil
}

// Retire shortens the life of a finished task's attachments, if a long wait has extended it. They stay for
// RepeatWindow, because the sender of a repeated signal may need the message. If Retire fails, they go with the task's
// data, as those of a child always do.
func (m *Manager) Retire(ctx context.Context, c *Claim) error {
	if !c.Finished() || !c.LongAttachments || c.retention() <= longRetention || c.Parent != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, m.Timeout)
	defer cancel()
	return m.Store.Record(c.ID).ExpireAttachments(ctx, new(*c), RepeatWindow)
}
