package oneeffecttest

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"
)

func allInSessions(messages []Message) bool {
	return len(messages) > 0 && !slices.ContainsFunc(messages, func(m Message) bool { return m.SessionID == "" })
}

// sessions reports whether the scenario's source has sessions.
func (s Scenario) sessions() bool {
	if s.RequiresSession != nil {
		return *s.RequiresSession
	}
	return allInSessions(slices.Concat(s.Messages, s.SecondMessages))
}

// inOrder reports whether the source delivers two messages in the order in which they were sent.
func (s Scenario) inOrder(a, b Message) bool {
	return s.Ordered || s.sessions() && a.SessionID == b.SessionID
}

// hasOneOrder reports whether no message can overtake another.
func (s Scenario) hasOneOrder() bool {
	return len(s.Messages) < 2 || !slices.ContainsFunc(s.Messages, func(m Message) bool { return !s.inOrder(s.Messages[0], m) })
}

// reverse reverses messages, but keeps the order within each session.
func (s Scenario) reverse(messages []Message) {
	slices.Reverse(messages)
	if !s.sessions() {
		return
	}
	bySession := map[string][]Message{}
	for _, m := range slices.Backward(messages) {
		bySession[m.SessionID] = append(bySession[m.SessionID], m)
	}
	for i, m := range messages {
		messages[i], bySession[m.SessionID] = bySession[m.SessionID][0], bySession[m.SessionID][1:]
	}
}

// inferSessions makes the source require sessions if all messages sent so far, including next, have a
// session ID. It does nothing if Options.RequiresSession is set. Service Bus cannot change that setting, so the
// source is created again, with its messages.
func (s *System) inferSessions(next []Message) {
	s.t.Helper()
	source := s.entities[0]
	sessions := allInSessions(next) && (s.sent == 0 || source.sessions)
	if s.options.RequiresSession != nil || len(next) == 0 || sessions == source.sessions {
		return
	}
	s.pause(time.Millisecond) // let the worker finish starting before it is stopped
	s.suspend()
	s.connect()
	var waiting []*azservicebus.Message
	for _, m := range s.peek(source, 0, math.MaxInt) {
		waiting = append(waiting, m.Message())
	}
	s.earlierLetters = append(s.earlierLetters, s.deadLettersOf(source)...)
	closeServiceBus(s.bus)
	s.recreateSource(sessions)
	s.resume()
	s.send(source.name, waiting...)
}

// recreateSource replaces the source with an empty one.
func (s *System) recreateSource(sessions bool) {
	s.t.Helper()
	client, closeClient, err := s.openAdmin()
	defer closeClient()
	s.must(err)
	source := &s.entities[0]
	source.sessions = sessions
	if source.subscription == "" {
		queue, err := client.GetQueue(s.ctx, source.name, nil)
		s.must(err)
		_, err = client.DeleteQueue(s.ctx, source.name, nil)
		s.must(err)
		queue.RequiresSession = &sessions
		_, err = client.CreateQueue(s.ctx, source.name, &admin.CreateQueueOptions{Properties: &queue.QueueProperties})
		s.must(err)
		return
	}
	subscription, err := client.GetSubscription(s.ctx, source.name, source.subscription, nil)
	s.must(err)
	_, err = client.DeleteSubscription(s.ctx, source.name, source.subscription, nil)
	s.must(err)
	subscription.RequiresSession = &sessions
	_, err = client.CreateSubscription(s.ctx, source.name, source.subscription, &admin.CreateSubscriptionOptions{Properties: &subscription.SubscriptionProperties})
	s.must(err)
}

// peekSessions returns the messages of every session, oldest first. It locks the sessions, so no
// worker may be receiving from the entity.
func (s *System) peekSessions(e entity) (all []*azservicebus.ReceivedMessage) {
	s.t.Helper()
	found := map[int64]*azservicebus.ReceivedMessage{}
	for _, stored := range s.backlog.of(e) {
		if found[stored.SequenceNumber] != nil {
			continue
		}
		var session *azservicebus.SessionReceiver
		var err error
		if e.subscription == "" {
			session, err = s.bus.AcceptSessionForQueue(s.ctx, e.name, stored.Message.SessionID, nil)
		} else {
			session, err = s.bus.AcceptSessionForSubscription(s.ctx, e.name, e.subscription, stored.Message.SessionID, nil)
		}
		s.must(err)
		for _, m := range s.peekPages(session.PeekMessages, math.MaxInt) {
			found[*m.SequenceNumber] = m
		}
		s.must(session.Close(s.ctx))
	}
	for _, number := range slices.Sorted(maps.Keys(found)) {
		all = append(all, found[number])
	}
	return all
}
