package contract

import (
	"cmp"
	"encoding/json/v2"
	"errors"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/deadletter"
)

func TestFind_AcceptsAKeyOrAnID(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(completes, waits)
		task := w.expect(completes, tasks.Completed, journal.EffectApplied, 1)
		id := cmp.Or(task.ExecutionID, task.ID)
		for _, name := range []tasks.Ref{{ID: id}, ref(id)} {
			found, err := w.Find(w.Context(), name, tasks.Alone)
			timeline, timelineErr := w.Timeline(w.Context(), name)
			if w.Must(errors.Join(err, timelineErr)); found.Key != completes || found.Type != "order" || timeline.ExecutionID != id || len(timeline.Entries) == 0 {
				w.t.Errorf("%+v finds %q of type %q, and the timeline %+v", name, found.Key, found.Type, timeline)
			}
		}
		if got := advice.Of(w.expect(waits, tasks.Running, journal.EffectPartial, 0)).AwaitedSignals(); !slices.Equal(got, []string{"go"}) {
			w.t.Errorf("the order waits for %q", got)
		}
	})
}

func TestEveryVerb_RejectsAnUnknownTask(t *testing.T) {
	onBoth(t, func(w *world) {
		ctx, unknown := w.Context(), ref("unknown")
		_, find := w.Find(ctx, unknown, tasks.Alone)
		_, timeline := w.Timeline(ctx, unknown)
		_, signal := w.Signal(ctx, unknown, tasks.SignalRequest{Name: "go"})
		_, cancel := w.Cancel(ctx, unknown, tasks.CancelRequest{})
		for _, err := range []error{find, timeline, signal, cancel, w.erase(unknown.Key, tasks.EraseRequest{}), w.replay(on(unknown.Key), deadletter.ReplayOptions{}), w.discard(on(unknown.Key))} {
			w.expectKind(err, tasks.NotFound)
		}
	})
}

func TestList_HasEachMatchOnce(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(completes, waits, rejected, doubtful)
		failed, err := tasks.ParseStatuses([]string{"FAILED"})
		w.Must(err)
		var keys []string
		for f, more := (tasks.Filter{Statuses: failed, Types: []string{"order"}, Limit: 1}), true; more; {
			page, err := w.List(w.Context(), f)
			w.Must(err)
			for _, row := range page.Tasks {
				keys = append(keys, row.Key)
			}
			f.After, more = page.Next, page.More
		}
		if slices.Sort(keys); !slices.Equal(keys, []string{doubtful, rejected}) {
			w.t.Errorf("the failed tasks are %q", keys)
		}
	})
}

func TestSignal_IsCheckedAndDeliveredOnce(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(waits, completes)
		signal := func(key, value string) (wire.SignalReceipt, error) {
			return w.Signal(w.Context(), ref(key), tasks.SignalRequest{Name: "go", Value: []byte(value), Key: "first", Strict: true})
		}
		for _, value := range []string{`{"Aproved":true}`, `{"Approved":"yes"}`} {
			_, err := signal(waits, value)
			w.expectKind(err, tasks.UnexpectedValue)
		}
		for _, repeated := range []bool{false, true} {
			if receipt, err := signal(waits, `{"Approved":true}`); err != nil || receipt.Repeated != repeated {
				w.t.Errorf("got %+v and %v", receipt, err)
			}
			w.expect(waits, tasks.Completed, journal.EffectApplied, 1)
		}
		_, err := signal(waits, `{"Approved":false}`)
		w.expectKind(err, tasks.KeyReused)
		_, err = signal(completes, `{"Approved":true}`)
		w.expectKind(err, tasks.Refused)
	})
}

func TestCancel_StopsOnlyAnUnfinishedTask(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(waits, completes)
		for range 2 {
			if done, err := w.Cancel(w.Context(), ref(waits), tasks.CancelRequest{Reason: "withdrawn"}); err != nil || done.Task.Status != tasks.Cancelled {
				w.t.Fatalf("got %s and %v", done.Task.Status, err)
			}
		}
		_, err := w.Signal(w.Context(), ref(waits), tasks.SignalRequest{Name: "go", Value: []byte(`{"Approved":true}`)})
		w.expectKind(err, tasks.Refused)
		w.start(waits)
		w.expect(waits, tasks.Cancelled, journal.EffectPartial, 0)
		_, err = w.Cancel(w.Context(), ref(completes), tasks.CancelRequest{})
		w.expectKind(err, tasks.Refused)
	})
}

// An erase of a half-done task needs its cancel, and then a confirmation (deadletter/O11).
func TestErase_LeavesWhatMayBeHalfDone(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(completes, waits, rejected, doubtful)
		done, err := w.Erase(w.Context(), tasks.EraseRequest{Reason: "requested"}, ref(completes), ref(waits), ref(rejected), ref(doubtful))
		if w.Must(err); len(done.Erased) != 2 || len(done.Left) != 2 || done.Erased[0].Task.Erasure == nil || !errors.Is(done.Left[1].Cause, tasks.ErrHalfDone) {
			w.t.Fatalf("erased %d, and left %v", len(done.Erased), done.Left)
		}
		w.expectKind(done.Left[0].Cause, tasks.Refused)
		w.expectLetters(doubtful)
		_, err = w.Cancel(w.Context(), ref(doubtful), tasks.CancelRequest{})
		w.Must(err)
		if err := w.erase(doubtful, tasks.EraseRequest{Confirm: func() bool { return false }}); !errors.Is(err, tasks.ErrUnconfirmed) {
			w.t.Errorf("got %v without a confirmation", err)
		}
		w.Must(w.erase(doubtful, tasks.EraseRequest{Confirm: func() bool { return true }}))
		w.expectLetters()
		w.start(completes)
		if w.charges[completes] != 1 {
			w.t.Errorf("the resend of an erased order left %d charges", w.charges[completes])
		}
	})
}

func TestDeadLetters_AreFilteredAndGrouped(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(completes, rejected, doubtful)
		for want, f := range map[string]deadletter.Filter{rejected: {Verdict: deadletter.Safe}, doubtful: {Key: doubtful}} {
			if got := w.letters(f); !slices.Equal(got, []string{want}) {
				w.t.Errorf("%+v selects %q", f, got)
			}
		}
		if all, err := w.Groups(w.Context(), deadletter.Filter{Type: "order"}); err != nil || all.Total != 2 || len(all.Groups) != 2 {
			w.t.Errorf("got %+v and %v", all, err)
		}
	})
}

// A replay of a selection cannot repeat an effect, and its dry run changes nothing (deadletter/O4, deadletter/O6).
func TestReplay_OfAllRunsOnlyTheSafeOnes(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(rejected, doubtful)
		w.fix()
		for _, dryRun := range []bool{true, false} {
			w.expectLetters(doubtful, rejected)
			if p, err := w.Replay(w.Context(), tasks.Action{Reason: "fixed", DryRun: dryRun}, deadletter.ReplayOptions{}); err != nil || p.Done != 1 || p.Skipped != 1 {
				w.t.Errorf("got %+v and %v", p, err)
			}
		}
		w.expect(rejected, tasks.Completed, journal.EffectApplied, 1)
		w.expect(doubtful, tasks.Failed, journal.EffectUnknown, 0)
		w.expectLetters(doubtful)
	})
}

func TestReplay_AfterADoubtNeedsALateAssertionAboutThatRun(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(doubtful)
		a, asserted := on(doubtful), deadletter.ReplayOptions{Asserted: true}
		a.Run = 1
		if err := w.replay(a, deadletter.ReplayOptions{}); wire.FixOf(err).Set != wire.FieldAssert {
			w.t.Errorf("got %v, want a request for the assertion", err)
		}
		w.expectKind(w.replay(a, asserted), tasks.Refused)
		time.Sleep(replayDelay)
		w.expectKind(w.replay(a, deadletter.ReplayOptions{Asserted: true, NewKey: true}), tasks.Refused)
		w.Must(w.replay(a, asserted))
		time.Sleep(replayDelay + moment)
		w.fix()
		if w.replay(a, asserted) == nil {
			w.t.Error("the assertion about run 1 has covered run 2")
		}
		w.expect(doubtful, tasks.Failed, journal.EffectUnknown, 0)
		a.Run = 2
		w.Must(w.replay(a, asserted))
		w.expect(doubtful, tasks.Completed, journal.EffectApplied, 1)
	})
}

func TestRepair_NeedsProofThatNothingWasApplied(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(rejected, doubtful)
		repair := func(key string) error {
			body, err := json.Marshal(order{key, completes})
			w.Must(err)
			return w.replay(on(key), deadletter.ReplayOptions{Body: body})
		}
		w.expectKind(repair(doubtful), tasks.Refused)
		w.Must(repair(rejected))
		w.expect(rejected, tasks.Completed, journal.EffectApplied, 1)
		w.expect(doubtful, tasks.Failed, journal.EffectUnknown, 0)
	})
}

func TestResolve_MakesNoCall(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(doubtful)
		w.fix()
		_, err := tasks.One(on(doubtful), func(a tasks.Action) (deadletter.Progress, error) {
			return w.Resolve(w.Context(), a, tasks.ResolveRequest{Ref: "charge/7", Value: []byte("{}")})
		})
		w.Must(err)
		w.expect(doubtful, tasks.Completed, journal.EffectApplied, 0)
		w.expectLetters()
	})
}

// A dead letter that may be half done is discarded only if it is named and confirmed (deadletter/O11).
func TestDiscard_SparesWhatMayBeHalfDone(t *testing.T) {
	onBoth(t, func(w *world) {
		w.start(rejected, doubtful)
		_, err := w.Discard(w.Context(), tasks.Action{Reason: "obsolete"})
		w.Must(err)
		a := on(doubtful)
		a.Confirmed = func(string) bool { return false }
		w.expectKind(w.discard(a), tasks.Refused)
		w.expectLetters(doubtful)
		a.Confirmed = func(string) bool { return true }
		w.Must(w.discard(a))
		w.expectLetters()
		w.expect(doubtful, tasks.Failed, journal.EffectUnknown, 0)
	})
}
