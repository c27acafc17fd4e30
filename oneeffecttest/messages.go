package oneeffecttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/wiring/embedded"
)

// Message is a message from another system, for a standalone worker or a projection.
type Message struct {
	Body          string
	MessageID     string // generated if empty
	Subject       string
	ContentType   string
	CorrelationID string
	SessionID     string // see Options.RequiresSession
	Properties    map[string]any

	// During names a sleep or signal, and applies only in a [Scenario]. The message is sent when a workflow waits there
	// and no other task is running, such as a cancellation that arrives before the visit. Such messages are sent in
	// order, and are not reordered. The wait must outlast a crashed worker's lease, so make it several minutes or more.
	During string
}

// DeadLetter is a message in a dead-letter queue.
type DeadLetter struct{ Body, Reason, Description string }

// entity is a queue, or a topic with one of its subscriptions.
type entity struct {
	name, subscription string
	sessions           bool
}

// declareEntities returns the emulator's queues, topics and subscriptions that the worker's configuration needs.
func (s *System) declareEntities() broker.Config {
	cfg := s.options.Config
	namespace := embedded.Entities{Lock: cfg.LockDuration}
	namespace.AddQueue(s.names.QueueName(), false)
	namespace.AddSubscription(s.names.EventsTopicName(), s.names.EventsSubscriptionName())
	s.entities = []entity{{name: s.names.QueueName()}}
	if cfg.Topic != "" && cfg.Subscription != "" {
		namespace.AddSubscription(cfg.Topic, cfg.Subscription)
		s.entities = []entity{{name: cfg.Topic, subscription: cfg.Subscription}}
	}
	if cfg.RetryQueue != "" {
		namespace.AddQueue(cfg.RetryQueue, false)
		s.entities = append(s.entities, entity{name: cfg.RetryQueue})
	}
	namespace.Journal = &s.backlog
	return namespace.Config
}

// Send sends messages to the worker's queue or topic.
func (s *System) Send(messages ...Message) {
	s.t.Helper()
	s.inferSessions(messages)
	var outgoing []*azservicebus.Message
	for _, m := range messages {
		s.sent++
		m.MessageID = cmp.Or(m.MessageID, fmt.Sprint("sent-", s.sent))
		if isHeld(m) {
			s.must(fmt.Errorf("send message %s: Message.During applies only in a Scenario: remove it, and call WaitAt before Send", m.MessageID))
		}
		if s.entities[0].sessions && m.SessionID == "" {
			s.must(fmt.Errorf("send message %s: the source requires sessions: set Message.SessionID", m.MessageID))
		}
		outgoing = append(outgoing, m.toSDK())
	}
	s.send(s.entities[0].name, outgoing...)
}

func (m Message) toSDK() *azservicebus.Message {
	return &azservicebus.Message{
		Body: []byte(m.Body), MessageID: &m.MessageID, ApplicationProperties: m.Properties,
		Subject: optional(m.Subject), ContentType: optional(m.ContentType), CorrelationID: optional(m.CorrelationID), SessionID: optional(m.SessionID),
	}
}

func (s *System) send(queueOrTopic string, messages ...*azservicebus.Message) {
	s.t.Helper()
	sender, err := s.bus.NewSender(queueOrTopic, nil)
	s.must(err)
	for _, m := range messages {
		err := sender.SendMessage(s.ctx, m, nil)
		if errors.Is(err, azservicebus.ErrMessageTooLarge) {
			limit := embedded.Tier(s.options.ServiceBusTier).MessageLimit()
			err = fmt.Errorf("send message %s: %w", text(m.MessageID), embedded.TooLarge(queueOrTopic, len(m.Body), limit, usePremium))
		}
		s.must(err)
	}
	s.must(sender.Close(s.ctx))
}

// Drain waits until every message, including scheduled retries, has been completed or
// dead-lettered, and every outbox is empty, including that of package sqltx. It skips the sleeps of workflows
// and the waits for an exclusive key, and does not wait for the parent of a dead-lettered child.
func (s *System) Drain() {
	s.t.Helper()
	if !s.await(s.drained) {
		s.giveUp("messages are still waiting")
	}
}

func (s *System) drained() bool {
	s.t.Helper()
	empty, before := s.documents.outboxes()
	changes := s.backlog.changes.Load()
	if !empty || !s.consumed() && !s.onlyBlockedParents() {
		return false
	}
	// A task stores a row before its message is settled, and the row's message is sent before the row is deleted.
	if s.sql.newest.Load() != nil && (s.unsentRows().Rows > 0 || s.backlog.changes.Load() != changes && !s.drained()) {
		return false
	}
	_, after := s.documents.outboxes() // check again, because a projection sends its messages after it has settled the event
	return before == after
}

// consumed reports whether all queues and subscriptions are empty. It checks them in the order in which messages flow.
// A worker sends a retry or an event before it settles the original. So work that has left one entity is already in the
// next, and cannot be missed.
func (s *System) consumed() bool {
	s.t.Helper()
	return !slices.ContainsFunc(s.entities, func(e entity) bool {
		if e.sessions {
			return len(s.backlog.of(e)) > 0
		}
		return len(s.peek(e, 0, 1)) > 0
	})
}

// DeadLetters returns the messages in the dead-letter queues.
func (s *System) DeadLetters() (letters []DeadLetter) {
	s.t.Helper()
	letters = slices.Clone(s.earlierLetters)
	for _, e := range s.entities {
		letters = append(letters, s.deadLettersOf(e)...)
	}
	return letters
}

func (s *System) deadLettersOf(e entity) (letters []DeadLetter) {
	s.t.Helper()
	for _, m := range s.peek(e, azservicebus.SubQueueDeadLetter, math.MaxInt) {
		letters = append(letters, DeadLetter{Body: string(m.Body), Reason: text(m.DeadLetterReason), Description: text(m.DeadLetterErrorDescription)})
	}
	return letters
}

func (s *System) peek(e entity, sub azservicebus.SubQueue, limit int) []*azservicebus.ReceivedMessage {
	s.t.Helper()
	if e.sessions && sub == 0 { // a dead-letter queue has no sessions
		all := s.peekSessions(e)
		return all[:min(limit, len(all))]
	}
	return s.peekPages(s.receiver(source{e, sub}).PeekMessages, limit)
}

type peekFunc func(context.Context, int, *azservicebus.PeekMessagesOptions) ([]*azservicebus.ReceivedMessage, error)

func (s *System) peekPages(peek peekFunc, limit int) (all []*azservicebus.ReceivedMessage) {
	s.t.Helper()
	for next := int64(0); len(all) < limit; {
		page, err := peek(s.ctx, min(limit-len(all), 100), &azservicebus.PeekMessagesOptions{FromSequenceNumber: &next})
		s.must(err)
		if len(page) == 0 {
			break
		}
		all, next = append(all, page...), *page[len(page)-1].SequenceNumber+1
	}
	return all
}

// source is an entity or its dead-letter queue.
type source struct {
	entity
	sub azservicebus.SubQueue
}

// receiver returns a cached receiver for the source, because attaching a new one costs more than a peek.
func (s *System) receiver(from source) *azservicebus.Receiver {
	s.t.Helper()
	var err error
	switch options := (&azservicebus.ReceiverOptions{SubQueue: from.sub}); {
	case s.receivers[from] != nil:
	case from.subscription == "":
		s.receivers[from], err = s.bus.NewReceiverForQueue(from.name, options)
	default:
		s.receivers[from], err = s.bus.NewReceiverForSubscription(from.name, from.subscription, options)
	}
	s.must(err)
	return s.receivers[from]
}

func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
