package worker

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/progress"
	"oneeffect/internal/core/workflow"
	"oneeffect/internal/message"
)

// flow is one run of a workflow function against the task's journal. The function requests steps and waits. Those that
// the journal records get their recorded results, and later ones are carried out.
type flow struct {
	*attempt
	function *workflow.Run
	reporter *progress.Reporter
	event    workflow.Event // the function's next request, such as a step, or the news that it has ended
	served   bool           // runFunction has used this flow, so another run of the function needs a new flow
	inverted []string       // patches for which Patched returns the opposite of what their entries suggest (see runRound)
	matched  bool           // the workflow function has requested every step and wait that the journal records
	mismatch string         // how the function differs from the journal, or ""
	waited   bool           // this run of the function has finished a sleep or wait that an earlier delivery began

	at            int             // how many journal entries this run of the workflow function has gone through
	requests      int             // the number of steps, waits and patches so far, which journal.MaxSteps limits
	names         map[string]bool // the names that steps and compensations have used
	patches       map[string]bool
	patchOrder    []string     // the keys of patches, from the oldest call
	newest        handler.Step // the step that was requested last
	returned      []byte       // the value of the step that ran last
	applied       int          // the journal position of the newest applied step, counting from 1, or nothingToUndo
	atLeastOnce   int          // the journal position of the newest applied step that may have had several effects, or 0
	tried         int          // the journal position of the newest TryStep, or 0
	rejected      string       // the name of a step that was rejected after the newest applied step, or ""
	compensations []compensation
	undoing       string // why the compensations run: the workflow function's error, or ""
}

// proceed is the decision that lets an attempt pass a gate, or a workflow function continue.
var proceed = journal.Decision{Action: journal.Continue}

// startWorkflow runs the workflow function until it first requests something, such as a step or a wait. That needs
// no claim, because the function has no effects outside its steps.
func (a *attempt) startWorkflow() *flow {
	c := a.newCall()
	c.Round = 1
	if a.lease != nil {
		c.Round += a.lease.Claim().Rounds.Ended
	}
	f := &flow{attempt: a, names: map[string]bool{}, patches: map[string]bool{}, reporter: a.progress.BeginFunction()}
	c.Progress = f.reporter
	f.function, f.event = workflow.Start(&a.calls, a.handler.Workflow, c)
	return f
}

// declareFirstStep adds the workflow's first step to h, for a new claim, if the function begins with a valid step.
func (f *flow) declareFirstStep(h *claim.Handler) {
	if step := storable(f.event.Step); f.event.Kind == handler.AskStep && f.invalid(step) == "" {
		h.Plan, h.KeyWindow, h.Timeout = journal.NextStep(step, 0), f.windowOf(step), step.Timeout
	}
}

// leave ends this run of the workflow function.
func (f *flow) leave() {
	f.reporter.End() // before the function's deferred calls run
	f.function.Leave()
}

// runWorkflow carries out the steps and waits that the workflow function requests, round after round. It returns the
// decision to complete the task, fail it or wait.
func (a *attempt) runWorkflow(ctx context.Context) journal.Decision {
	if a.stillAwaitsChildren(ctx) {
		return a.awaitChildren(nil)
	}
	for {
		if d := a.runRound(ctx); d.Action != journal.Continue {
			return d
		}
	}
}

// runRound runs one round of the workflow. If the workflow function requests steps that differ from the journal,
// runRound reruns the function with some of its Patched calls inverted, to find a branch that matches.
// It then tries the other candidates likewise. It returns the decision "proceed" if the next round is to run at once.
func (a *attempt) runRound(ctx context.Context) journal.Decision {
	var preferred *flow
	for _, h := range a.candidates() {
		a.use(h)
		d := a.runFunction(ctx, nil)
		if a.flow.mismatch == "" {
			return d
		}
		preferred = cmp.Or(preferred, a.flow)
		for inverted := range a.otherBranches() {
			if d = a.runFunction(ctx, inverted); a.flow.matched && a.flow.mismatch == "" {
				return d
			}
		}
	}
	return preferred.awaitOtherCode()
}

// runFunction runs the workflow function once from its start. In this run, Workflow.Patched returns the opposite for
// the patch names in inverted.
func (a *attempt) runFunction(ctx context.Context, inverted []string) journal.Decision {
	// attempt.acquire has already started the workflow function, with the first round's payload. Start it again if an
	// earlier call of runFunction has advanced it, if it has seen a resend's id, or if the task is in a later round.
	if a.flow.served || a.firstID != nil || a.lease.Claim().Rounds.Ended > 0 {
		a.flow.leave()
		a.flow = a.startWorkflow()
	}
	f := a.flow
	for f.served, f.inverted = true, inverted; ; {
		f.reachProgress()
		reply, d := f.serve(ctx, f.event)
		if d.Action != journal.Continue || f.event.Kind == handler.AskContinue {
			return d
		}
		f.event = f.function.Resume(reply)
	}
}

func (f *flow) serve(ctx context.Context, e workflow.Event) (reply handler.Reply, d journal.Decision) {
	e.Step = storable(e.Step)
	name := e.Step.Name
	switch _, patched := f.patches[name]; {
	case e.Kind == 0 && e.Err == nil:
		return reply, f.complete(e.Outcome)
	case e.Kind == 0:
		return reply, f.fail(ctx, e.Err)
	case e.Kind == handler.AskStop:
		return reply, f.stopped(ctx, e)
	case e.Kind == handler.AskContinue:
		return reply, f.endRound(ctx, e.Payload)
	case name == "":
		return reply, f.stop("a step, wait or patch has an empty name: give it one")
	case e.Kind == handler.AskCompensate:
		return reply, f.register(e.Step)
	case e.Kind == handler.AskPatched && patched:
		return handler.Reply{Patched: f.patches[name]}, proceed
	case f.requests >= journal.MaxSteps:
		return reply, f.stop("%q exceeds the limit of %d steps and waits: call Continue before it, then replay the task", name, journal.MaxSteps)
	}
	f.requests++
	switch e.Kind {
	case handler.AskPatched:
		f.patches[name] = f.patched(name)
		return handler.Reply{Patched: f.patches[name]}, proceed
	case handler.AskChildren:
		return reply, f.children(ctx, e.Request)
	case handler.AskStep:
		return f.step(ctx, e.Step, e.Read)
	}
	return f.wait(ctx, e.Request)
}

// storable returns step with its name in the form that the journal stores, and with the default timeout if it has
// none.
func storable(step handler.Step) handler.Step {
	step.Name, step.Timeout = journal.StoredName(step.Name), cmp.Or(step.Timeout, message.DefaultTimeout)
	return step
}

// windowOf returns a step's key window, with the safety margin at its end in which no call may start. A short window
// gets a smaller margin.
func (f *flow) windowOf(step handler.Step) journal.KeyWindow {
	if !step.HasKey() {
		return journal.KeyWindow{}
	}
	return journal.KeyWindow{Length: step.KeyWindow, Margin: step.Timeout + min(f.KeyWindowMargin, step.KeyWindow/4)}
}

// invalid returns why a step or compensation cannot be part of the workflow, or "".
func (f *flow) invalid(step handler.Step) string {
	switch window := f.windowOf(step); {
	case f.names[step.Name]:
		return fmt.Sprintf("the name %q is used twice, but it identifies one call and its idempotency key: in a loop, add the item's id to it", step.Name)
	case window.Length > 0 && window.Usable() < max(step.Timeout, 2*time.Second):
		return fmt.Sprintf("the key window of step %q, %v, leaves no time to retry a call of up to %v: lower its timeout, or declare it at most once", step.Name, window.Length, step.Timeout)
	}
	return ""
}

// step handles the workflow function's request for a step: it returns the recorded result, or runs the step.
func (f *flow) step(ctx context.Context, step handler.Step, read func(message.StepResult) error) (handler.Reply, journal.Decision) {
	if why := f.invalid(step); why != "" {
		return handler.Reply{}, f.stop("%s", why)
	}
	f.names[step.Name], f.newest = true, step
	entry, fresh, d := f.entryOf(ctx, step, 0)
	switch {
	case d.Action != journal.Continue:
		return handler.Reply{}, d
	case step.Try:
		return f.replyToTry(ctx, entry, fresh)
	case entry.Rejection != nil:
		rejection := *entry.Rejection
		if rejection.Step = entry.Name; entry.Kind == journal.KindStep {
			f.rejected = entry.Name
		}
		return handler.Reply{Rejection: &rejection}, proceed
	case entry.Applied():
		f.applied, f.rejected = f.at, ""
		if step.AtLeastOnce {
			f.atLeastOnce = f.at
		}
		if try := entry.Try(); try.Failed() { // other code has run the step as a TryStep
			f.applied = nothingToUndo
		}
	}
	if read != nil {
		if d := f.loadValue(ctx, entry.Name, entry.Large); d.Action != journal.Continue {
			return handler.Reply{}, d
		}
	}
	return handler.Reply{}, f.readValue(step, entry, fresh, read)
}

// entryOf returns the journal entry of a step or compensation. If none is recorded, it runs the step,
// and fresh is true.
func (f *flow) entryOf(ctx context.Context, step handler.Step, undoes int) (e journal.Entry, fresh bool, d journal.Decision) {
	plan := journal.NextStep(step, undoes)
	asked := plan.Steps[0]
	if e, recorded, d := f.match(asked.Name, asked.Kind); recorded || d.Action != journal.Continue {
		if recorded && e.Digest != "" && e.Digest != step.Digest {
			d = f.changed("%s was applied, and the handler now declares another request for it", describe(e.Name, e.Kind))
		}
		return e, false, d
	}
	if undoes > 0 {
		if d := f.checkUndo(ctx, step.Name, undoes-1); d.Action != journal.Continue {
			return e, false, d
		}
	}
	at := position{keyWindow: f.windowOf(step), longestCall: step.Timeout}
	if d := f.begin(ctx, step, plan, at); d.Action != journal.Continue {
		return e, false, d
	}
	e = journal.Entry{Name: asked.Name, Kind: asked.Kind, Undoes: undoes}
	switch d = f.runStep(ctx, step, at); {
	case d.Action == journal.Continue:
		e.Ref, e.Value, e.Large, f.returned = d.Stored.Ref, string(d.Stored.Value), d.Stored.Large, d.Result.Value
		if step.NeedsValue && e.Value == "" && e.Large.Digest == "" {
			e.Problem = cmp.Or(e.Large.Problem, "it is not valid JSON, or cannot be encoded as JSON")
		}
		if step.Listed {
			e.Digest = step.Digest
		}
	case d.Rejection != nil && undoes == 0:
		e.Rejection = d.Rejection
	case d.Action == journal.Fail:
		d.Failure.Description = message.Line(describe(asked.Name, asked.Kind) + ": " + d.Failure.Description)
		return e, false, d
	default:
		return e, false, d
	}
	f.appendStep(e)
	return e, true, proceed
}

// appendStep appends the pending step's entry to the journal, and records what the step's call sent.
func (f *flow) appendStep(e journal.Entry) {
	sent := f.called.Sent
	if f.called.Step != e.Name { // an earlier attempt made the call, and a poll or lookup has found its result
		current := f.lease.Claim()
		_, sent, _ = current.PendingSent()
	}
	f.append(e)
	f.lease.Stage(func(c *claim.Claim) { c.NoteSent(c.ID, e.Name, sent) })
}

// begin records step as pending before it is called. The same write stores all earlier results (claim/C16).
func (f *flow) begin(ctx context.Context, step handler.Step, plan journal.Plan, at position) journal.Decision {
	current, now := f.lease.Claim(), f.delivery.BrokerNow()
	was, pending := current.PendingStep()
	is := plan.Steps[0]
	switch same := pending && was.Name == is.Name && was.Kind == is.Kind && was.Digest == is.Digest && current.Plan.Idempotent == plan.Idempotent; {
	case same && was.AtLeastOnce == is.AtLeastOnce:
		return f.resume(ctx, step, plan, at)
	case current.Unsettled():
		return f.changed("%s may have been applied, and the workflow function now declares it with another version or idempotency", describe(was.Name, was.Kind))
	}
	undoing := f.undoing
	f.keepVersion()
	f.lease.Stage(func(c *claim.Claim) {
		c.BeginStep(plan, at.keyWindow, step.Timeout, now)
		c.Workflow.Later, c.Workflow.Undoing = step.Later, cmp.Or(c.Workflow.Undoing, undoing)
	})
	return f.saveStep(ctx, step, at)
}

// resume continues the pending step. That needs a write only if its next call goes to another place.
func (f *flow) resume(ctx context.Context, step handler.Step, plan journal.Plan, at position) journal.Decision {
	current := f.lease.Claim()
	stays := current.Unsettled() && current.Moved(step)
	if stays {
		plan = current.KeepingPlace(plan)
	}
	f.keepVersion()
	f.lease.Stage(func(c *claim.Claim) {
		c.ContinueStep(plan, at.keyWindow, step.Timeout)
		c.Workflow.Later = step.Later
	})
	if stays || !current.PlaceOutdated(step) {
		return proceed
	}
	return f.saveStep(ctx, step, at)
}

func (f *flow) saveStep(ctx context.Context, step handler.Step, at position) journal.Decision {
	if err := f.lease.Save(context.WithoutCancel(ctx)); err != nil {
		return f.decide(step, at, skipped(err.Error()))
	}
	return proceed
}

// append adds an entry to the journal, to be saved with the claim's next write, and advances f.at past it.
func (f *flow) append(e journal.Entry) {
	e.At = f.delivery.BrokerNow().Unix()
	f.keepVersion()
	f.lease.Stage(func(c *claim.Claim) { c.Record(e) })
	f.at = len(f.entries())
}

func (f *flow) entries() []journal.Entry { return f.lease.Claim().Workflow.Entries }

// atEnd reports whether the workflow function has replayed every journal entry, and no step or wait is pending.
func (f *flow) atEnd() bool {
	current := f.lease.Claim()
	_, pending := current.PendingStep()
	return f.at == len(current.Workflow.Entries) && !pending && current.Workflow.Wait == nil
}

// readValue passes a step's result to the workflow function. If the result is missing or does not decode, it stops
// the workflow rather than pass a zero value.
func (f *flow) readValue(step handler.Step, e journal.Entry, fresh bool, read func(message.StepResult) error) journal.Decision {
	problem, detail := e.Problem, ""
	result := f.withValue(e.Result())
	delete(f.values, e.Large.Digest) // the function retains what it needs
	if fresh && step.Unread {        // not stored if it is large, but it may be the task's result
		result.Value = f.returned
	}
	if f.returned = nil; step.NeedsValue && len(result.Value) == 0 {
		problem = cmp.Or(problem, e.Large.Problem, "no value was recorded")
	} else if read == nil {
		return proceed
	} else if err := read(result); err != nil {
		problem, detail = "it does not decode into the step's result type", err.Error()
	} else {
		// If the step's result was marked as unusable, a corrected workflow function has now decoded it. Clear the mark,
		// so that an operator can no longer replace the result with a resolve.
		if e.Problem != "" && f.atEnd() {
			f.lease.Stage(func(c *claim.Claim) { c.MarkValue("", journal.Example{}) })
		}
		return proceed
	}
	if current := f.lease.Claim(); !f.atEnd() || !fresh && e.Problem == "" && !current.Resolved(e.Name) {
		return f.changed("the recorded result of step %q cannot be used, because %s", e.Name, problem)
	}
	fix := "resolve the step with a value that fits"
	if e.Children.Count > 0 {
		fix += ", or read no results with RunChildren[struct{}] and replay the task"
	}
	if step.ReadOnly {
		fix = "correct the step, then replay the task"
		f.retract()
	} else {
		f.lease.Stage(func(c *claim.Claim) { c.MarkValue(problem, step.Expects) })
	}
	return f.StopWith(message.WorkflowStopped, handler.Report{Description: fmt.Sprintf("step %q succeeded, but its result cannot be used, because %s: %s", e.Name, problem, fix), Detail: detail})
}
