// Package embedded runs the Service Bus and Cosmos DB emulators inside a process, for the
// test fixture, package oneeffecttest and "oneeffect dev". It works in a testing/synctest bubble.
package embedded

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
)

// Emulators are an emulated Service Bus namespace and Cosmos DB account, with a common clock, event log and fault
// rules.
type Emulators struct {
	Hub        *control.Hub
	ServiceBus *servicebus.Server
	Cosmos     *cosmos.Server
	Endpoint   string // the URL of the Cosmos DB account
}

// accounts makes endpoints unique, because the Cosmos DB SDK caches metadata by endpoint
// for the whole process.
var accounts atomic.Int64

// Start creates the emulators. If namespace.Data is set, both persist to that directory.
func Start(hub *control.Hub, namespace servicebus.Config, account cosmos.Options) (*Emulators, error) {
	broker, err := servicebus.New(hub, namespace)
	if err != nil {
		return nil, err
	}
	e := &Emulators{Hub: hub, ServiceBus: broker, Endpoint: newEndpoint()}
	if namespace.Data == "" {
		e.Cosmos = cosmos.New(hub, account)
	} else if e.Cosmos, err = cosmos.Open(hub, account, namespace.Data); err != nil {
		return nil, errors.Join(err, broker.Close())
	}
	return e, nil
}

// Restore replaces the Cosmos DB account with a new one, which has a backup's data and another endpoint. Service Bus
// keeps its messages. Stop the services first.
func (e *Emulators) Restore(backup *cosmos.Backup, account cosmos.Options) error {
	restored, err := backup.Restore(e.Hub, account)
	if err != nil {
		return err
	}
	old := e.Cosmos
	e.Cosmos, e.Endpoint = restored, newEndpoint()
	return old.Close()
}

func newEndpoint() string { return fmt.Sprintf("http://cosmos-%d.example:8081", accounts.Add(1)) }

// ConnectionString returns the connection string of a Service Bus emulator at an address.
func ConnectionString(address string) string {
	return fmt.Sprintf("Endpoint=sb://%s;SharedAccessKeyName=%s;SharedAccessKey=%s;UseDevelopmentEmulator=true", address, servicebus.DefaultKeyName, servicebus.DefaultKey)
}

// Close stops the emulators. Stop the services first.
func (e *Emulators) Close() error {
	e.Hub.Close()
	return errors.Join(e.ServiceBus.Close(), e.Cosmos.Close())
}

const messageTTL = 14 * 24 * time.Hour

// Entities builds the configuration of an emulated Service Bus namespace. Adding an existing entity has no effect.
type Entities struct {
	broker.Config
	Lock time.Duration // the lock duration of every queue and subscription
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
