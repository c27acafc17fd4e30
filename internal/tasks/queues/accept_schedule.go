package queues

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/schedule"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
)

// AcceptScheduleRequest declares what a held schedule is (schedule/T7).
type AcceptScheduleRequest struct {
	Type     string
	Replaces string // the same job's former type; empty if the schedule is a job of its own
	Reason   string
	DryRun   bool
}

// AcceptedSchedule is the result of AcceptSchedule.
type AcceptedSchedule struct {
	Type     string    `json:"type"`
	Replaces string    `json:"replaces,omitzero"`
	After    time.Time `json:"after"`    // the schedule runs the times after this one
	Repeated bool      `json:"repeated"` // the schedule needed no change
	DryRun   bool      `json:"dryRun"`
}

// AcceptFlags returns the flags with which "taskctl accept" selects a consumer's schedules.
func AcceptFlags(from decoder.Source, consumer string) string {
	if from.RetryQueue = ""; consumer != from.Consumer() {
		return fmt.Sprintf("%s --consumer %q", from.Flags(), consumer)
	}
	return from.Flags()
}

// AcceptSchedule lets a held schedule start its times. After any error that is not final, repeat the call.
func (o *Source) AcceptSchedule(ctx context.Context, r AcceptScheduleRequest) (AcceptedSchedule, error) {
	next, changed, err := o.acceptSchedule(ctx, r)
	if errors.Is(err, message.ErrConflict) || errors.Is(err, message.ErrExists) {
		err = tasks.Later.New("a worker or an operator has changed a schedule meanwhile: repeat the request")
	}
	if err != nil {
		return AcceptedSchedule{}, fmt.Errorf("accept schedule %q: %w", r.Type, err)
	}
	return AcceptedSchedule{Type: r.Type, Replaces: r.Replaces, After: next.Through, Repeated: !changed, DryRun: r.DryRun}, nil
}

func (o *Source) acceptSchedule(ctx context.Context, r AcceptScheduleRequest) (next schedule.Item, changed bool, _ error) {
	if err := tasks.CheckReason(r.Reason, !r.DryRun); err != nil {
		return next, false, err
	}
	if r.Type == r.Replaces {
		return next, false, tasks.Invalid.New("a schedule cannot replace itself: name the former one")
	}
	store := o.Records.Schedules()
	all, err := store.All(ctx, o.ConsumerName())
	if err != nil {
		return next, false, err
	}
	own, err := o.recordedSchedule(ctx, r.Type, all)
	if err != nil {
		return next, false, err
	}
	decision := schedule.Decision{At: own.Now, By: o.Actor, Reason: r.Reason}
	switch {
	case !own.Held() && (r.Replaces == "" || schedule.Successor(all, r.Replaces) == r.Type):
		return own.Item, false, nil
	case r.Replaces != "":
		own.Item, err = o.replaceSchedule(ctx, r, own.Item, all, decision)
	case schedule.Successor(all, r.Type) != r.Type: // the times until the name returned were its successor's
		own.Item = own.Accept(o.servedSince(r.Type, own.Now), decision)
	default:
		own.Item = own.Accept(own.Through, decision)
	}
	if err == nil && !r.DryRun {
		_, err = store.Write(ctx, r.Type, own)
	}
	return own.Item, true, err
}

// replaceSchedule stops the old schedule, and returns the item with which the new one continues (schedule/T10).
func (o *Source) replaceSchedule(ctx context.Context, r AcceptScheduleRequest, own schedule.Item, all map[string]schedule.Item, d schedule.Decision) (schedule.Item, error) {
	store := o.Records.Schedules()
	old, err := o.recordedSchedule(ctx, r.Replaces, all)
	if err != nil {
		return own, err
	}
	all[r.Replaces] = old.Item // the write below is conditional on this version
	for _, name := range []string{r.Replaces, r.Type} {
		if successor := schedule.Successor(all, name); successor != r.Replaces && successor != r.Type {
			return own, tasks.Refused.Errorf("%q has been replaced by %q, whose times would run again: pass --replaces %[2]s", name, successor)
		}
	}
	live, err := store.Live(ctx, r.Replaces)
	if err != nil {
		return own, err
	}
	if slices.ContainsFunc(live, func(w schedule.Owner) bool { return w.Consumer == old.Consumer }) {
		return own, tasks.Later.Errorf("a live worker has the schedule %q: finish the deployment, and repeat the request; a worker that was killed counts as live for 150 seconds", r.Replaces)
	}
	next, ok := schedule.Replacement{OldType: r.Replaces, NewType: r.Type, Old: old.Item, New: own}.Apply(d)
	if !ok {
		return own, tasks.Refused.Errorf("%q has never been accepted, so it has no last time: pass one of %q as --replaces", r.Replaces, own.HeldBeside)
	}
	if old.Item = next.Old; !r.DryRun {
		_, err = store.Write(ctx, r.Replaces, old)
	}
	return next.New, err
}

// recordedSchedule reads the item of one of the consumer's schedules. all has those that an error lists.
func (o *Source) recordedSchedule(ctx context.Context, taskType string, all map[string]schedule.Item) (s schedule.Stored, err error) {
	if message.CheckHandlerName(taskType) == nil {
		s, err = o.Records.Schedules().Read(ctx, taskType)
	}
	if err == nil && s.Consumer != o.ConsumerName() {
		err = tasks.Refused.Errorf("no worker of consumer %q has recorded the schedule %q, only %q: check the name, or deploy it first", o.ConsumerName(), taskType, slices.Sorted(maps.Keys(all)))
	}
	return s, err
}
