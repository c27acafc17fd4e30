package embedded

import (
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/servicebus/broker"
)

const messageTTL = 14 * 24 * time.Hour

// Entities builds a namespace. Adding an entity that exists has no effect.
type Entities struct {
	broker.Config
	Lock time.Duration // of every queue and subscription
}

// AddQueue adds a queue. The task queue detects duplicates; other queues usually do not.
func (e *Entities) AddQueue(name string, detectDuplicates bool) {
	if !slices.ContainsFunc(e.Queues, func(q broker.QueueConfig) bool { return strings.EqualFold(q.Name, name) }) {
		e.Queues = append(e.Queues, broker.QueueConfig{
			Name: name, LockDuration: e.Lock, TimeToLive: messageTTL, DeadLetterExpired: true,
			DetectDuplicates: detectDuplicates, DuplicateWindow: 5 * time.Minute,
		})
	}
}

// AddSubscription adds a subscription and its topic.
func (e *Entities) AddSubscription(topic, name string) {
	i := slices.IndexFunc(e.Topics, func(t broker.TopicConfig) bool { return strings.EqualFold(t.Name, topic) })
	if i < 0 {
		i, e.Topics = len(e.Topics), append(e.Topics, broker.TopicConfig{Name: topic, TimeToLive: messageTTL})
	}
	t := &e.Topics[i]
	if !slices.ContainsFunc(t.Subscriptions, func(s broker.SubscriptionConfig) bool { return strings.EqualFold(s.Name, name) }) {
		t.Subscriptions = append(t.Subscriptions, broker.SubscriptionConfig{Name: name, LockDuration: e.Lock, TimeToLive: messageTTL, DeadLetterExpired: true})
	}
}
