package worker

import (
	"context"
	"errors"
	"log/slog"

	"oneeffect/internal/claim"
	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// Task is a decoded message. Nothing after decoding depends on which queue it came from.
type Task struct {
	message.Task
	Fingerprint string // identifies the payload

	// Origin is set if the id was derived from the message. It is stored in a new claim, and
	// a dead letter then carries the id, because its body does not.
	Origin *claim.Origin
	// Advice replaces the description of a dead letter, by reason.
	Advice map[string]string
}

// DecodeTask decodes a message of the orchestrator's task queue.
func DecodeTask(_ context.Context, d delivery.Delivery) (Task, error) {
	task, err := message.ParseTask(d.Body)
	if err != nil {
		return Task{}, err
	}
	fingerprint, err := claim.Fingerprint(task.Type, task.Payload)
	return Task{Task: task, Fingerprint: fingerprint}, err
}

// DecodeError lets a decoder choose the dead letter of a message.
type DecodeError struct {
	DeadLetter delivery.Settlement
	Summary    string // logged instead of the description, which may quote the message
}

func (e *DecodeError) Error() string { return e.Summary }

// Reject dead-letters a message that could not be decoded. Retrying it would not help.
func (w *Worker) Reject(ctx context.Context, d delivery.Delivery, err error) delivery.Settlement {
	summary := message.Line(err.Error())
	s := delivery.Reject(message.InvalidMessage, summary)
	if chosen, ok := errors.AsType[*DecodeError](err); ok {
		s = chosen.DeadLetter
	}
	w.reportNotRun(ctx, slog.LevelWarn, d, s, summary)
	return s
}
