package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/claim"
	"oneeffect/internal/cli/command"
	"oneeffect/internal/journal"
	"oneeffect/internal/standalone"
)

// putShopClaim stores the claim of a task of the queue "shop" that has no message.
func (s *system) putShopClaim(t *testing.T, key string, c claim.Claim) {
	t.Helper()
	c.ID, c.TaskType, c.Origin = standalone.ClaimID("shop", "", key), "order", &claim.Origin{Consumer: "shop", Key: key}
	c.Run, c.Fence, c.TTL, c.Version = max(c.Run, 1), 1, 86400, 1
	_, err := s.OpenCosmos("worker").Claims().Record(c.ID).Create(t.Context(), c)
	s.Must(err)
}

// expectOnly checks that a command prints one text, and none of the others.
func (s *system) expectOnly(t *testing.T, line string, code int, want string, unwanted ...string) {
	t.Helper()
	got := taskctl(t, s.env, strings.Fields(line)...)
	has := func(text string) bool { return strings.Contains(got.words(), text) }
	if got.code != code || !has(want) || slices.ContainsFunc(unwanted, has) {
		t.Errorf("%s: got %+v, want exit %d and %q, without %q", line, got, code, want, unwanted)
	}
}

func TestNoDeadLetter_AdvisesAResendOnlyIfTheMessageIsGone(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"there"}`, `ship {"id":"rejected"}`, `approve {"id":"waits"}`)
	s.putShopClaim(t, "lost", claim.Claim{Status: claim.StatusFailed, Journal: journal.Journal{Failure: &journal.Failure{Reason: "OutcomeUnknown", Outcome: journal.EffectUnknown}}})
	s.putShopClaim(t, "late", claim.Claim{Status: claim.StatusInProgress, Released: true, NotBefore: time.Now()})
	const resolve, replay, resend = "resolve --queue=shop --result-ref=tray/2 --reason=r ", "dead-letters replay --queue=shop --reason=r ", "send the message again"

	s.expectOnly(t, resolve+"there", command.ExitOK, "resolved")
	s.expectOnly(t, resolve+"there", command.ExitFailed, "its task is COMPLETED in run 1", resend)
	s.expectOnly(t, resolve+"waits", command.ExitFailed, "its task is IN_PROGRESS in run 1, and needs no replay or resolve: taskctl get waits --queue shop", resend)
	s.expectOnly(t, resolve+"typo", command.ExitFailed, "taskctl dead-letters list --queue shop shows the keys", resend)
	s.expectOnly(t, resolve+"lost", command.ExitFailed, "its task is FAILED in run 1, and no replay is queued: to recreate its dead letter, "+resend)
	s.expectOnly(t, "find rejected", command.ExitOK, "FAILED", "resend")

	s.Hub.Jump(20 * time.Minute)
	s.expectOnly(t, resolve+"late", command.ExitFailed, "and its message is overdue: "+resend)
	s.expectOnly(t, replay+"rejected --new-key", command.ExitOK, "replayed") // no worker receives it
	s.expectOnly(t, replay+"rejected --new-key", command.ExitFailed, "its task is FAILED in run 1 until a worker starts its replay, which may be queued", resend)
}
