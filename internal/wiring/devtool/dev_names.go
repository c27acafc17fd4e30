package devtool

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/internal/wiring/process"
)

// devPrefix is put before the name of a built-in entity or container if the user already uses that name.
const devPrefix = "oneeffect-dev-"

// builtIns holds the settings that keep the built-in services of "oneeffect dev" from using the user's own
// entities and containers.
type builtIns struct {
	names       process.Names
	noProjector bool
	notes       []string // for the user: what differs from the defaults, and why
}

// chooseBuiltIns chooses names for the built-in services' entities and containers that do not clash with the
// user's. file is the -config file, and flags has the entities of -queue and -subscription.
func chooseBuiltIns(file servicebus.Config, flags broker.Config) (b builtIns) {
	all := broker.Config{Queues: slices.Concat(file.Namespace.Queues, flags.Queues), Topics: slices.Concat(file.Namespace.Topics, flags.Topics)}
	if tasks := findQueue(all, message.Tasks); hasTopic(all, message.Tasks) || tasks != nil && (tasks.RequiresSession || tasks.ForwardTo != "") {
		b.names.Queue = b.rename(message.Tasks, "-queue")
	}
	if findQueue(all, message.TaskEvents) != nil {
		b.names.EventsTopic = b.rename(message.TaskEvents, "-events-topic")
	}

	// The sample projector must not consume the user's messages, so find the entity names that both of them use. The
	// user's -subscription flag may name the projector's topic without a clash, because that only adds a subscription
	// to the topic.
	var taken []string
	if findQueue(all, inventory.Topic) != nil || hasTopic(file.Namespace, inventory.Topic) {
		taken = append(taken, inventory.Topic)
	}
	if hasTopic(all, inventory.RetryQueue) || findQueue(file.Namespace, inventory.RetryQueue) != nil {
		taken = append(taken, inventory.RetryQueue)
	}
	b.names.Containers = b.names.Containers.WithDefaults()
	for _, name := range []*string{&b.names.Containers.Inventory, &b.names.Containers.Webhooks} {
		if hasContainer(file, *name) {
			taken = append(taken, *name)
			// Rename the sample's container. Otherwise the database setup would validate the user's container of the
			// same name.
			*name = devPrefix + *name
		}
	}
	if b.noProjector = len(taken) > 0; b.noProjector {
		b.notes = append(b.notes, "the sample projector and its webhooks are off, because you have declared "+strings.Join(taken, ", "))
	}
	return b
}

func (b *builtIns) rename(name, flag string) string {
	b.notes = append(b.notes, fmt.Sprintf("you have declared %s, so the API uses %s instead; a worker for the API's tasks needs %s %[2]s", name, devPrefix+name, flag))
	return devPrefix + name
}

// sources returns the queues and subscriptions of the built-in services.
func (b *builtIns) sources() []decoder.Source {
	sources := []decoder.Source{{Queue: b.names.QueueName()}, {Topic: b.names.EventsTopicName(), Subscription: message.Orchestrator}}
	if b.noProjector {
		return sources
	}
	return append(sources, decoder.Source{Queue: inventory.RetryQueue}, decoder.Source{Topic: inventory.Topic, Subscription: inventory.Subscription})
}

// explainConflict adds the fix to an error about a clash of container names or entity names.
func (f devFlags) explainConflict(err error) error {
	switch {
	case errors.Is(err, cosmos.ErrDiffers):
		err = fmt.Errorf("%w\noneeffect needs that container: in the -config file, rename yours or move it to a database other than %s", err, cosmos.DefaultDatabase)
	case errors.Is(err, broker.ErrExists):
		err = fmt.Errorf("%w: queues and topics cannot share a name: rename one in the -config file, -queue or -subscription", err)
	default:
		return err
	}
	return f.mentionData(err)
}

func (f devFlags) mentionData(err error) error {
	if f.data == "" {
		return err
	}
	return fmt.Errorf("%w\n-data %s keeps the entities and containers of earlier runs: to replace one, use a new directory", err, f.data)
}

func findQueue(namespace broker.Config, name string) *broker.QueueConfig {
	for _, queue := range namespace.Queues {
		if strings.EqualFold(queue.Name, name) {
			return &queue
		}
	}
	return nil
}

func hasTopic(namespace broker.Config, name string) bool {
	return slices.ContainsFunc(namespace.Topics, func(topic broker.TopicConfig) bool { return strings.EqualFold(topic.Name, name) })
}

func hasContainer(file servicebus.Config, name string) bool {
	return slices.ContainsFunc(file.Databases[cosmos.DefaultDatabase], func(definition string) bool {
		var container struct{ ID string }
		return json.Unmarshal([]byte(definition), &container) == nil && container.ID == name
	})
}
