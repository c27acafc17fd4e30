package deadletter

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

func TestRepairable_AdvisesWaitingOnlyIfAResultCanCome(t *testing.T) {
	now := time.Now()
	for _, test := range []struct {
		reason string
		age    time.Duration
		want   string
	}{
		{"MaxDeliveryCountExceeded", time.Second, "a worker holds it"},
		{"MaxDeliveryCountExceeded", time.Hour, "replay it unchanged"},
		{message.IdempotencyKeyReused, time.Hour, "replay that unchanged"},
	} {
		m := Message{Dead: delivery.Dead{Reason: test.reason}, Run: 1}
		m.OriginalEnqueuedAt = now
		m.Judge(&claim.Stored{Claim: claim.Claim{ID: "a", Status: claim.StatusInProgress, Run: 1, Fence: 1, LeaseSeconds: 60}, Age: test.age}, now)
		if err := m.Repairable(); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s, %v after the last renewal: got %v, want %q", test.reason, test.age, err, test.want)
		}
	}
}

func TestOtherKeyAdvice_NeedsAFailedClaim(t *testing.T) {
	for c, want := range map[*claim.Claim]string{
		nil:                              "resolve or replay",
		{Status: claim.StatusCompleted}:  "discard",
		{Status: claim.StatusInProgress}: "resolve or replay",
	} {
		if got := (Message{ClaimID: "a", Claim: c}).OtherKeyAdvice(); !strings.Contains(got, want) {
			t.Errorf("%+v: got %q, want %q", c, got, want)
		}
	}
}
