package worker

import (
	"context"
	"log/slog"

	"oneeffect/internal/core/delivery"
)

// A task that kills its worker interrupts every task that runs beside it, and they are all redelivered together. So
// a task runs alone before it is given up (W11). The claim shows when that is due, and the receiver clears the process.

// retryAlone asks the receiver to handle the message again when the process holds no other message.
func (a *attempt) retryAlone(ctx context.Context) delivery.Settlement {
	s := delivery.RunAlone()
	s.Reason, s.Claim, s.Type = "MustRunAlone", a.task.ExecutionID, a.task.Type
	a.reportNotRun(ctx, slog.LevelDebug, a.task.Type, a.delivery, s, "the task was interrupted before, so it runs alone in its process")
	return s
}

// makesWay is called before each call or poll, and keeps a task of many steps from holding up its process. It reports
// whether to skip the request, because another task waits to run alone. An attempt's first request is always made.
func (a *attempt) makesWay() bool {
	if a.called.Effect == "" {
		return false
	}
	if a.flow != nil { // the workflow has stored a step since it acquired the claim, which reset its interruptions
		a.delivery.Slot.Share()
	}
	return a.delivery.Slot.Displaced()
}
