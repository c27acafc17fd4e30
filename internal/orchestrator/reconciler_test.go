package orchestrator_test

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/test/fixture/apitest"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// A dead letter prompts a read of the claim, whose state decides what happens to a running execution
// (orchestrator/E4). The table covers every case.
func TestReconcile_DeadLetterByClaimState(t *testing.T) {
	const exhausted = "MaxDeliveryCountExceeded"
	for _, test := range []struct {
		what   string
		run    int // the execution's run; default 1
		letter int // the dead letter's run; default: the execution's
		reason string
		stored func(*claim.Claim)
		later  time.Duration // from the claim's last write to the check

		status  execution.Status
		failure string // the execution's expected failure reason
		outcome string
		claim   claim.Status // the claim's expected status after the check
		fence   int64
	}{
		{"completed", 0, 0, exhausted, apitest.Completed, 0, execution.Completed, "", "", claim.StatusCompleted, 3},
		{"failed", 0, 0, exhausted, apitest.Failed, 0, execution.Failed, "DownstreamRejected", "none", claim.StatusFailed, 3},
		{"active lease", 0, 0, exhausted, apitest.Held, apitest.Lease, execution.Running, "", "", claim.StatusInProgress, 3},
		{"released, with a retry scheduled", 0, 0, exhausted, waits, time.Hour, execution.Running, "", "", claim.StatusInProgress, 3},
		{"none", 0, 0, "TTLExpiredException", nil, 0, execution.Failed, "TTLExpiredException", "none", claim.StatusFailed, 1},
		{"stale, idempotent", 0, 0, exhausted, apitest.Held, 2 * apitest.Lease, execution.Failed, exhausted, "unknown", claim.StatusFailed, 4},
		{"stale, non-idempotent, no call", 0, 0, exhausted, nonIdempotent, 2 * apitest.Lease, execution.Failed, exhausted, "none", claim.StatusFailed, 4},
		{"stale, non-idempotent, call started", 0, 0, exhausted, called, 2 * apitest.Lease, execution.Failed, message.OutcomeUnknown, "unknown", claim.StatusFailed, 4},
		{"released", 0, 0, exhausted, apitest.Released, 0, execution.Failed, exhausted, "unknown", claim.StatusFailed, 4},
		{"failed of an earlier run", 2, 0, exhausted, apitest.Failed, 0, execution.Failed, exhausted, "none", claim.StatusFailed, 4},
		{"by hand, without a reason", 0, 0, "", nil, 0, execution.Failed, "DeadLettered", "none", claim.StatusFailed, 1},
		{"of an earlier run", 2, 1, exhausted, apitest.Failed, 0, execution.Running, "", "", claim.StatusFailed, 3},
		{"a key reused", 0, 0, message.IdempotencyKeyReused, nil, 0, execution.Running, "", "", "", 0},
		{"invalid", 0, 0, message.InvalidMessage, nil, 0, execution.Running, "", "", "", 0},
		{"too old", 0, 0, message.TooOld, nil, 0, execution.Running, "", "", "", 0},
		{"too old, and completed", 0, 0, message.TooOld, apitest.Completed, 0, execution.Running, "", "", claim.StatusCompleted, 3},
	} {
		t.Run(test.what, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				run := max(test.run, 1)
				env.CreateRunning("82f3", run)
				env.PutClaim("82f3", test.stored)
				time.Sleep(test.later)
				env.DeadLetter("82f3", cmp.Or(test.letter, run), test.reason)
				env.ReconcileAge = 24 * time.Hour
				env.ReconcileFor(2 * env.ReconcilePeriod) // several sweeps; the later ones must change nothing
				e := env.Load("82f3").Execution
				if e.Status != test.status || e.Failure != nil && (e.Failure.Reason != test.failure || e.Failure.Outcome != test.outcome) || (e.Failure == nil) != (test.failure == "") {
					t.Errorf("the execution is %s, %+v, want %s %s", e.Status, e.Failure, test.status, test.failure)
				}
				c := env.Claim("82f3")
				if c.Status != test.claim || c.Fence != test.fence || c.Status == claim.StatusFailed && e.Status == execution.Failed && c.Run != run {
					t.Errorf("the claim is %s, fence %d, of run %d, want %s, %d", c.Status, c.Fence, c.Run, test.claim, test.fence)
				}
				if len(env.Sent()) > 0 {
					t.Errorf("sent %v for a dead letter", env.Sent())
				}
			})
		})
	}
}

// A dead letter that does not concern the execution must not fail it (orchestrator/E4).
func TestReconcile_UnrelatedDeadLetterFailsNothing(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.ReconcileAge = 24 * time.Hour
		env.CreateRunning("82f3", 1)
		env.CreateRunning("done", 1)
		env.PutClaim("done", apitest.Completed)
		env.DLQ.Messages = []delivery.Dead{
			{Sequence: 1, CorrelationID: "82f3", Body: []byte("no event"), Reason: "MaxDeliveryCountExceeded"}, // a real execution's ID on an unreadable message
			{Sequence: 2, CorrelationID: "done", Body: nil, Reason: "TTLExpiredException"},
			{Sequence: 3, CorrelationID: "not an id", Body: []byte("{}"), Reason: "TTLExpiredException"},
			{Sequence: 4, CorrelationID: "unknown", Body: []byte("{}"), Reason: "TTLExpiredException"},
		}
		env.DeadLetterTask(message.Task{ExecutionID: "82f3", Run: 1, Type: "t", Payload: jsontext.Value(`{"a":2}`), Deadline: time.Now(), NotAfter: time.Now()}, "TTLExpiredException")
		env.DeadLetter("unknown", 1, "TTLExpiredException")
		env.ReconcileFor(apitest.OneSweep)
		if e := env.Load("82f3").Execution; e.Status != execution.Running || env.Claim("82f3").ID != "" {
			t.Errorf("the unrelated execution is %s with the claim %+v", e.Status, env.Claim("82f3"))
		}
		if e := env.Load("done").Execution; e.Status != execution.Completed {
			t.Errorf("the execution whose claim is completed is %s", e.Status)
		}
		if c := env.Claim("unknown"); c.ID != "" {
			t.Errorf("a claim of no execution: %+v", c)
		}
	})
}

// The reconciler reads the claim of an execution that has run for ReconcileAge, and acts on its state
// (orchestrator/E5). The table covers every case.
func TestReconcile_OldExecutionByClaimState(t *testing.T) {
	const notAfter = execution.TaskLifetime + time.Hour
	for _, test := range []struct {
		what    string
		run     int
		stored  func(*claim.Claim)
		after   time.Duration // from creation to the claim's last write
		later   time.Duration // from the claim's last write to the check
		status  execution.Status
		failure string
		claim   claim.Status
		fence   int64
		sent    int
	}{
		{"completed", 1, apitest.Completed, 0, 0, execution.Completed, "", claim.StatusCompleted, 3, 0},
		{"failed", 1, apitest.Failed, 0, 0, execution.Failed, "DownstreamRejected", claim.StatusFailed, 3, 0},
		{"active lease", 1, apitest.Held, 14 * time.Minute, 4 * time.Minute, execution.Running, "", claim.StatusInProgress, 3, 0},
		{"released, with a retry scheduled", 1, waits, 0, 0, execution.Running, "", claim.StatusInProgress, 3, 0},
		{"non-idempotent, call started", 1, called, 0, 0, execution.Failed, message.OutcomeUnknown, claim.StatusFailed, 4, 0},
		{"past notAfter, none", 1, nil, notAfter, 0, execution.Failed, message.TooOld, claim.StatusFailed, 1, 0},
		{"past notAfter, stale", 1, apitest.Held, notAfter, 2 * apitest.Lease, execution.Failed, message.TooOld, claim.StatusFailed, 4, 0},
		{"none", 1, nil, 0, 0, execution.Running, "", "", 0, 1},
		{"failed of an earlier run", 2, apitest.Failed, 0, 0, execution.Running, "", claim.StatusFailed, 3, 1},
		{"released", 1, apitest.Released, 0, 0, execution.Running, "", claim.StatusInProgress, 3, 1},
		{"stale, idempotent", 1, apitest.Held, 0, 0, execution.Running, "", claim.StatusInProgress, 3, 1},
		{"stale, non-idempotent, no call", 1, nonIdempotent, 0, 0, execution.Running, "", claim.StatusInProgress, 3, 1},
		{"cancelled", 1, cancelled, 0, 0, execution.Running, "", claim.StatusCancelled, 3, 0},
	} {
		t.Run(test.what, func(t *testing.T) {
			apitest.Run(t, func(t *testing.T, env *apitest.Env) {
				etag := env.CreateRunning("82f3", test.run).ETag
				time.Sleep(test.after)
				env.PutClaim("82f3", test.stored)
				time.Sleep(test.later)
				if rest := env.ReconcileAge - test.after - test.later; rest > 0 {
					env.ReconcileFor(time.Second)
					if len(env.Sent()) > 0 || env.Load("82f3").ETag != etag {
						t.Errorf("it was checked before the age of %v", env.ReconcileAge)
					}
					time.Sleep(rest)
				}
				env.ReconcileFor(apitest.OneSweep)
				e := env.Load("82f3").Execution
				if e.Status != test.status || e.Failure != nil && e.Failure.Reason != test.failure || (e.Failure == nil) != (test.failure == "") {
					t.Errorf("the execution is %s, %+v, want %s %s", e.Status, e.Failure, test.status, test.failure)
				}
				if c := env.Claim("82f3"); c.Status != test.claim || c.Fence != test.fence {
					t.Errorf("the claim is %s, fence %d, want %s, %d", c.Status, c.Fence, test.claim, test.fence)
				}
				if len(env.Sent()) != test.sent {
					t.Fatalf("sent %d tasks, want %d", len(env.Sent()), test.sent)
				}
				for _, m := range env.Sent() {
					task, err := message.ParseTask(m.Body)
					if err != nil || task.Run != test.run || task.ExecutionETag != string(etag) || task.Type != "t" || !task.Deadline.Equal(e.Deadline) || !task.NotAfter.Equal(e.NotAfter) {
						t.Errorf("%v: %+v, want run %d with the ETag %s", err, task, test.run, etag)
					}
					if !strings.HasPrefix(m.ID, "82f3/copy/") || m.CorrelationID != "82f3" {
						t.Errorf("sent as %s of %s", m.ID, m.CorrelationID)
					}
				}
			})
		})
	}
}

// A task that no worker is running is resent at doubling intervals (orchestrator/E5).
func TestReconcile_ResendsAtDoublingAges(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.ReconcilePeriod = time.Minute
		start := time.Now()
		etag := env.CreateRunning("82f3", 1).ETag
		var ages []time.Duration
		env.Send = func(ctx context.Context, m message.Message) error {
			ages = append(ages, time.Since(start).Round(time.Minute))
			return env.RecordSend(ctx, m)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		for range 3 {
			go func() { done <- env.Reconcile(ctx) }()
		}
		time.Sleep(3 * time.Hour)
		synctest.Wait()
		cancel()
		for range 3 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		want := []time.Duration{15 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour}
		if len(ages) != len(want) {
			t.Fatalf("sent at the ages %v, want about %v", ages, want)
		}
		ids := map[string]bool{}
		for i, m := range env.Sent() {
			if late := ages[i] - want[i]; late < 0 || late > time.Duration(i+2)*time.Minute {
				t.Errorf("sent at the age %v, want %v", ages[i], want[i])
			}
			ids[m.ID] = true
		}
		if len(ids) != len(want) {
			t.Errorf("resent tasks share a message id: %v", ids)
		}
		if env.Load("82f3").ETag != etag {
			t.Error("counting changed the execution's ETag")
		}
		if left := env.Outbox(); len(left) > 0 {
			t.Errorf("the outbox has %v", left)
		}
	})
}

// After Cosmos DB is restored from a backup, a dead letter may belong to a run that its execution has not reached.
// The reconciler must still check the other dead letters (orchestrator/E4).
func TestReconcile_LaterRunBlocksNoOtherDeadLetter(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("restored", 1)
		env.CreateRunning("82f3", 1)
		env.DeadLetter("restored", 5, "MaxDeliveryCountExceeded")
		env.DeadLetter("82f3", 1, "MaxDeliveryCountExceeded")
		env.ReconcileFor(apitest.OneSweep)
		if s := env.Load("82f3").Execution.Status; s != execution.Failed {
			t.Errorf("it is %s, want the second dead letter checked", s)
		}
		if s := env.Load("restored").Execution.Status; s != execution.Running {
			t.Errorf("the restored execution is %s", s)
		}
	})
}

// Three replicas decide at the same time to resend a task. Only the replica that stores the count of resends first
// may send it (orchestrator/E5).
func TestReconcile_OnlyOneReplicaResends(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.CreateRunning("82f3", 1)
		time.Sleep(env.ReconcileAge)
		env.ArmExecutions(control.Rule{Match: control.Match{Operation: "create"}, Do: "delay", Delay: control.Duration(time.Second)})
		before := env.Fixture.Hub.Last()
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		for range 3 {
			go func() { done <- env.Reconcile(ctx) }()
		}
		time.Sleep(apitest.OneSweep)
		synctest.Wait()
		cancel()
		for range 3 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		refused := 0
		for _, e := range env.Fixture.Hub.Events(before) {
			if e.Operation == "create" && e.Status == http.StatusConflict {
				refused++
			}
		}
		if len(env.Sent()) != 1 || refused != 2 {
			t.Errorf("sent %d times, and %d were too late to count, want 1 and 2", len(env.Sent()), refused)
		}
	})
}

// An execution must not stay FAILED while its claim is COMPLETED (orchestrator/E4).
func TestReconcile_CompletesFailedExecutionFromClaim(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for _, id := range []string{"healed", "letter", "failed", "gone"} {
			env.CreateRunning(id, 1)
			env.DeliverFailure(id, "AttemptsExhausted")
		}
		env.PutClaim("healed", apitest.Completed)
		env.PutClaim("letter", apitest.Completed)
		env.PutClaim("failed", apitest.Failed)
		env.DeadLetter("letter", 1, "MaxDeliveryCountExceeded")
		stored := env.Load("failed").ETag
		env.ReconcileFor(2 * env.ReconcilePeriod)
		for _, id := range []string{"healed", "letter"} {
			if e := env.Load(id).Execution; e.Status != execution.Completed || e.History[len(e.History)-1].What != "recovered" {
				t.Errorf("%s is %s, %+v", id, e.Status, e.History)
			}
		}
		if env.Load("failed").ETag != stored || env.Load("gone").Execution.Status != execution.Failed || env.Claim("gone").ID != "" {
			t.Error("a failed execution without a completed claim was changed")
		}
	})
}

// An execution must not stay FAILED while its claim is COMPLETED (orchestrator/E4), even if it is on the second
// page of the reconciler's query.
func TestReconcile_PagesThroughFailedExecutions(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		for i := range 130 {
			id := fmt.Sprintf("e%03d", i)
			env.CreateRunning(id, 1)
			env.DeliverFailure(id, "AttemptsExhausted")
		}
		last := "" // the execution that is listed last, whatever the query's order
		for from := execution.Cursor(""); last == "" || from != ""; {
			ids, next, err := env.Store.Unchanged(t.Context(), execution.Failed, 0, time.Hour, from)
			if err != nil {
				t.Fatal(err)
			}
			last, from = ids[len(ids)-1], next
		}
		env.PutClaim(last, apitest.Completed)
		env.ReconcileFor(apitest.OneSweep)
		if e := env.Load(last).Execution; e.Status != execution.Failed {
			t.Errorf("%s in the first round", e.Status)
		}
		env.ReconcileFor(apitest.OneSweep + env.ReconcilePeriod)
		if e := env.Load(last).Execution; e.Status != execution.Completed {
			t.Errorf("%s after two rounds", e.Status)
		}
	})
}

// An idle sweep makes one peek at the dead-letter queue, and one query each for RUNNING and FAILED executions.
func TestReconcile_IdleRoundCostsThreeRequests(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		before := env.Fixture.Hub.Last()
		env.ReconcileFor(apitest.OneSweep)
		requests := 0
		for _, e := range env.Fixture.Hub.Events(before) {
			if e.Kind == "request" {
				requests++
			}
		}
		if requests != 2 || env.DLQ.Browses() != 1 {
			t.Errorf("%d Cosmos DB requests and %d peeks, want 2 and 1", requests, env.DLQ.Browses())
		}
	})
}

// A dead letter whose check fails during an outage is checked again later (orchestrator/E4).
func TestReconcile_RechecksDeadLetterAfterOutage(t *testing.T) {
	apitest.Run(t, func(t *testing.T, env *apitest.Env) {
		env.ReconcileAge = 24 * time.Hour
		env.CreateRunning("82f3", 1)
		env.DeadLetter("82f3", 1, "TTLExpiredException")
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		env.ArmExecutions(control.Rule{Name: "away", Match: control.Match{Operation: "read"}, Do: "answer", Status: http.StatusTooManyRequests})
		go func() { done <- env.Reconcile(ctx) }()
		time.Sleep(env.ReconcilePeriod / 2)
		env.Fixture.Disarm("away")
		if e := env.Load("82f3").Execution; e.Status != execution.Running {
			t.Errorf("%s during the outage", e.Status)
		}
		time.Sleep(env.ReconcilePeriod)
		synctest.Wait()
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if e := env.Load("82f3").Execution; e.Status != execution.Failed {
			t.Errorf("%s, want FAILED", e.Status)
		}
		if env.DLQ.Browses() != 2 {
			t.Errorf("%d peeks, want 2", env.DLQ.Browses())
		}
	})
}

// These functions are options for PutClaim.
func nonIdempotent(c *claim.Claim) { c.Plan.Idempotent = false }
func called(c *claim.Claim)        { c.Plan.Idempotent, c.Pending.CallStarted = false, true }
func waits(c *claim.Claim)         { c.Released, c.NotBefore = true, time.Now().Add(24*time.Hour).UTC() }
func cancelled(c *claim.Claim)     { c.Status = claim.StatusCancelled }
