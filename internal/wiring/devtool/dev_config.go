package devtool

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/host"
	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/embedded"
)

// devConfigFile is the emulators' configuration that init writes, and the default of -config.
const devConfigFile = "oneeffect-dev.json"

// emulatorConfig reads the -config file, and adds the entities that it lacks: those of the
// built-in services, -queue and -subscription.
func (f devFlags) emulatorConfig() (config servicebus.Config, own builtIns, err error) {
	if f.configFile != "" {
		if config, err = host.ReadConfig(f.configFile); err != nil {
			return config, own, err
		}
	}
	if f.lockGiven {
		setLocks(&config.Namespace, f.lock)
	}
	var flagged embedded.Entities
	if err := f.addEntities(&flagged); err != nil {
		return config, own, err
	}
	own = chooseBuiltIns(config, flagged.Config)
	entities := embedded.Entities{Config: config.Namespace, Lock: f.lock}
	for _, source := range own.sources() {
		if source.Queue != "" {
			entities.AddQueue(source.Queue, true)
		} else {
			entities.AddSubscription(source.Topic, source.Subscription)
		}
	}
	err = f.addEntities(&entities)
	config.Namespace, config.Data, config.MessagingSKU = entities.Config, f.data, string(f.tier)
	return config, own, err
}

// addEntities adds the entities of -queue and -subscription.
func (f devFlags) addEntities(entities *embedded.Entities) (err error) {
	for _, name := range f.queues {
		entities.AddQueue(name, false)
	}
	for _, path := range f.subscriptions {
		i := strings.LastIndexByte(path, '/')
		if i <= 0 || i == len(path)-1 {
			err = errors.Join(err, fmt.Errorf("-subscription %s: use the form topic/name", path))
			continue
		}
		entities.AddSubscription(strings.TrimSuffix(path[:i], "/subscriptions"), path[i+1:])
	}
	return err
}

func setLocks(namespace *broker.Config, lock time.Duration) {
	for i := range namespace.Queues {
		namespace.Queues[i].LockDuration = lock
	}
	for _, topic := range namespace.Topics {
		for i := range topic.Subscriptions {
			topic.Subscriptions[i].LockDuration = lock
		}
	}
}

// userSources returns the queues and subscriptions that the user's workers can consume.
func userSources(namespace broker.Config, builtIn []decoder.Source) (sources []consolesvc.Given) {
	for _, queue := range namespace.Queues {
		source := decoder.Source{Queue: queue.Name}
		if queue.ForwardTo == "" && !slices.Contains(builtIn, source) {
			sources = append(sources, consolesvc.Given{Source: source})
		}
	}
	for _, topic := range namespace.Topics {
		for _, subscription := range topic.Subscriptions {
			source := decoder.Source{Topic: topic.Name, Subscription: subscription.Name}
			if subscription.ForwardTo == "" && !slices.Contains(builtIn, source) {
				sources = append(sources, consolesvc.Given{Source: source})
			}
		}
	}
	return sources
}
