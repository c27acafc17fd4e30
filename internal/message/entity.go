package message

// The default Service Bus entities. A subscription is named after its consumer.
const (
	Tasks        = "tasks"        // queue: Task
	TaskEvents   = "task-events"  // topic without duplicate detection: Completed, Failed
	Orchestrator = "orchestrator" // subscription of TaskEvents
)
