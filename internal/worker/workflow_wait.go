package worker

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/handler"
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// maxSleepInPlace limits a wait that keeps its message locked.
const maxSleepInPlace = time.Hour

// wait serves a request to sleep or to wait for a signal.
func (f *flow) wait(ctx context.Context, r handler.Request) (handler.Reply, journal.Decision) {
	w := journal.Timer{Name: r.Step.Name, Kind: journal.KindSleep}
	if r.Kind == handler.AskSignal {
		w.Kind, w.Expects = journal.KindSignal, r.Step.Expects
	}
	e, recorded, d := f.match(w.Name, w.Kind)
	switch {
	case d.Action != journal.Continue:
		return handler.Reply{}, d
	case recorded && e.Kind == journal.KindSignal:
		current := f.lease.Claim()
		if s, _ := current.SignalAt(f.at-1, w.Name); readSignal(r, s) != nil {
			return handler.Reply{}, f.changed("the recorded signal %q does not decode into the type that the workflow function now expects", w.Name)
		}
		fallthrough
	case recorded:
		return handler.Reply{TimedOut: e.Kind == journal.KindTimeout}, proceed
	}
	current, now := f.lease.Claim(), f.delivery.BrokerNow()
	started := current.WaitsFor(w)
	if w.Until = now.Add(max(r.Wait, 0)); started {
		w.Until = current.Workflow.Wait.Until
	}
	if d := f.checkWait(ctx, w, now); d.Action != journal.Continue {
		return handler.Reply{}, d
	}
	for saved := false; ; {
		current = f.lease.Claim()
		kind, signal, over := current.EndOfWait(w, now)
		if !over {
			return handler.Reply{}, f.suspend(ctx, w, now)
		}
		if kind == journal.KindTimeout && !saved { // only a write reveals a signal that was stored since the last one (claim/C17)
			if err := f.lease.Save(context.WithoutCancel(ctx)); err != nil {
				return handler.Reply{}, retryWait(err)
			}
			saved = true
			continue
		}
		if kind == journal.KindSignal {
			if err := readSignal(r, signal); err != nil {
				// One malformed request must neither block the workflow nor start its compensations.
				f.logStep(ctx, slog.LevelWarn, "signal ignored", w.Name, slog.String("remedy", "send the signal again, with a value that decodes into the type of WaitForSignal"))
				f.append(journal.Entry{Name: w.Name, Kind: journal.KindIgnored, Problem: message.Clip(err.Error(), journal.MaxSummary)})
				continue
			}
		}
		if f.append(journal.Entry{Name: w.Name, Kind: kind}); started {
			f.lease.Extend(now.Add(f.handler.DeadlineLength())) // the wait has used none of the time for retries
		}
		return handler.Reply{TimedOut: kind == journal.KindTimeout}, proceed
	}
}

// retryWait releases the claim after an error of Cosmos DB, so that the next delivery asks for the wait again.
func retryWait(err error) journal.Decision {
	return journal.Decision{Action: journal.Wait, Pause: journal.Pause{NothingApplied: true, Description: message.Clip(err.Error(), journal.MaxSummary)}}
}

func readSignal(r handler.Request, s journal.Signal) error {
	if r.Read == nil {
		return nil
	}
	return r.Read(message.StepResult{Value: []byte(s.Value)})
}

// checkWait stops a workflow that asks for a wait which its queue or the limits do not allow.
func (f *flow) checkWait(ctx context.Context, w journal.Timer, now time.Time) journal.Decision {
	what := describe(w.Name, w.Kind)
	if w.Kind == journal.KindSignal && !f.task.Source.HasExecution && f.Claims.RequireFormat != nil {
		if err := f.Claims.RequireFormat(ctx, claim.SignalFormat, claim.SignalFeature); errors.Is(err, message.ErrUpgradeRequired) {
			return f.stop("%s: %v; then replay the message", what, err)
		} else if err != nil {
			return retryWait(err)
		}
	}
	switch {
	case w.Until.After(now) && w.Until.Sub(f.lease.Claim().Workflow.StartedAt) > journal.MaxDuration:
		return f.stop("%s would end more than %d days after the workflow started: shorten it, or continue in a new task", what, journal.MaxDuration/(24*time.Hour))
	case w.Until.Sub(now) <= maxSleepInPlace:
	case f.delivery.InSession:
		return f.stop("%s is longer than %v, and would block its session: shorten it, or let a step schedule a message for the later work; then replay this one. Do not resend it to another queue, where its finished steps would run again", what, maxSleepInPlace)
	case f.delivery.InPlace:
		return f.stop("%s is longer than %v, and would keep its message locked: give the subscription a retry queue (-retry-queue), then replay the message", what, maxSleepInPlace)
	}
	return proceed
}

// suspend releases the claim until the wait's end. The message's scheduled retry is the timer.
func (f *flow) suspend(ctx context.Context, w journal.Timer, now time.Time) journal.Decision {
	if why := f.tooLate(); why != "" {
		return journal.Decision{Action: journal.Wait, Pause: journal.Pause{NothingApplied: true, Description: why}}
	}
	if err := f.prepareWakeUp(ctx, w, now); err != nil {
		return retryWait(err)
	}
	f.lease.Stage(func(c *claim.Claim) { c.Suspend(w, f.Claims.Policy, now) })
	f.lease.Extend(w.Until.Add(f.handler.DeadlineLength()))
	return journal.Decision{Action: journal.Wait, Pause: journal.Pause{
		Delay: w.Until.Sub(now), Until: w.Until, Suspended: true, NothingApplied: true, Description: describe(w.Name, w.Kind),
	}}
}
