package worker_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
)

// deliverDoubtful delivers the message with this MessageId. All such messages have one claim id.
func deliverDoubtful(b *worker.Env, messageID string, refuse bool) delivery.Settlement {
	b.Decode = func(context.Context, delivery.Delivery) (worker.Task, error) {
		t := worker.Task{Task: worker.TaskOfRun(1), Source: claim.ExistingQueue, Origin: &claim.Origin{MessageID: messageID}}
		t.ExecutionID = "shared"
		if refuse {
			t.Refusal = &worker.Refusal{Description: "doubtful, so repair it", MessageID: messageID, ClaimID: t.ExecutionID, Key: "A-null", Payload: t.Payload}
		}
		var err error
		t.Fingerprint, err = claim.Fingerprint("", t.Payload)
		return t, err
	}
	return b.Deliver(b.T().Context(), 1)
}

// Invariant worker/W17: a refused message continues only its own claim, even if a replica lags.
func TestRefusal_ContinuesOnlyItsOwnClaim(t *testing.T) {
	worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
		if err := b.Hub().SetLag("claims", control.Lag{Duration: control.Duration(time.Hour)}); err != nil {
			t.Fatal(err)
		}
		if s := deliverDoubtful(b, "m1", true); s.Reason != message.InvalidMessage || len(b.Calls()) != 0 {
			t.Errorf("without a claim: %+v after %d calls", s, len(b.Calls()))
		}
		deliverDoubtful(b, "m1", false)
		b.Worker = b.Another("worker-2")
		if s := deliverDoubtful(b, "m1", true); s.Action == delivery.DeadLetter {
			t.Errorf("with its own claim: %+v", s)
		}
		if s := deliverDoubtful(b, "m2", true); s.Reason != message.InvalidMessage || s.Claim != "" || len(b.Calls()) != 1 {
			t.Errorf("with another message's claim: %+v after %d calls", s, len(b.Calls()))
		}
	})
}

// Invariant worker/W17: the dead letter of a possible resend names the task that has run, and advises no repair.
func TestRefusal_NamesTheTaskOfAResend(t *testing.T) {
	worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
		deliverDoubtful(b, "m1", false)
		got := deliverDoubtful(b, "m2", true).Description
		if !strings.HasPrefix(got, message.SamePayload+" (claim shared, COMPLETED): discard") || !strings.HasSuffix(got, "because doubtful") {
			t.Errorf("with the claim's payload: %q", got)
		}
		decode := b.Decode
		b.Decode = func(ctx context.Context, d delivery.Delivery) (worker.Task, error) {
			task, err := decode(ctx, d)
			task.Refusal.Payload = []byte(`"other"`)
			return task, err
		}
		s := b.Deliver(t.Context(), 1)
		if !strings.HasPrefix(s.Description, message.OtherPayload+" (claim shared, COMPLETED): compare") || !strings.HasSuffix(s.Description, "so repair it") || s.Key != "A-null" {
			t.Errorf("with another payload: key %q, %q", s.Key, s.Description)
		}
	})
}

func TestResendAdvice_PointsToAFailedOriginal(t *testing.T) {
	for _, status := range []claim.Status{claim.StatusFailed, claim.StatusCompleted} {
		for _, same := range []bool{true, false} {
			got := worker.ResendAdvice(&claim.Claim{Status: status}, same)
			if strings.Contains(got, "original dead letter still needs attention") != (status == claim.StatusFailed) {
				t.Errorf("%s: %q", status, got)
			}
		}
	}
}

// Invariant worker/W17: an erased claim still recognises its message.
func TestRefusal_RecognisesAnErasedClaim(t *testing.T) {
	worker.WithEnv(t, func(t *testing.T, b *worker.Env) {
		deliverDoubtful(b, "m1", false)
		if _, err := b.Claims.Erase(t.Context(), "shared", claim.Erasure{By: "kim"}); err != nil {
			t.Fatal(err)
		}
		for id, want := range map[string]delivery.Action{"m1": delivery.Complete, "m2": delivery.DeadLetter} {
			if s := deliverDoubtful(b, id, true); s.Action != want {
				t.Errorf("%s: got %+v, want %s", id, s, want)
			}
		}
	})
}
