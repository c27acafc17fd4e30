package servicebus

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/go-amqp"

	"oneeffect/internal/azure/nullable"
	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/azure/watchdog"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

const (
	oldestTimeout = 5 * time.Second // limits one request
	oldestHead    = 128             // how many messages are read from the head of the queue before the search starts to skip
	oldestPeek    = 8               // how many messages one peek returns; each costs a throttling credit
	// oldestUseful is the smallest estimated age that Oldest reports. If the search cannot find the active messages, it
	// knows only their minimum age. A small minimum, such as "at least 5 seconds", does not show whether there is a
	// backlog, so Oldest returns ErrBacklogUnknown instead.
	oldestUseful = 2 * time.Minute
)

// ErrBacklogUnknown reports that Oldest cannot rule out a waiting message that it has not found.
var ErrBacklogUnknown = delivery.ErrBacklogUnknown

// Oldest returns the time since which the oldest message in the entities has waited, or zero if none waits. It
// locks no message. An entity is a queue or "topic/subscriptions/name"; an empty name is skipped. Oldest may miss
// an older message that is behind many scheduled ones, or in an entity for which it returns an error. Unless
// no message waits in a partitioned entity, the error wraps delivery.ErrPartitioned.
func (c *Client) Oldest(ctx context.Context, entities ...string) (time.Time, error) {
	b, err := c.Backlog(ctx, entities...)
	return b.Oldest, err
}

// Backlog is Oldest, but also describes the scheduled messages that the search has passed.
func (c *Client) Backlog(ctx context.Context, entities ...string) (b delivery.Backlog, failed error) {
	for _, entity := range entities {
		if entity == "" {
			continue
		}
		var s backlogSearch
		since, err := c.oldest(ctx, entity, &s)
		b.Oldest, b.Postponed, failed = earliest(b.Oldest, since), earliest(b.Postponed, s.postponed), errors.Join(failed, err)
	}
	return b, failed
}

// earliest ignores a zero time.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func (c *Client) oldest(ctx context.Context, entity string, s *backlogSearch) (time.Time, error) {
	sdk, err := c.sdk.NewReceiver(entity, nil)
	if err != nil {
		return time.Time{}, safesdk.Translate("peek "+entity, err)
	}
	defer watchdog.CloseWithin(ctx, DefaultSettleTimeout, sdk)
	s.peek = func(from int64) ([]*azservicebus.ReceivedMessage, error) {
		ctx, cancel := context.WithTimeout(ctx, oldestTimeout)
		defer cancel()
		page, err := c.peek(ctx, sdk, from, oldestPeek)
		return page, safesdk.Translate("peek "+entity, err)
	}
	if err = s.run(); err == nil && s.isPartitioned() {
		return s.since, c.checkPartitionsIdle(ctx, entity, s.since)
	}
	// An entity that requires sessions rejects the peek: the SDK can peek only within a session that it has locked.
	sessions := safesdk.ConditionOf(err) == amqp.ErrCondNotAllowed && !safesdk.Forwards(err)
	unknown := fmt.Errorf("%w: %s has too many scheduled messages", ErrBacklogUnknown, entity)
	if sessions {
		unknown = fmt.Errorf("%w: %s requires sessions", ErrBacklogUnknown, entity)
	} else if err != nil || !s.since.IsZero() || !s.skipped {
		return s.since, err
	}
	active, err := c.CountActive(ctx, entity)
	if err != nil {
		return time.Time{}, uncounted(unknown, err)
	}
	if active == 0 {
		return time.Time{}, nil
	}
	if !sessions {
		if err := s.run(); err != nil || !s.since.IsZero() { // search again: the active messages may have just arrived
			return s.since, err
		}
	}
	if sessions || time.Since(s.last) < oldestUseful {
		return time.Time{}, fmt.Errorf("%w: %d %w", unknown, active, delivery.ErrMessagesWait)
	}
	// The search must have skipped the active messages. So they precede the last message that it read, and are at least
	// as old.
	return s.last, nil
}

// checkPartitionsIdle returns an error unless no message waits in a partitioned entity. Peeks cannot show that, nor
// which message is the oldest: Service Bus serves each from the partition that responds first. since is zero if the
// peeks found no waiting message.
func (c *Client) checkPartitionsIdle(ctx context.Context, entity string, since time.Time) error {
	unknown := fmt.Errorf("%w: %s is %w", ErrBacklogUnknown, entity, delivery.ErrPartitioned)
	if !since.IsZero() {
		return fmt.Errorf("%w, so older messages may wait in it", unknown)
	}
	active, err := c.CountActive(ctx, entity)
	switch {
	case err != nil:
		return uncounted(unknown, err)
	case active > 0:
		return fmt.Errorf("%w: %d %w", unknown, active, delivery.ErrMessagesWait)
	}
	return nil
}

// uncounted adds to unknown why CountActive has failed, and the fix.
func uncounted(unknown, err error) error {
	fix := "try again"
	switch {
	case errors.Is(err, ErrNoCounts):
		return fmt.Errorf("%w, and %w", unknown, ErrNoCounts)
	case errors.Is(err, ErrThrottled):
		fix = "try again when the namespace is no longer throttled"
	case errors.Is(err, message.ErrRefused):
		fix = "grant this identity the Manage right"
	}
	return fmt.Errorf("%w: read its active message count in Azure, or %s (%v)", unknown, fix, err)
}

// CountActive returns the number of active messages in an entity. It requires the Manage right.
func (c *Client) CountActive(ctx context.Context, entity string) (int, error) {
	manager, err := Manage(c.options)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, oldestTimeout)
	defer cancel()
	return manager.Active(ctx, entity)
}

// backlogSearch looks for waiting messages. A peek returns both active and scheduled messages, in sequence order.
// Receivers remove the active ones in that order and leave the scheduled ones behind. So a backlog is at the end of the
// queue, possibly after many scheduled messages.
type backlogSearch struct {
	peek func(from int64) ([]*azservicebus.ReceivedMessage, error)

	from    int64     // the sequence number at which the search continues
	skipped bool      // the search has skipped some messages
	since   time.Time // when the oldest waiting message seen so far began to wait
	last    time.Time // the enqueue time of the last message that the search has passed
	highest int64     // the highest sequence number seen so far

	postponed time.Time // see delivery.Backlog
}

// run finds the first active message by exponential search. It reads the head of the queue, and then skips ahead in
// doubling strides until it meets an active message or the end. It then narrows the range by halving. A queue of
// twice the length takes two more peeks.
func (s *backlogSearch) run() error {
	end, stride := int64(math.MaxInt64), int64(0)
	for read := 0; s.from < end; {
		stride = min(stride, (end-s.from)/2)
		page, err := s.peek(s.from + stride)
		if err != nil {
			return err
		}
		if active := s.note(page); active || len(page) == 0 {
			end = s.from + stride
		} else {
			last := page[len(page)-1]
			s.from, s.last = max(nullable.Value(last.SequenceNumber), s.from+stride)+1, nullable.Value(last.EnqueuedTime)
			s.skipped = s.skipped || stride > 0
		}
		if read += len(page); read >= oldestHead {
			stride = max(2*stride, oldestPeek)
		}
	}
	return nil
}

// isPartitioned reports whether a sequence number shows that the entity is partitioned. The numbers of partition 0 do
// not, and the search stops at an active message. So isPartitioned then peeks beyond that partition.
func (s *backlogSearch) isPartitioned() bool {
	if !s.since.IsZero() && s.highest <= LastSequence {
		page, _ := s.peek(LastSequence) // a namespace may reject this peek (see safesdk.Receiver.Ping)
		s.note(page)
	}
	return s.highest > LastSequence
}

// note records the waiting messages of a page, and reports whether any of them is active. A scheduled message that is
// due counts as waiting, because Service Bus may still list it as scheduled, in its original position.
func (s *backlogSearch) note(page []*azservicebus.ReceivedMessage) (active bool) {
	for _, m := range page {
		s.highest = max(s.highest, nullable.Value(m.SequenceNumber))
		since := message.Latest(nullable.Value(m.EnqueuedTime), nullable.Value(m.ScheduledEnqueueTime))
		isActive := m.State == azservicebus.MessageStateActive
		waits := isActive || m.State == azservicebus.MessageStateScheduled && !since.After(time.Now())
		if active = active || isActive; waits {
			s.since = earliest(s.since, since)
		} else if timeProperty(m, delivery.PropertyNotAfter).IsZero() {
			s.postponed = earliest(s.postponed, timeProperty(m, delivery.PropertyOriginalEnqueuedAt))
		}
	}
	return active
}
