package deadletter

import (
	"errors"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
)

// A verdict predicts the result of a replay (deadletter/O4): it is Safe only if claim.Acquire accepts a replay
// without options.
func TestVerdict_SafeOnlyIfAPlainReplayAcquiresTheClaim(t *testing.T) {
	now := time.Now()
	for name, test := range map[string]struct {
		idempotent bool
		sinceCall  time.Duration
		failure    journal.Failure
		want       Verdict
		replay     claim.Kind
	}{
		"rejected":          {false, 0, journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectNone}, Safe, claim.Acquired},
		"lost response":     {false, 0, journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown}, OutcomeUnknown, claim.Failed},
		"timeouts":          {true, time.Hour, journal.Failure{Reason: message.AttemptsExhausted, Outcome: journal.EffectUnknown}, Safe, claim.Acquired},
		"timeouts, old key": {true, 25 * time.Hour, journal.Failure{Reason: message.AttemptsExhausted, Outcome: journal.EffectUnknown}, OutcomeUnknown, claim.Failed},
	} {
		plan := journal.Plan{Steps: []journal.PlannedStep{{}}, Idempotent: test.idempotent}
		c := claim.Claim{Status: claim.StatusFailed, Run: 1, Fence: 1, Journal: journal.Journal{
			Plan: plan, Failure: &test.failure, Pending: journal.Pending{FirstCallAt: now.Add(-test.sinceCall)},
		}}
		verdict, _ := judgeClaim(&c, now, "", "")
		replay := claim.Request{
			Replay:  claim.Replay{Run: 2},
			Handler: claim.Handler{Plan: plan, KeyWindow: journal.KeyWindow{Length: 24 * time.Hour}},
			Source:  claim.TaskQueue, NotAfter: now.Add(time.Hour), Now: func() time.Time { return now },
		}
		if _, state, _ := claim.Acquire(&c, 0, replay, "worker", claim.Policy{MaxStarts: 8}); verdict != test.want || state.Kind != test.replay {
			t.Errorf("%s: verdict %q, and the replay is %s; want %q and %s", name, verdict, state.Kind, test.want, test.replay)
		}
	}
}

// A dead letter that Judge has not seen is neither replayed nor offered for a replay, even if its verdict is set by
// hand (deadletter/O4).
func TestDecision_RefusesEveryReplayUntilJudged(t *testing.T) {
	now := time.Now()
	for _, d := range []Decision{{}, {Verdict: Safe}} {
		m := Message{Dead: delivery.Dead{Reason: message.InvalidPayload, Metadata: delivery.Metadata{OriginalEnqueuedAt: now}}, Run: 1, Decision: d}
		for _, o := range []ReplayOptions{{}, {Asserted: true}, {NewKey: true}, {Asserted: true, NewKey: true}, {IfNotFound: true}, {Body: []byte("{}")}} {
			_, err := m.Replay(o)
			if !errors.Is(err, errUnjudged) {
				t.Errorf("verdict %q, options %+v: got %v", d.Verdict, o, err)
			}
		}
		_, err := m.ReplayIn(Scope{}, ReplayOptions{}, 2)
		if !errors.Is(err, errUnjudged) {
			t.Errorf("verdict %q, joining a run: got %v", d.Verdict, err)
		}
		if m.Permits() != (Permits{}) || m.Repairable() == nil || m.CheckLookup() == nil {
			t.Errorf("verdict %q: permits %+v, repair: %v, lookup: %v", d.Verdict, m.Permits(), m.Repairable(), m.CheckLookup())
		}
		m.Judge(nil, now)
		_, err = m.Replay(ReplayOptions{})
		if err != nil || m.Repairable() != nil {
			t.Errorf("once it is judged: replay: %v, repair: %v", err, m.Repairable())
		}
	}
}

func TestVerdict_WarnsThatAConflictWasRecordedAsARepair(t *testing.T) {
	for status, warns := range map[receipt.Status]bool{receipt.Replaced: true, receipt.Unrecorded: false} {
		d := Message{Dead: delivery.Dead{Reason: message.ReceiptConflict}, Event: status}.decide(time.Now())
		if d.Verdict != PayloadConflict || strings.Contains(d.Why, "twice") != warns {
			t.Errorf("status %d: %s, %q", status, d.Verdict, d.Why)
		}
	}
}

// A dead letter of run 1 must not make Judge show the claim as FAILED while run 2 is only held back (claim/C24).
func TestVerdict_AnEarlierRunsDeadLetterDoesNotFailARunThatIsHeldBack(t *testing.T) {
	now := time.Now()
	for _, reason := range []string{message.OutcomeUnknown, message.KeyWindowPassed, message.ClaimMissing} {
		m := Message{Dead: delivery.Dead{Reason: reason, Metadata: delivery.Metadata{OriginalEnqueuedAt: now}}, Run: 1}
		heldBack := claim.Claim{ID: "a", Status: claim.StatusInProgress, Run: 2, Fence: 2, Released: true, NotBefore: now.Add(-time.Minute)}
		m.Judge(&claim.Stored{Claim: heldBack, Age: time.Hour}, now)
		if m.Claim.Status != claim.StatusInProgress || m.Verdict != Safe {
			t.Errorf("%s: the claim is shown as %s, with the verdict %q", reason, m.Claim.Status, m.Verdict)
		}
	}
}
