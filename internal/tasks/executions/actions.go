package executions

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/apiclient"
	"oneeffect/internal/tasks/deadletter"
)

// parallelErases limits the concurrent requests of an erase. Those that reach one replica share its peeks.
const parallelErases = 32

// Signal implements tasks.Source.
func (s *Source) Signal(ctx context.Context, ref tasks.Ref, r tasks.SignalRequest) (wire.SignalReceipt, error) {
	header := http.Header{"Idempotency-Key": {cmp.Or(r.Key, rand.Text())}}
	if r.Strict && !r.Force {
		header.Set(wire.CheckValueHeader, wire.CheckStrict)
	} else if !r.Force {
		header.Set(wire.CheckValueHeader, wire.CheckFields)
	}
	if len(r.Value) == 0 {
		r.Value = jsontext.Value("null")
	}
	return at(ctx, s, ref, func(id string) (wire.SignalReceipt, error) {
		path := apiclient.ExecutionPath(id) + "/signals/" + url.PathEscape(r.Name)
		receipt, _, err := send[wire.SignalReceipt](ctx, s.Conn, apiclient.Request{Path: path, Body: r.Value, Header: header, Retry: true})
		return receipt, err
	})
}

// Cancel implements tasks.Source. A call in progress may still be applied.
func (s *Source) Cancel(ctx context.Context, ref tasks.Ref, r tasks.CancelRequest) (tasks.Cancellation, error) {
	t, err := at(ctx, s, ref, func(id string) (current tasks.Task, err error) {
		if current.ETag = r.IfVersion; current.ETag == "" {
			if current, err = s.read(ctx, id); err != nil {
				return current, err
			}
		}
		return sendTo(ctx, s.Conn, id, apiclient.Request{Path: "/cancel", Body: wire.Action{Reason: r.Reason}, Header: ifMatch(current.ETag), Retry: true})
	})
	return tasks.Cancellation{Task: t}, err
}

// Erase implements tasks.Source. Each execution has its own request, whose failure leaves only that one.
func (s *Source) Erase(ctx context.Context, r tasks.EraseRequest, refs ...tasks.Ref) (done tasks.Erasure, _ error) {
	erased, failures := make([]tasks.Task, len(refs)), make([]error, len(refs))
	for i, ref := range refs {
		failures[i] = s.checkErase(ctx, r, ref)
	}
	request := apiclient.Request{Method: http.MethodDelete, Path: "/data", Body: wire.Action{Reason: r.Reason}, Retry: true}
	_ = concurrency.ForEach(len(refs), parallelErases, func(i int) error { // each failure is stored
		if failures[i] == nil {
			erased[i], failures[i] = at(ctx, s, refs[i], func(id string) (tasks.Task, error) { return sendTo(ctx, s.patient(), id, request) })
		}
		return nil
	})
	for i, ref := range refs {
		if failures[i] != nil {
			done.Left = append(done.Left, tasks.Left{Ref: ref, Cause: failures[i]})
		} else if done.Erased = append(done.Erased, tasks.Erased{Ref: ref, Task: erased[i]}); len(refs) == 1 {
			s.mentionKey(ctx, ref, erased[i])
		}
	}
	return done, nil
}

// checkErase rejects a failed execution that is half done, and has a cancelled one confirmed.
func (s *Source) checkErase(ctx context.Context, r tasks.EraseRequest, ref tasks.Ref) error {
	t, err := s.Find(ctx, ref, tasks.Alone)
	switch {
	case err != nil && r.Confirm != nil && !concernsOne(err):
		return fmt.Errorf("%w of %s: %w", ErrEffectUnread, ref.Name(), err)
	case err != nil, t.Status == tasks.Running: // the erase reports the cause
		return nil
	// The API decides on one that is barred, because its parent may be cancelled.
	case t.Status == tasks.Failed && t.Erasure == nil && t.MayBeHalfDone() && (t.Replay == nil || !t.Replay.Barred):
		return tasks.CannotErase(t.ExecutionID, tasks.ErrHalfDone)
	}
	return r.CheckConfirmed(s.warn, t)
}

// ErrEffectUnread is wrapped by the error of an action that may need a confirmation, and cannot find out.
var ErrEffectUnread = errors.New("read the effect")

// concernsOne reports whether err rejects one execution, so that an action can continue with the next.
func concernsOne(err error) bool {
	kind := tasks.KindOf(err)
	return tasks.IsFinal(err) && kind != tasks.Invalid && kind != tasks.NotPermitted
}

// each takes an action on the executions that a.Tasks names. act fills in the result.
func each(a tasks.Action, act func(tasks.Ref, *tasks.Result) error) (deadletter.Progress, error) {
	p := deadletter.Progress{Total: len(a.Tasks)}
	for _, ref := range a.Tasks {
		r := tasks.Result{Outcome: deadletter.Done}
		if r.Err = act(ref, &r); r.Err != nil {
			r.Outcome = deadletter.Skipped
		}
		if t := cmp.Or(r.Before, r.After); t != nil {
			r.ID, r.ExecutionID, r.Key, r.Type, r.Run, r.Effect = t.ExecutionID, t.ExecutionID, t.Key, t.Type, t.Run, t.Effect
		}
		if r.Err != nil && !concernsOne(r.Err) {
			return p, r.Err
		}
		if p.Add(r.Outcome); a.Report != nil {
			a.Report(r, p)
		}
	}
	return p, nil
}

// change makes the request of an action on one execution, and stores the response as r.After.
func (s *Source) change(ctx context.Context, ref tasks.Ref, request apiclient.Request, r *tasks.Result) error {
	after, err := at(ctx, s, ref, func(id string) (tasks.Task, error) { return sendTo(ctx, s.Conn, id, request) })
	if err == nil {
		r.After = &after
	}
	return err
}

// Resolve implements tasks.Source. It has no dry run, and applies to named tasks or dead letters.
func (s *Source) Resolve(ctx context.Context, a tasks.Action, request tasks.ResolveRequest) (none deadletter.Progress, _ error) {
	if a.DryRun || len(a.Tasks)+len(a.IDs) == 0 {
		return none, tasks.Invalid.New("a resolve on an orchestrator has no dry run, and must name its execution")
	}
	for _, id := range a.IDs {
		d, err := s.LetterOfTask(ctx, id)
		if err != nil {
			return none, err
		} else if d.Run != d.CurrentRun {
			return none, tasks.Error{Kind: tasks.Changed, Err: fmt.Errorf("dead letter %s is that of run %d, but its execution is in run %d", d.ID, d.Run, d.CurrentRun), IDs: []string{d.ExecutionID}}
		}
		a.Tasks = append(a.Tasks, tasks.Ref{ID: d.ExecutionID})
	}
	body := wire.Resolve{Reason: a.Reason, ResultRef: request.Ref, Value: []byte(request.Value), Step: request.Step, All: request.All, Force: request.Force}
	return each(a, func(ref tasks.Ref, r *tasks.Result) error {
		if before, err := s.Find(ctx, ref, tasks.Alone); err == nil { // the caller may lack the role read
			r.Before, ref = &before, tasks.Ref{ID: before.ExecutionID}
		}
		return s.change(ctx, ref, apiclient.Request{Path: "/resolve", Body: body, Header: ifMatch(a.IfVersion)}, r)
	})
}

// Discard implements tasks.Source.
func (s *Source) Discard(ctx context.Context, a tasks.Action) (deadletter.Progress, error) {
	if len(a.Tasks) == 0 {
		return s.bulk(ctx, "discard", a, wire.BulkRequest{})
	}
	return each(a, func(ref tasks.Ref, r *tasks.Result) error {
		if a.DryRun || a.Confirmed != nil {
			before, err := s.Find(ctx, ref, tasks.Alone)
			if concernsOne(err) {
				return err
			} else if err != nil {
				return fmt.Errorf("%w of %s: %w", ErrEffectUnread, ref.Name(), err)
			}
			r.Before = &before
			if r.Excluded = a.Unconfirmed(before.ExecutionID, before.Effect); r.Excluded {
				return tasks.Refused.Of(tasks.ErrUnconfirmed)
			} else if a.DryRun {
				return nil
			}
		}
		return s.change(ctx, ref, apiclient.Request{Path: "/discard", Body: wire.Action{Reason: a.Reason}, Header: ifMatch(a.IfVersion)}, r)
	})
}
