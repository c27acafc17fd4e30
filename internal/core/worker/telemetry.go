package worker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/observe"
)

// The attributes of spans and metrics. docs/reference/tracing.md lists them.
const (
	attrTask       = attribute.Key("oneeffect.task")
	attrRun        = attribute.Key("oneeffect.run")
	attrFence      = attribute.Key("oneeffect.fence")
	attrOwner      = attribute.Key("oneeffect.owner")
	attrVerdict    = attribute.Key("oneeffect.verdict")
	attrClaim      = attribute.Key("oneeffect.claim")
	attrSettlement = attribute.Key("oneeffect.settlement")
	attrReason     = attribute.Key("oneeffect.reason")
	attrWait       = attribute.Key("oneeffect.wait_seconds")
	attrType       = attribute.Key("oneeffect.task_type")
	attrOutcome    = attribute.Key("oneeffect.outcome")
	attrStatus     = attribute.Key("oneeffect.status")
	attrEffect     = attribute.Key("oneeffect.task_effect")
)

// Counters are the worker's metrics. The zero value counts nothing.
type Counters struct {
	deliveries metric.Int64Counter
	claims     metric.Int64Counter
	renewals   metric.Int64Counter
	unknown    metric.Int64Counter
	panics     metric.Int64Counter
	tries      metric.Int64Counter
	ended      metric.Int64Counter
	duration   metric.Float64Histogram
}

// durationBounds are the buckets of oneeffect.worker.attempt.duration, in seconds.
var durationBounds = []float64{0.01, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300}

// NewCounters creates the metrics of a worker that has handlers for the given task types, and starts them at 0.
func NewCounters(meter metric.Meter, taskTypes ...string) (Counters, error) {
	b := observe.Builder{Meter: meter}
	c := Counters{
		deliveries: b.Counter("oneeffect.worker.deliveries", "{delivery}", "Message deliveries, by claim result (verdict) and settlement."),
		claims:     b.Counter("oneeffect.worker.claims", "{claim}", "Claim requests and fenced writes, by outcome."),
		renewals:   b.Counter("oneeffect.worker.lease_renewals", "{renewal}", "Lease renewals, by outcome: renewed or failed."),
		unknown:    b.Counter("oneeffect.worker.unknown_outcomes", "{call}", "Downstream calls with an unknown outcome."),
		panics:     b.Counter("oneeffect.worker.panics", "{panic}", "Handlers that panicked."),
		tries:      b.Counter("oneeffect.worker.try_failures", "{step}", "Steps of TryStep that failed, by outcome: none or unknown."),
		ended:      b.Counter("oneeffect.worker.tasks", "{task}", "Tasks that a worker has ended, by type, status and effect."),
	}
	var err error
	c.duration, err = meter.Float64Histogram("oneeffect.worker.attempt.duration", metric.WithUnit("s"), metric.WithExplicitBucketBoundaries(durationBounds...),
		metric.WithDescription("Time for which a delivery that acquired the claim worked on its task, by type."))
	if err = cmp.Or(b.Err, err); err != nil {
		return c, err
	}
	observe.Zero(c.ended, attrType, taskTypes, attrStatus.String(claim.StatusCompleted.Name()), attrEffect.String(journal.EffectApplied))
	for _, effect := range []string{journal.EffectNone, journal.EffectPartial, journal.EffectCompensated, journal.EffectUnknown} {
		observe.Zero(c.ended, attrType, taskTypes, attrStatus.String(claim.StatusFailed.Name()), attrEffect.String(effect))
	}
	verdicts := []string{"error"}
	for kind := claim.Acquired; kind <= claim.Replaced; kind++ {
		verdicts = append(verdicts, kind.String())
	}
	for _, action := range []delivery.Action{delivery.Complete, delivery.Abandon, delivery.DeadLetter, delivery.ScheduleRetry, delivery.Leave} {
		observe.Zero(c.deliveries, attrVerdict, append(verdicts, "not taken"), attrSettlement.String(action.String()))
	}
	observe.Zero(c.claims, attrOutcome, append(verdicts, "takeover", "fenced"))
	observe.Zero(c.renewals, attrOutcome, []string{"renewed", "failed"})
	observe.Zero(c.unknown, attrType, taskTypes)
	observe.Zero(c.panics, attrType, taskTypes)
	for _, effect := range []string{journal.EffectNone, journal.EffectUnknown} {
		observe.Zero(c.tries, attrType, taskTypes, attrOutcome.String(effect))
	}
	return c, nil
}

// NewContradictions creates the metric of a worker that has an ordered handler, and returns the function that counts.
func NewContradictions(meter metric.Meter) (func(context.Context, exclusive.Contradiction), error) {
	b := observe.Builder{Meter: meter}
	counter := b.Counter("oneeffect.worker.order_contradictions", "{message}", "Signs that a peek was not as current as a receive, by outcome: unseen or overtaken.")
	if b.Err != nil {
		return nil, b.Err
	}
	observe.Zero(counter, attrOutcome, []string{string(exclusive.Unseen), string(exclusive.Overtaken)})
	return func(ctx context.Context, c exclusive.Contradiction) {
		observe.Count(ctx, counter, attrOutcome.String(string(c)))
	}, nil
}

// Renewed counts a lease renewal. claim.Manager calls it.
func (c Counters) Renewed(ctx context.Context, _, _ string, err error) {
	outcome := "renewed"
	if err != nil {
		outcome = "failed"
	}
	observe.Count(ctx, c.renewals, attrOutcome.String(outcome))
}

// Fenced counts a write that was rejected because another worker had taken over the claim. claim.Manager calls it.
func (c Counters) Fenced(ctx context.Context) {
	observe.Count(ctx, c.claims, attrOutcome.String("fenced"))
}

// traceTask adds the task's id, run and type to the delivery's span.
func (a *attempt) traceTask(ctx context.Context) {
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.SetAttributes(attrTask.String(a.task.ExecutionID), attrRun.Int(a.task.Run), attrType.String(a.task.Type))
	}
}

// reportClaim counts and traces the result of trying to acquire the claim. The span links to the earlier attempt
// that this delivery duplicates or takes over.
func (a *attempt) reportClaim(ctx context.Context, state claim.State, err error) {
	outcome, earlier := state.Kind.String(), state.Claim.Attempts
	if state.Kind == claim.Acquired && len(earlier) > 0 {
		earlier = earlier[:len(earlier)-1]
	}
	var previous claim.Attempt
	if len(earlier) > 0 {
		previous = earlier[len(earlier)-1]
	}
	if err != nil {
		outcome = "error"
	} else if state.Kind == claim.Acquired && previous.End == claim.EndExpired {
		outcome, a.tookOver = "takeover", true
	}
	observe.Count(ctx, a.Counters.claims, attrOutcome.String(outcome))
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(attrClaim.String(outcome), attrFence.Int64(state.Claim.Fence), attrOwner.String(state.Claim.Owner))
	observe.Link(ctx, previous.Trace)
}

// measureDelivery counts and traces how a delivery ended.
func (a *attempt) measureDelivery(ctx context.Context, state claim.State, s delivery.Settlement, err error) {
	verdict := state.Kind.String()
	if err != nil {
		verdict = "error"
	}
	observe.Count(ctx, a.Counters.deliveries, attrVerdict.String(verdict), attrSettlement.String(s.Action.String()))
	a.measureTask(ctx, state, s)
	span := trace.SpanFromContext(ctx)
	if !span.IsRecording() {
		return
	}
	span.SetAttributes(attrVerdict.String(verdict), attrFence.Int64(state.Claim.Fence), attrSettlement.String(s.Action.String()))
	if s.Action == delivery.ScheduleRetry {
		span.SetAttributes(attrWait.Float64(s.Delay.Seconds()))
	}
	observe.RecordError(span, err)
	if err == nil && state.Kind == claim.Failed {
		span.SetAttributes(attrReason.String(state.Claim.Failure.Reason))
	}
}

// measureTask measures the delivery's work by task type. A task can also fail while its claim is being acquired, which
// only its dead letter shows.
func (a *attempt) measureTask(ctx context.Context, state claim.State, s delivery.Settlement) {
	c, worked := &state.Claim, a.lease != nil && a.fenced == 0
	if d := a.Counters.duration; worked && d != nil && d.Enabled(ctx) {
		d.Record(ctx, time.Since(a.delivery.Received).Seconds(), metric.WithAttributes(attrType.String(a.task.Type)))
	}
	if worked && c.Status != claim.StatusInProgress && c.Status != "" || a.lease == nil && state.Kind == claim.Failed && s.Action == delivery.DeadLetter {
		observe.Count(ctx, a.Counters.ended, attrType.String(a.task.Type), attrStatus.String(c.Status.Name()), attrEffect.String(c.Effect()))
	}
}

// logDelivery logs one line per delivery. It is a warning, with the cause, if the
// downstream, Cosmos DB or the topic failed, or if the handler has changed.
func (a *attempt) logDelivery(ctx context.Context, state claim.State, s delivery.Settlement, err error) {
	level, d := slog.LevelInfo, &a.decision
	failed := (d.Outcome == handler.NotApplied || d.Outcome == handler.Unknown) && d.Description != ""
	parked := state.Reason == claim.WaitHandlerChanged
	expected := a.deferred || a.polled && d.Action == journal.Wait
	if failed && !expected || parked || err != nil {
		level = slog.LevelWarn
	} else if a.lease == nil && a.polls(&state.Claim) {
		level = slog.LevelDebug
	}
	if !a.Log.Enabled(ctx, level) {
		return
	}
	fence := state.Claim.Fence
	if a.lease != nil {
		fence = a.lease.Claim().Fence
	}
	attrs := append(make([]slog.Attr, 0, 18), // a constant capacity for all attributes keeps the slice on the stack
		slog.String("task", a.task.ExecutionID), slog.String("type", a.task.Type), slog.Int("run", a.task.Run), slog.Int("delivery", a.delivery.Count),
		slog.Int64("fence", fence), slog.String("verdict", state.Kind.String()), slog.String("settlement", s.Action.String()),
	)
	switch s.Action {
	case delivery.ScheduleRetry:
		attrs = append(attrs, slog.String("owner", state.Claim.Owner), slog.Duration("delay", s.Delay))
	case delivery.DeadLetter:
		attrs = append(attrs, slog.String("reason", s.Reason))
	}
	attrs = append(attrs, slog.Duration("took", time.Since(a.delivery.Received)))
	attrs = a.appendEffects(attrs, state, s)
	if a.called.Step != "" && (a.flow != nil || len(a.handler.Steps) > 1) {
		attrs = append(attrs, slog.String("step", a.called.Step))
	}
	if a.tookOver {
		attrs = append(attrs, slog.String("claim", "takeover"))
	}
	if s.Action == delivery.ScheduleRetry && err == nil && state.Kind == claim.Busy {
		attrs = append(attrs, slog.String("waitingFor", waitingFor(&state.Claim)))
	}
	if parked {
		attrs = append(attrs, slog.String("reason", state.Reason), slog.String("description", state.Claim.Waiting.Description))
	}
	if failed {
		attrs = append(attrs, slog.String("call", d.Description))
	}
	if err != nil {
		attrs = append(attrs, slog.Any("err", err))
	}
	a.Log.LogAttrs(ctx, level, "handled", attrs...)
}

// isPoll reports whether a Go handler has asked to repeat its call later, although nothing shows that the downstream
// has failed. That is how a Go handler polls. Unless the step is read-only, only a 2xx distinguishes that from a failure.
func isPoll(step handler.Step, o journal.Observation) bool {
	waits := o.Err != nil && o.Retry == handler.Free && o.Class == "" && o.Cause != handler.NotSent
	return waits && (step.ReadOnly && o.Status < 500 || o.Kind == handler.NotApplied && o.Status/100 == 2)
}

// noteEffect sets a.called to the request that the delivery's log line will describe: the newest call, or the poll or
// lookup that revealed the call's outcome. A read-only step's request is used only if a.called is still empty.
func (a *attempt) noteEffect(step handler.Step, r claim.CallRecord, o handler.Outcome) {
	decides := r.Kind == claim.KindCall || o.Kind == handler.Applied || r.Kind == claim.KindPoll && o.Kind == handler.NotApplied
	if decides && (!step.ReadOnly || a.called.Effect == "") {
		a.called = r
	}
}

// appendEffects adds the effect of the delivery's newest call, and that of the whole task as taskctl shows it. The
// latter is for a delivery that has made a call, or dead-letters a failed task.
func (a *attempt) appendEffects(attrs []slog.Attr, state claim.State, s delivery.Settlement) []slog.Attr {
	call, task := a.effect(), ""
	if c := &state.Claim; c.Status != "" && (call != "" || state.Kind == claim.Failed && s.Action == delivery.DeadLetter) {
		task = c.Effect()
		attrs = append(attrs, slog.String("taskEffect", task))
	}
	// A reader would take a dead letter that is "not applied" as safe to send again.
	misleads := call == handler.NotApplied.String() && task == journal.EffectUnknown && s.Action == delivery.DeadLetter
	if call != "" && !misleads {
		attrs = append(attrs, slog.String("effect", call))
	}
	return attrs
}

// effect returns, for the log, the outcome of this delivery's newest call, or "" if it made no call. That distinguishes
// a delivery that did the work from a duplicate, since both are logged as "done".
// a.decision holds the attempt's last outcome. If that may belong to a sleep, a skipped step or the end of a workflow
// function, effect uses the recorded call (a.called) instead.
func (a *attempt) effect() string {
	switch d := &a.decision; {
	case d.Outcome == 0,
		d.Outcome == handler.NotApplied && a.called.Effect == handler.Applied.String(),
		a.flow != nil && (d.Outcome != handler.Unknown || a.called.Effect != ""):
		return a.called.Effect
	default:
		return d.Outcome.String()
	}
}

// waitingFor describes what a busy claim is waiting for, for the log.
func waitingFor(c *claim.Claim) string {
	w := c.WaitingFor()
	if w == nil {
		return "the attempt that holds the claim to finish"
	}
	switch timer := c.Workflow != nil && c.Workflow.Wait != nil; {
	case w.Reason == claim.WaitSignal && timer:
		return fmt.Sprintf("signal %s, until its timeout at %s", c.Workflow.Wait.Quoted(), c.Workflow.Wait.Until.UTC().Format(time.RFC3339))
	case w.Reason == claim.WaitSleeping && timer:
		return fmt.Sprintf("the end of sleep %q at %s", c.Workflow.Wait.Name, c.Workflow.Wait.Until.UTC().Format(time.RFC3339))
	case c.Excluded():
		return waitingForHolder(c.Exclusion.Wait.Holder)
	}
	return cmp.Or(plainWaits[w.Reason], "the next attempt")
}

// plainWaits has the results of waitingFor that depend only on the reason.
var plainWaits = map[string]string{
	claim.WaitChildren:       "its children to finish",
	claim.WaitPolling:        "the downstream to finish the operation that it has accepted",
	claim.WaitLookup:         "the next lookup of a call whose outcome is unknown",
	claim.WaitNoHandler:      "a worker that has the handler",
	claim.WaitHandlerChanged: "a worker that has the previous handler",
}

// logUnconsumed warns if the completed task has received signals that its workflow never read.
func (a *attempt) logUnconsumed(ctx context.Context, c *claim.Claim) {
	if signals := c.Unconsumed(); len(signals) > 0 {
		a.logStep(ctx, slog.LevelWarn, "signal not consumed", signals[0].Name, slog.Int("signals", len(signals)))
	}
}

// reportNotRun counts, traces and logs a message that this worker cannot run, whether temporarily or
// permanently. taskType is empty if the message has not been decoded.
func (w *Worker) reportNotRun(ctx context.Context, level slog.Level, taskType string, d delivery.Delivery, s delivery.Settlement, description string) {
	attrs := []slog.Attr{
		slog.String("task", d.CorrelationID), slog.String("message", d.MessageID), slog.String("settlement", s.Action.String()),
		slog.String("reason", s.Reason), slog.String("description", description),
	}
	if taskType != "" {
		attrs = append(attrs, slog.String("type", taskType))
	}
	w.Log.LogAttrs(ctx, level, "message not processed", attrs...)
	observe.Count(ctx, w.Counters.deliveries, attrVerdict.String("not taken"), attrSettlement.String(s.Action.String()))
	if span := trace.SpanFromContext(ctx); span.IsRecording() {
		span.SetAttributes(attrVerdict.String("not taken"), attrSettlement.String(s.Action.String()), attrReason.String(s.Reason))
	}
}

// logTask logs a line about the task.
func (a *attempt) logTask(ctx context.Context, level slog.Level, text string, attrs ...slog.Attr) {
	names := []slog.Attr{slog.String("task", a.task.ExecutionID), slog.String("type", a.task.Type)}
	a.Log.LogAttrs(ctx, level, text, append(names, attrs...)...) //nolint:sloglint // every caller passes a constant
}

func (a *attempt) logStep(ctx context.Context, level slog.Level, text, step string, attrs ...slog.Attr) {
	a.logTask(ctx, level, text, append([]slog.Attr{slog.String("step", step)}, attrs...)...)
}
