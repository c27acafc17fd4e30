package worker

import (
	"context"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
)

// maxSleepInPlace is the longest that a workflow may sleep or wait while the worker keeps its message locked.
const maxSleepInPlace = time.Hour

// wait handles the workflow function's request to sleep or to wait for a signal.
func (f *flow) wait(ctx context.Context, r handler.Request) (handler.Reply, journal.Decision) {
	w := timerOf(r)
	e, recorded, d := f.match(w.Name, w.Kind)
	switch {
	case d.Action != journal.Continue:
		return handler.Reply{}, d
	case recorded && e.Kind == journal.KindSignal:
		return handler.Reply{Signal: e.Consumes()}, f.readRecorded(r, w, e.Consumes())
	case recorded:
		return handler.Reply{TimedOut: e.Kind == journal.KindTimeout}, proceed
	}
	current, now := f.lease.Claim(), f.delivery.BrokerNow()
	started := current.WaitsFor(w)
	if w.Until = now.Add(max(r.Wait, 0)); started {
		w.Until = current.Workflow.Wait.Until
	}
	if s, arrived := current.Arrived(); arrived && !w.Awaits(s.Name) && !current.Workflow.Replayed {
		return handler.Reply{}, f.unlisted(w, s.Name)
	}
	if d := f.checkWait(w, now); d.Action != journal.Continue {
		return handler.Reply{}, d
	}
	for saved := false; ; {
		current = f.lease.Claim()
		kind, signal, over := current.EndOfWait(w, now)
		if !over {
			return handler.Reply{}, f.suspend(ctx, w, now)
		}
		// Before timing out, write the claim. If a signal has arrived since this worker's last write, the ETag is
		// stale, so the worker reads the claim again and finds the signal (claim/C17).
		if kind == journal.KindTimeout && !saved {
			if err := f.lease.Save(context.WithoutCancel(ctx)); err != nil {
				return handler.Reply{}, retryWait(err)
			}
			saved = true
			continue
		}
		if kind == journal.KindSignal {
			switch consumed, err := f.consume(ctx, r, w, signal); {
			case err != nil:
				return handler.Reply{}, retryWait(err)
			case !consumed:
				continue
			}
		}
		if f.append(w.Entry(kind, signal)); started {
			f.waited = true
			// Restart the task's deadline, so that the wait does not shorten the time that later steps have for
			// retries.
			f.lease.Extend(now.Add(f.handler.DeadlineLength()))
		}
		return handler.Reply{TimedOut: kind == journal.KindTimeout, Signal: signal.Name}, proceed
	}
}

// retryWait handles a Cosmos DB error during a workflow's sleep or wait for a signal. It returns the decision to
// release the claim, so that the next delivery reruns the workflow function and reaches that wait again.
func retryWait(err error) journal.Decision {
	return journal.Decision{Action: journal.Wait, Pause: journal.Pause{NothingApplied: true, Description: message.Clip(err.Error(), journal.MaxSummary)}}
}

func timerOf(r handler.Request) journal.Timer {
	if r.Kind == handler.AskSleep {
		return journal.Timer{Name: r.Step.Name, Kind: journal.KindSleep}
	}
	w := journal.Timer{Name: r.Step.Name, Kind: journal.KindSignal, Expects: r.Step.Expects}
	for _, s := range r.Any {
		w.Any = append(w.Any, journal.Awaited{Name: s.Name, Expects: s.Expects})
	}
	return w
}

// readRecorded passes a signal that the journal already records to the workflow function.
func (f *flow) readRecorded(r handler.Request, w journal.Timer, name string) journal.Decision {
	if !w.Awaits(name) {
		return f.unlisted(w, name)
	}
	current := f.lease.Claim()
	if s, _ := current.SignalAt(f.at-1, name); r.ReadSignal(name, s.Value) != nil {
		return f.changed("the recorded signal %q does not decode into the type that the workflow function now expects", name)
	}
	return proceed
}

func (f *flow) unlisted(w journal.Timer, name string) journal.Decision {
	return f.changed("signal %q has ended the wait %q, but the workflow function does not list it there", name, w.Name)
}

// describeWait names a sleep, or the signals that end a wait.
func describeWait(w journal.Timer) string {
	if w.Kind == journal.KindSleep {
		return describe(w.Name, w.Kind)
	}
	return nouns[w.Kind] + " " + w.Quoted()
}

// checkWait stops a workflow that asks for a wait which its queue or the limits do not allow.
func (f *flow) checkWait(w journal.Timer, now time.Time) journal.Decision {
	switch what := describeWait(w); {
	case w.Until.After(now) && w.Until.Sub(f.lease.Claim().Workflow.StartedAt) > journal.MaxDuration:
		return f.stop("%s would end more than %d days after the workflow started: shorten it, or call Continue before it; then replay the task", what, journal.MaxDuration/(24*time.Hour))
	case w.Until.Sub(now) <= maxSleepInPlace:
	case f.delivery.InSession:
		return f.stop("%s is longer than %v, and would block its session: shorten it, or let a step schedule a message for the later work; then replay this one. Do not resend it to another queue, where its finished steps would run again", what, maxSleepInPlace)
	case f.delivery.InPlace:
		return f.stop("%s is longer than %v, and would keep its message locked: give the subscription a retry queue (-retry-queue), then replay the message", what, maxSleepInPlace)
	}
	return proceed
}

// suspend releases the claim until the wait ends. A scheduled retry of the message then resumes the workflow.
func (f *flow) suspend(ctx context.Context, w journal.Timer, now time.Time) journal.Decision {
	if why := f.TooLate(); why != "" {
		return journal.Decision{Action: journal.Wait, Pause: journal.Pause{NothingApplied: true, Description: why}}
	}
	if err := f.prepareWakeUp(ctx, w, now); err != nil {
		return retryWait(err)
	}
	f.keepVersion()
	f.lease.Stage(func(c *claim.Claim) { c.Suspend(w, f.Claims.Policy, now) })
	f.lease.Extend(w.Until.Add(f.handler.DeadlineLength()))
	return journal.Decision{Action: journal.Wait, Pause: journal.Pause{
		Delay: w.Until.Sub(now), Until: w.Until, Suspended: true, NothingApplied: true, Description: describeWait(w),
	}}
}
