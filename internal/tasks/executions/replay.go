package executions

import (
	"cmp"
	"context"

	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
	"oneeffect/internal/tasks/deadletter"
)

// Replay implements tasks.Source. The orchestrator decides whether each replay is allowed, also in a dry run.
func (s *Source) Replay(ctx context.Context, a tasks.Action, o deadletter.ReplayOptions) (deadletter.Progress, error) {
	switch err := o.CheckSameDownstream(); {
	case err != nil:
		return deadletter.Progress{}, tasks.Invalid.Of(err)
	case len(a.Tasks) > 0:
		return each(a, func(ref tasks.Ref, r *tasks.Result) error { return s.replay(ctx, ref, a, o, r) })
	case o.Asserted || o.NewKey || o.Body != nil:
		return deadletter.Progress{}, tasks.Invalid.New("an assertion, a new key and another payload apply only to executions that are named")
	}
	return s.bulk(ctx, "replay", a, wire.BulkRequest{IfNotFound: o.IfNotFound, SameDownstream: o.SameDownstream})
}

// replay replays one execution, on the condition that it still has the version that the operator or this function has
// read. So it cannot restart a newer run that another operator has started meanwhile, and that has failed too.
func (s *Source) replay(ctx context.Context, ref tasks.Ref, a tasks.Action, o deadletter.ReplayOptions, r *tasks.Result) error {
	if a.IfVersion == "" {
		before, err := s.Find(ctx, ref, tasks.Alone)
		if err != nil {
			return err
		}
		r.Before, ref, a.IfVersion = &before, tasks.Ref{ID: before.ExecutionID}, before.ETag
		repairs := before.RepairedBy(o.Body)
		if r.Excluded, err = checkRun(before, a.Run, o.NewKey, repairs); err != nil {
			return err
		}
		eligibility := cmp.Or(before.Replay, &wire.Eligibility{})
		if eligibility.Warning != "" && !repairs {
			s.warn("execution " + cmp.Or(before.Key, before.ExecutionID) + ": " + eligibility.Warning)
		}
		if a.DryRun && !o.Asserted && !o.IfNotFound && !o.NewKey && !repairs && eligibility.Verdict == deadletter.Safe {
			return nil // the verdict predicts the result (deadletter/O4)
		}
	}
	request := apiclient.Request{Path: "/replay", Header: ifMatch(a.IfVersion), Retry: a.DryRun, Body: wire.Replay{
		Reason: a.Reason, AssertNothingApplied: o.Asserted, IfNotFound: o.IfNotFound, SameDownstream: o.SameDownstream, NewKey: o.NewKey, Payload: o.Body, ForgetSignals: o.ForgetSignals,
	}}
	if a.DryRun {
		request.Path += "/dry-run"
	}
	err := s.change(ctx, ref, request, r)
	if err == nil && r.After.Status == tasks.Cancelled {
		return tasks.Refused.New("its parent was cancelled during the replay, so it does not run")
	}
	return err
}

// checkRun returns an error unless the execution is still at the failed run that the operator means, which is its last
// if run is 0. harmless is set if the operator has nothing left to do.
func checkRun(t tasks.Task, run int, newKey, repairs bool) (harmless bool, _ error) {
	switch {
	case repairs && (t.Status != tasks.Failed || run > 0 && t.Run > run):
		return false, tasks.Refused.Errorf("the execution is %s in run %d, with another payload", t.Status, t.Run)
	case newKey && t.Status == tasks.Running && !t.NewKey:
		return false, tasks.Refused.New("the execution is RUNNING without a new key: repeat the command if this run fails")
	case run > 0 && t.Run > run, run == 0 && t.Status == tasks.Running && t.Run > 1:
		return true, tasks.Refused.Errorf("%w: the execution is now %s", tasks.ErrReplayedBefore, t.Status)
	case run > t.Run:
		return false, tasks.Refused.Errorf("its last run is %d, not %d", t.Run, run)
	case run > 0 && t.Status != tasks.Failed:
		return true, tasks.Refused.Errorf("the execution is now %s", t.Status)
	}
	return false, nil
}
