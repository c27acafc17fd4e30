package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// The functions in this file generate load until the emulator is killed. Each records an operation before sending
// it, and records the response when it arrives. If the kill comes in between, the outcome is unknown.

func newMessage(id string) *azservicebus.Message {
	return &azservicebus.Message{MessageID: &id, Body: []byte("the body of " + id)}
}

// sendTo returns a function that generates load by sending single messages to a queue.
func sendTo(queue string) func(ctx context.Context, c *azservicebus.Client, l *ledger, id func() string) error {
	return func(ctx context.Context, c *azservicebus.Client, l *ledger, id func() string) error {
		s, err := c.NewSender(queue, nil)
		if err != nil {
			return err
		}
		for !l.crowded() {
			m := l.begin(id())
			if err := s.SendMessage(ctx, newMessage(m.id), nil); err != nil {
				return err
			}
			l.answered(func() { m.sent = yes })
		}
		return nil
	}
}

// sendBatches sends batches of five messages, each of which must be enqueued atomically.
func sendBatches(ctx context.Context, c *azservicebus.Client, l *ledger, id func() string) error {
	s, err := c.NewSender("work", nil)
	if err != nil {
		return err
	}
	for !l.crowded() {
		batch, err := s.NewMessageBatch(ctx, nil)
		if err != nil {
			return err
		}
		var all []*fate
		for range 5 {
			m := l.begin(id())
			all = append(all, m)
			if err := batch.AddMessage(newMessage(m.id), nil); err != nil {
				return err
			}
		}
		l.together(all)
		if err := s.SendMessageBatch(ctx, batch, nil); err != nil {
			return err
		}
		l.answered(func() {
			for _, m := range all {
				m.sent = yes
			}
		})
	}
	return nil
}

func publish(ctx context.Context, c *azservicebus.Client, l *ledger, id func() string) error {
	s, err := c.NewSender("news", nil)
	if err != nil {
		return err
	}
	for {
		text := id()
		l.publishing(text)
		if err := s.SendMessage(ctx, newMessage(text), nil); err != nil {
			return err
		}
		l.answered(func() { l.news[text] = yes })
	}
}

// schedule schedules messages for 24 hours later, so they never become active, and cancels every third.
func schedule(ctx context.Context, c *azservicebus.Client, l *ledger, id func() string) error {
	s, err := c.NewSender("work", nil)
	if err != nil {
		return err
	}
	for n := 0; ; n++ {
		m := l.begin(id())
		m.scheduled = true
		numbers, err := s.ScheduleMessages(ctx, []*azservicebus.Message{newMessage(m.id)}, time.Now().Add(24*time.Hour), nil)
		if err != nil {
			return err
		}
		l.answered(func() { m.sent, m.number = yes, numbers[0] })
		if n%3 != 0 {
			continue
		}
		l.answered(func() { m.gone = unknown })
		if err := s.CancelScheduledMessages(ctx, numbers, nil); err != nil {
			return err
		}
		l.answered(func() { m.gone = yes })
	}
}

// sendTwice sends each message twice. The duplicate must be accepted and dropped, even after a restart.
func sendTwice(ctx context.Context, c *azservicebus.Client, l *ledger, id func() string) error {
	s, err := c.NewSender("once", nil)
	if err != nil {
		return err
	}
	for _, old := range l.lastOnce() {
		if err := s.SendMessage(ctx, newMessage(old), nil); err != nil {
			return err
		}
	}
	for {
		text := id()
		l.sendingOnce(text)
		for range 2 {
			if err := s.SendMessage(ctx, newMessage(text), nil); err != nil {
				return err
			}
			l.answered(func() { l.once[text] = yes })
		}
	}
}

// keepState stores an increasing counter as a session's state.
func keepState(ctx context.Context, c *azservicebus.Client, l *ledger, _ func() string) error {
	r, err := c.AcceptSessionForQueue(ctx, "steps", "s", nil)
	if err != nil {
		return err
	}
	for {
		n := l.nextState()
		if err := r.SetSessionState(ctx, []byte(fmt.Sprint(n)), nil); err != nil {
			return err
		}
		l.answered(func() { l.state = n })
	}
}

// consumeHeld settles messages with lock tokens from before the last kill, then receives and settles new messages.
func consumeHeld(ctx context.Context, c *azservicebus.Client, l *ledger, id func() string) error {
	r, err := c.NewReceiverForQueue("work", nil)
	if err != nil {
		return err
	}
	for _, m := range l.someHeld() {
		held := *m.held
		// With RawAMQPMessage set, the SDK would settle the message on the link that received it, which is closed.
		held.RawAMQPMessage = nil
		l.answered(func() { m.held = nil })
		if err := settle(ctx, r, l, m, &held); err != nil {
			return err
		}
	}
	return consume(ctx, c, l, id)
}

// consume completes, abandons, dead-letters or defers messages at random, and leaves one in ten locked.
func consume(ctx context.Context, c *azservicebus.Client, l *ledger, _ func() string) error {
	r, err := c.NewReceiverForQueue("work", nil)
	if err != nil {
		return err
	}
	for {
		got, err := r.ReceiveMessages(ctx, 10, nil)
		if err != nil {
			return err
		}
		for _, received := range got {
			m := l.received(received)
			if m == nil {
				continue
			}
			if rand.IntN(10) == 0 {
				l.answered(func() { m.held = received })
				continue
			}
			if err := settle(ctx, r, l, m, received); err != nil {
				return err
			}
		}
	}
}

func settle(ctx context.Context, r *azservicebus.Receiver, l *ledger, m *fate, received *azservicebus.ReceivedMessage) error {
	var err error
	var attempt, done func()
	switch n := rand.IntN(10); {
	case n < 5:
		attempt, done = func() { m.gone = unknown }, func() { m.gone = yes }
		l.answered(attempt)
		err = r.CompleteMessage(ctx, received, nil)
	case n < 8:
		attempt, done = func() { m.failing = true }, func() { m.failing = false; m.count = max(m.count, received.DeliveryCount) }
		l.answered(attempt)
		err = r.AbandonMessage(ctx, received, nil)
	case n < 9:
		attempt, done = func() { m.dead = unknown }, func() { m.dead = yes }
		l.answered(attempt)
		err = r.DeadLetterMessage(ctx, received, nil)
	default:
		// Like an abandon, a deferral increments the delivery count. m.failing means that this may have happened.
		attempt = func() { m.deferred, m.failing = unknown, true }
		done = func() { m.deferred, m.failing, m.count = yes, false, max(m.count, received.DeliveryCount) }
		l.answered(attempt)
		err = r.DeferMessage(ctx, received, nil)
	}
	if err == nil {
		l.answered(func() {
			done()
			l.settled++
		})
		return nil
	}
	if sdk, ok := errors.AsType[*azservicebus.Error](err); ok && sdk.Code == azservicebus.CodeLockLost {
		l.t.Errorf("%s: its lock is lost, which was until %v", m.id, received.LockedUntil)
	}
	return err
}
