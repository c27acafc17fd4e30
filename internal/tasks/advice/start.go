package advice

import (
	"fmt"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/schedule"
)

// Restart replaces Resend for a task that code, an operator or a schedule has started, because no producer has its message.
const Restart Action = "repeat its start with taskctl start"

// restartArgs returns the arguments of a start that sends the task's message again.
func (p *plan) restartArgs() Args {
	c := p.claim
	args := Args{Task: c.Origin.Key, MessageType: c.Origin.Type, Fact: "it needs the original payload"}
	if due, isTime := schedule.DueOf(c.TaskType, c.Origin.Key); isTime && c.Matches("", schedule.Payload(due)) {
		args.Payload, args.Fact = string(schedule.Payload(due)), "its payload is "+string(schedule.Payload(due))
	} else if len(c.Repairs) > 0 {
		args.Fact = "it needs the repaired payload"
	}
	if !p.overdue && !c.Discarded() {
		args.Fact += fmt.Sprintf(", and sends nothing until %.0f minutes after the failure", claim.OverdueAfter.Minutes())
	}
	return args
}
