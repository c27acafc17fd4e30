package workersvc_test

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/test/fixture"
)

// cancel cancels order 7 by its claim id.
func (s *shop) cancel(ctx context.Context) (tasks.Cancellation, error) {
	op := s.operator()
	return op.Cancel(ctx, tasks.Ref{ID: decoder.ClaimID(op.ConsumerName(), "", "7")}, tasks.CancelRequest{Reason: "shipped by hand"})
}

func (s *shop) expectDeadLetters(want int) {
	s.t.Helper()
	if got, _, err := s.operator().CountUpTo(s.Context(), 100); got != want || err != nil {
		s.t.Errorf("got %d dead letters, %v; want %d", got, err, want)
	}
}

// After a cancel, no retry, duplicate or other payload makes a call or a dead letter (claim/C32).
func TestCancel_StopsAWaitingOrFailedTask(t *testing.T) {
	for name, source := range shopSources {
		for letters, with := range []func(*testing.T, decoder.Source, func(*shop)){withShop, withRejectedOrder} {
			with(t, source, func(s *shop) {
				done, err := s.cancel(s.Context())
				if err != nil || done.Leftover != nil || done.Repeated || done.Task.Effect != journal.EffectPartial || len(done.Removed) != letters || (done.Task.Stored.Claim.Failure != nil) != (letters > 0) {
					t.Errorf("%s: got %+v, %v", name, done, err)
				}
				s.send("duplicate", `{"id":7}`)
				s.send("edited", `{"id":7,"n":2}`)
				s.start()
				s.expect(2*time.Minute, "gauge [] keys [] charged 1 shipped 0")
				s.expectDeadLetters(0)
				if done, err := s.cancel(s.Context()); err != nil || !done.Repeated {
					t.Errorf("%s: a repeat: got %+v, %v", name, done, err)
				}
			})
		}
	}
}

func TestCancel_FreesABlockedSession(t *testing.T) {
	fixture.Run(t, shopOptions(), func(t *testing.T, f *fixture.Fixture) {
		s := &shop{Fixture: f, t: t, source: shopSources["sessions"], answer: handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, After: 30 * time.Minute}}
		s.start()
		s.send("first", `{"id":7}`)
		s.send("next", `{"id":8}`)
		time.Sleep(10 * time.Second)
		s.open.Store(true)
		_, err := s.cancel(s.Context())
		s.Must(err)
		s.expect(2*time.Minute, "gauge [] keys [] charged 2 shipped 1")
	})
}

func TestCancel_RepeatRemovesTheRemainingDeadLetters(t *testing.T) {
	withFailedCharge(t, rejectedCharge, func(s *shop) {
		s.send("expired", `{"id":7}`)
		s.deadLetterNext() // names no claim
		s.send("unrelated", `{"id":8}`)
		s.deadLetterNext()
		op := s.operator()
		var err error
		op.Fleet, err = s.OpenCosmos("taskctl").Fleet(s.Context())
		s.Must(err)
		id := decoder.ClaimID("orders", "", "7")

		unreadable := s.operator()
		unreadable.ErrorQueue = "missing"
		if done, err := unreadable.Cancel(s.Context(), tasks.Ref{ID: id}, tasks.CancelRequest{}); err != nil || done.Leftover == nil {
			t.Errorf("got %+v, %v", done, err)
		}
		letter, err := op.Get(s.Context(), id)
		s.Must(err)
		if letter.Verdict != deadletter.Inert || letter.Permits() != (deadletter.Permits{}) || letter.Repairable() == nil || letter.CanStillRun() {
			t.Errorf("the remaining dead letter is %q and permits %+v", letter.Verdict, letter.Permits())
		}
		if done, err := op.Cancel(s.Context(), tasks.Ref{ID: id}, tasks.CancelRequest{}); err != nil || done.Leftover != nil || len(done.Removed) != 3 {
			t.Errorf("got %+v, %v", done, err)
		}
		s.expectDeadLetters(1)
	})
}

func TestCancel_FailsIfTheClaimIsNotWritten(t *testing.T) {
	withRejectedOrder(t, plainQueue, func(s *shop) {
		s.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "replace", Client: "taskctl"}, Do: "answer", Status: http.StatusForbidden})
		if done, err := s.cancel(s.Context()); err == nil {
			t.Errorf("got %+v", done)
		}
		s.expectDeadLetters(1)
	})
}

// A cancel succeeds only on a CANCELLED claim, so it outwaits the lease of a dead worker (claim/C32).
func TestCancel_WaitsForTheLeaseOfADeadWorker(t *testing.T) {
	withShop(t, plainQueue, func(s *shop) {
		record := s.OpenCosmos("worker").Claims().Record(decoder.ClaimID("orders", "", "7"))
		stored, err := record.Read(s.Context())
		s.Must(err)
		stored.Claim.Released, stored.Claim.Pending.Unrecorded = false, 1
		_, err = record.Replace(s.Context(), stored.Claim, stored.ETag)
		s.Must(err)
		start, lease := time.Now(), time.Duration(stored.Claim.LeaseSeconds)*time.Second

		short, cancel := context.WithTimeout(s.Context(), lease/2)
		defer cancel()
		if _, err := s.cancel(short); !errors.Is(err, claim.ErrStopPending) {
			t.Errorf("an interrupted cancel: %v", err)
		}
		done, err := s.cancel(s.Context())
		if waited := time.Since(start); err != nil || done.Task.Effect != journal.EffectUnknown || waited < lease || waited > lease+10*time.Second {
			t.Errorf("after %v: got %+v, %v", waited, done, err)
		}
		if got := done.MayApplyUntil.Sub(start).Round(time.Minute); got != 21*time.Minute {
			t.Errorf("the call may be applied for %v", got)
		}
	})
}

// The time for which a call may still be applied counts from the task's last write, and not from a later cancel.
func TestCancel_DatesTheLastCallOfAnIdleTask(t *testing.T) {
	withShop(t, plainQueue, func(s *shop) {
		record := s.OpenCosmos("worker").Claims().Record(decoder.ClaimID("orders", "", "7"))
		stored, err := record.Read(s.Context())
		s.Must(err)
		stored.Claim.Pending.Unrecorded, stored.Claim.CallSeconds = 1, 600
		_, err = record.Replace(s.Context(), stored.Claim, stored.ETag)
		s.Must(err)
		start := time.Now()
		for range 2 {
			time.Sleep(2 * time.Minute)
			if done, err := s.cancel(s.Context()); err != nil || done.MayApplyUntil.Sub(start).Round(time.Minute) != 31*time.Minute {
				t.Errorf("got %v after the last write, %v", done.MayApplyUntil.Sub(start), err)
			}
		}
	})
}

// Worker.Cancel without a message type must not stop the untyped task if the caller may mean another one.
func TestCancel_RequiresATypeIfTheSourceHasSeveral(t *testing.T) {
	withShop(t, plainQueue, func(s *shop) {
		s.Must(s.OpenCosmos("worker").Finder().AddScopes(s.Context(), []registry.Scope{{Consumer: "orders"}, {Consumer: "orders", Type: "letter"}}))
		op := s.operator()
		op.Setup = &registry.Setup{Consumer: "orders", Format: decoder.FormatJSON, Type: "order"}
		op.Records = s.OpenCosmos("taskctl").Finder()
		if _, err := op.Cancel(s.Context(), tasks.Ref{Key: "7"}, tasks.CancelRequest{Early: true}); !tasks.IsFinal(err) {
			t.Errorf("without a type: %v", err)
		}
		done, err := op.Cancel(s.Context(), tasks.Ref{Key: "7", Untyped: true}, tasks.CancelRequest{Early: true})
		if err != nil || done.Repeated || done.Task.Effect != journal.EffectPartial {
			t.Errorf("with the empty type: got %+v, %v", done, err)
		}
	})
}

// A killed worker's settings may seem current while its successor with -type-from is stopped. A cancel by the new
// message type must not then report that the task never ran.
func TestCancel_RejectsANewTypeUnderOutdatedSettings(t *testing.T) {
	for _, status := range []claim.Status{claim.StatusFailed, claim.StatusCompleted} {
		withRejectedOrder(t, plainQueue, func(s *shop) {
			db, op := s.OpenCosmos("taskctl"), s.operator()
			stored, err := db.Claims().Record(decoder.ClaimID("orders", "", "7")).Read(s.Context())
			s.Must(err)
			task := stored.Claim
			task.ID, task.Origin = decoder.ClaimID("orders", "order", "8"), &claim.Origin{Consumer: "orders", Type: "order", Key: "8"}
			if task.Status = status; status == claim.StatusCompleted {
				task.Failure, task.Result = nil, &claim.Result{Ref: "shipped"}
			}
			_, err = db.Claims().Record(task.ID).Create(s.Context(), task)
			s.Must(err)
			s.Must(db.Finder().AddScopes(s.Context(), []registry.Scope{{Consumer: "orders", Type: "order"}}))
			op.Records = db.Finder()
			op.Fleet, err = db.Fleet(s.Context())
			s.Must(err)
			op.Setup = new(op.Fleet.Registrations[0].Setup)
			cancel := func() (tasks.Cancellation, error) {
				return op.Cancel(s.Context(), tasks.Ref{Key: "8", MessageType: "placed"}, tasks.CancelRequest{Early: true})
			}

			op.Fleet.Registrations[0].TypeFrom = ".body.kind"
			_, err = cancel()
			if !tasks.IsFinal(err) || !slices.Equal(tasks.ErrorOf(err).IDs, []string{task.ID}) {
				t.Errorf("%s: got %v, want a rejection that names the claim", status, err)
			}
			op.Fleet.Registrations[0].TypeFrom = ""
			if done, err := cancel(); err != nil || !done.Task.Stored.Claim.CancelledEarly() {
				t.Errorf("%s: without the flag, another type is another task: got %+v, %v", status, done, err)
			}
		})
	}
}
