package queues

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"strconv"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// Errors for invalid replay requests, which change nothing.
var (
	ErrBulkAssertion = errors.New("an assertion about a selection covers only inherited dead letters, and this selection has none")
	ErrBulkRepair    = errors.New("a new body applies to one dead letter, which is selected by its ID")
)

// checkReplay validates a replay's arguments without reading any dead letter.
func (o *Source) checkReplay(a tasks.Action, options deadletter.ReplayOptions) error {
	switch err := o.checkTarget(); {
	case err != nil:
		return err
	case len(a.IDs) != 1 && options.Body != nil:
		return tasks.Invalid.Of(ErrBulkRepair)
	case options.IfNotFound && (options.Asserted || options.NewKey || options.Body != nil):
		return tasks.Invalid.Of(deadletter.ErrIfNotFoundAlone)
	case options.CheckSameDownstream() != nil:
		return tasks.Invalid.Of(deadletter.ErrSameDownstreamAlone)
	}
	return nil
}

// Replay implements tasks.Source. It resends dead letters to the worker, and removes them from the dead-letter queue. By default, it replays only
// those whose replay cannot repeat an effect (the verdict "safe"). a.IDs or a verdict in a.Filter overrides that.
// With an assertion and no IDs, it replays only the inherited ones. With IfNotFound, it replays only those whose
// outcome a lookup can settle.
func (o *Source) Replay(ctx context.Context, a tasks.Action, options deadletter.ReplayOptions) (deadletter.Progress, error) {
	err := o.selectNamed(ctx, &a.Selection, pick{one: options.Body != nil, onePayload: options.NewKey && options.Body == nil})
	if err := cmp.Or(err, o.checkReplay(a, options)); err != nil {
		return deadletter.Progress{}, err
	}
	payloads, err := o.payloadsByClaim(ctx, a, options)
	if err != nil {
		return deadletter.Progress{}, err
	}
	options.By, options.Reason = o.Actor, cmp.Or(options.Reason, a.Reason)
	o.warnOfTarget()
	r := replayRun{Action: a, o: o, options: options, started: startedRuns{seed: maphash.MakeSeed(), runs: map[uint64]int{}}}
	b := bulkRun{Action: a, o: o, name: "replay"}
	onlyInherited, anyInherited := scopeOf(a).OnlyInherited(options), false
	b.bulk.Plan = func(letter *item) (func() error, error) {
		anyInherited = anyInherited || letter.Inherited
		if err := payloads[letter.ClaimID].check(); err != nil && !onlyInherited {
			return nil, err
		}
		return r.plan(ctx, letter.Message)
	}
	p, err := b.run(ctx)
	if err == nil && onlyInherited && !anyInherited {
		err = tasks.Refused.Of(ErrBulkAssertion)
	}
	return p, err
}

// replayRun carries out one call of Replay. Package deadletter decides which dead letters it replays.
type replayRun struct {
	tasks.Action
	o       *Source
	options deadletter.ReplayOptions
	started startedRuns
}

// plan returns the function that replays a dead letter, or why it must stay.
func (r replayRun) plan(ctx context.Context, letter deadletter.Message) (func() error, error) {
	o, run, named := r.o, r.started.of(letter), len(r.IDs) > 0
	m, err := letter.ReplayIn(scopeOf(r.Action), r.options, run)
	if err != nil {
		return nil, err
	}
	switch {
	case named && letter.RunQueued() && letter.Repairs(r.options):
		o.warn("the task of %s already has a queued %s, which this repair replaces", letter.ID, letter.Claim.QueuedRun().Reason)
	case named && letter.Superseded() && r.options.Body == nil:
		o.warn("%s has the payload from before an operator's repair, so this replay withdraws that repair", letter.ID)
	}
	if err := r.checkReceivers(ctx, letter, m); err != nil {
		return nil, err
	}
	if letter.OfDiscardedTask() {
		o.warn("dead letter %s: %s", letter.ID, deadletter.WhyDiscarded)
	}
	if warning := letter.SignalWarning(r.options); warning != "" {
		o.warn("task %q (dead letter %s): %s", letter.Key(), letter.ID, warning)
	}
	return func() error { return r.apply(ctx, letter, m, run == 0 || named) }, nil
}

// checkReceivers returns an error if the workers or the queue would not accept m, the replay of letter.
func (r replayRun) checkReceivers(ctx context.Context, letter deadletter.Message, m delivery.Dead) error {
	o := r.o
	if letter.Inherited && o.RolledBack() {
		return errRolledBack
	}
	err := cmp.Or(o.checkRetyped(ctx, letter, m), o.predictRepair(ctx, letter, m))
	if err == nil && r.DryRun {
		err = o.predictSend(ctx, m)
	}
	return err
}

// apply prepares the claim, and sends m. starts is false if m only joins a run that another dead letter has requested.
func (r replayRun) apply(ctx context.Context, letter deadletter.Message, m delivery.Dead, starts bool) (err error) {
	o := r.o
	if starts {
		err = letter.For(r.options).FailAbandoned(ctx, o.Claims, o.Timeout, o.Actor)
	}
	if err == nil {
		err = o.recordRepair(ctx, letter, m)
	}
	if err == nil {
		err = o.sendRun(ctx, letter, m)
	}
	if err == nil {
		r.started.add(letter, m)
	}
	return err
}

// startedRuns remembers which run a bulk replay has requested for each claim. If the replay later reaches a second dead
// letter of that claim, it requests the same run again. Otherwise, if the task had already failed again, the second
// dead letter would start yet another run.
type startedRuns struct {
	seed maphash.Seed
	runs map[uint64]int // run numbers, keyed by a hash of the claim id, which needs far less memory than the id
}

func (s startedRuns) of(m deadletter.Message) int {
	if m.Claim == nil || m.Verdict == deadletter.PayloadConflict {
		return 0
	}
	return s.runs[maphash.String(s.seed, m.ClaimID)]
}

func (s startedRuns) add(m deadletter.Message, sent delivery.Dead) {
	if run, _ := strconv.Atoi(decoder.PropertyText(sent.Properties, delivery.PropertyRun)); m.Claim != nil && run > m.Claim.Run {
		s.runs[maphash.String(s.seed, m.ClaimID)] = run
	}
}
