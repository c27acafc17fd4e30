package workersvc

import (
	"cmp"
	"maps"
	"slices"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
)

// setup returns the configuration that the worker stores in the worker registry, such as its queue and task types.
// It contains no secret.
func (s *Service) setup() registry.Setup { return s.cfg.setup(s.handlers, s.consumer != nil) }

func (c *Config) setup(handlers map[string]*handler.Handler, existingQueue bool) registry.Setup {
	setup := registry.Setup{
		Service: registry.ServiceWorker, Queue: c.QueueName(), EventsTopic: c.EventsTopicName(), Format: registry.FormatTask,
		Types: slices.Sorted(maps.Keys(handlers)), Requires: map[string]int{}, Deadlines: map[string]float64{}, KeyWindows: map[string]float64{}, SendTo: c.checkedDestinations(),
	}
	for name, h := range handlers {
		switch {
		case h.Exclusive != nil:
			setup.Requires[name] = registry.RequiresExclusive
		case slices.ContainsFunc(h.Versions(), func(v *handler.Handler) bool { return v.Workflow != nil }):
			setup.Requires[name] = registry.RequiresWorkflow
		}
		if len(h.Previous) > 0 {
			if setup.Succeeding == nil {
				setup.Succeeding = map[string]string{}
			}
			setup.Succeeding[name] = h.Version
		}
		if h.StepTimeout == 0 {
			setup.KeyWindows[name] = h.KeyWindow().Seconds()
		}
		if h.Deadline > 0 {
			setup.Deadlines[name] = h.Deadline.Seconds()
		}
	}
	setup.Exclusive = slices.DeleteFunc(slices.Clone(setup.Types), func(name string) bool { return handlers[name].Exclusive == nil })
	setup.Ordered = orderedTypes(handlers)
	if !existingQueue {
		return setup
	}
	setup.Queue, setup.Topic, setup.Subscription, setup.RetryQueue, setup.EventsTopic = c.Queue, c.Topic, c.Subscription, c.RetryQueue, c.EventsTopic
	setup.Format, setup.Consumer = cmp.Or(c.Format, decoder.FormatJSON), cmp.Or(c.Consumer, c.source().Consumer())
	setup.Namespace, setup.FinishOnly = registry.NamespaceOf(c.BrokerHost()), c.FinishOnly
	setup.Key, setup.KeyFunc, setup.Type, setup.TypeFrom = c.Key, c.KeyFunc != nil, c.Type, c.TypeFrom
	setup.Schedules, setup.Remembers = c.schedules(handlers), c.Forget == 0
	for _, p := range c.Projections {
		setup.Projections = append(setup.Projections, registry.Projection{Type: p.Type, Container: p.Container})
	}
	return setup
}
