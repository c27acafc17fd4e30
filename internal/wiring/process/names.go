package process

import (
	"cmp"
	"flag"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/message"
)

// Names are the Service Bus entities and Cosmos DB containers of one deployment.
// Deployments with different names can share a namespace and a database. An empty name
// selects the default.
type Names struct {
	Queue              string
	EventsTopic        string
	EventsSubscription string
	Containers         cosmos.ContainerNames
}

// QueueName returns the name of the task queue.
func (n Names) QueueName() string { return cmp.Or(n.Queue, message.Tasks) }

// EventsTopicName returns the name of the topic for completion events.
func (n Names) EventsTopicName() string { return cmp.Or(n.EventsTopic, message.TaskEvents) }

// EventsSubscriptionName returns the name of the orchestrator's subscription.
func (n Names) EventsSubscriptionName() string {
	return cmp.Or(n.EventsSubscription, message.Orchestrator)
}

type nameFlag struct {
	value       *string
	name, usage string
}

func (n *Names) flags() []nameFlag {
	return []nameFlag{
		{&n.Queue, "queue", `name of the task queue (default "tasks")`},
		{&n.EventsTopic, "events-topic", `name of the topic for completion events; a standalone worker publishes none unless this is set (default "task-events")`},
		{&n.EventsSubscription, "events-subscription", `name of the orchestrator's subscription to completion events (default "orchestrator")`},
		{&n.Containers.Claims, "claims-container", `name of the Cosmos DB container for claims (default "claims")`},
		{&n.Containers.Executions, "executions-container", `name of the Cosmos DB container for executions (default "executions")`},
		{&n.Containers.Inventory, "inventory-container", `name of the Cosmos DB container for the inventory projection (default "inventory")`},
		{&n.Containers.Webhooks, "webhooks-container", `name of the Cosmos DB container for webhook state (default "webhooks")`},
	}
}

func (n *Names) register(flags *flag.FlagSet) {
	for _, f := range n.flags() {
		flags.StringVar(f.value, f.name, *f.value, f.usage)
	}
}

// args returns the command-line flags that configure another process with the names in n.
func (n *Names) args() (args []string) {
	for _, f := range n.flags() {
		if *f.value != "" {
			args = append(args, "-"+f.name+"="+*f.value)
		}
	}
	return args
}
