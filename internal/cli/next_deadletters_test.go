package cli

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/cli/command"
	"oneeffect/internal/typestate"
)

// advised runs a command, and returns the arguments of the command that it suggests in the line starting with prefix.
func advised(t *testing.T, s *system, args, prefix string) string {
	t.Helper()
	got := taskctl(t, s.env, strings.Fields(args)...)
	for line := range strings.Lines(got.errOut) {
		if _, suggested, ok := strings.Cut(line, ": taskctl "); ok && strings.HasPrefix(line, "next: "+prefix) {
			return strings.NewReplacer("TEXT", "checked", "REF", "tray/7").Replace(strings.TrimSpace(suggested))
		}
	}
	t.Fatalf("%s suggests no command for %q: %+v", args, prefix, got)
	return ""
}

func TestNext_OffersTheNewestCorrection(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected","n":2}`, `ship {"id":"rejected","n":3}`, `ship {"id":"4"}`, `ship {"id":"4","n":2}`)
	for _, read := range []string{"find rejected", "find rejected --queue=shop", "get rejected --queue=shop"} {
		runCases(t, s.env, []commandCase{
			{advised(t, s, read, "2 messages conflict"), command.ExitOK, "2 rejected ship IdempotencyKeyReused"},
			{advised(t, s, read, "a message with this key") + " --body", command.ExitOK, `"n":3`},
			{advised(t, s, read, "if it corrects") + " --dry-run", command.ExitOK, "DETAIL 3 rejected ship IdempotencyKeyReused would be replayed"},
			{advised(t, s, read, "if it does not") + " --dry-run", command.ExitOK, "DETAIL 3 rejected ship IdempotencyKeyReused would be discarded"},
			{advised(t, s, read, "once the cause is fixed") + " --dry-run", command.ExitOK, "DETAIL 1 rejected ship DownstreamRejected would be replayed"},
		})
	}
	runCases(t, s.env, []commandCase{
		{"dead-letters replay --key=rejected --failure=IdempotencyKeyReused --new-key --queue=shop --reason=r", command.ExitFailed, "2, 3 have the key"},
		{advised(t, s, "find rejected", "and then remove"), command.ExitOK, "1 rejected ship DownstreamRejected discarded checked 2 rejected ship IdempotencyKeyReused discarded"},
	})
	runCases(t, s.env, []commandCase{{advised(t, s, "find rejected", "if it corrects"), command.ExitOK, "3 rejected ship IdempotencyKeyReused replayed"}})
}

func TestNext_OffersNoCorrectionAfterAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"7"}`, `ship {"id":"7","n":2}`)
	if got := taskctl(t, s.env, "find", "7"); strings.Contains(got.errOut, "--new-key") {
		t.Errorf("the correction is offered:\n%s", got.errOut)
	}
	runCases(t, s.env, []commandCase{
		{advised(t, s, "find 7", "it cannot replace the payload") + " --dry-run", command.ExitOK, "DETAIL 2 7 ship IdempotencyKeyReused would be discarded"},
		{advised(t, s, "find 7", "if it is not") + " --replay-settle=0s --dry-run", command.ExitOK, "DETAIL 1 7 ship OutcomeUnknown would be replayed"},
		{advised(t, s, "find 7", "if it is there"), command.ExitOK, "DETAIL 1 7 ship OutcomeUnknown resolved"},
	})
}

func TestNext_ReportsUnreadDeadLetters(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"7"}`)
	const get = "get 7 --queue=shop --error-queue=missing"
	runCases(t, s.env, []commandCase{
		{get, command.ExitOK, "next: if it is there: taskctl resolve 7"},
		{get, command.ExitOK, "--error-queue missing --key=7 next: the last call may have succeeded"},
	})
}

func TestNext_LeadsFromAListToMessagesThatNeverRan(t *testing.T) {
	t.Parallel()
	s := startShop(t, `pack {"id":"7"}`, `ship {"number":"8"}`)
	const list = "dead-letters list --queue=shop"
	runCases(t, s.env, []commandCase{
		{advised(t, s, list+" --key=8", "a message that no worker could read"), command.ExitOK, `{"number":"8"}`},
		{advised(t, s, list, "1 had no handler"), command.ExitOK, "1 7 pack UnknownTaskType replayed"},
	})
}

func TestNext_WarnsOfAReplayThatAPauseHolds(t *testing.T) {
	t.Parallel()
	for advice, want := range map[string]string{"if it corrects": replayMayBeHeld, "once the cause is fixed": "a replay or resolve may be queued"} {
		s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected"}`, `ship {"id":"rejected","n":2}`)
		s.Must(s.OpenCosmos("operator").Types().SetPause(t.Context(), typestate.Pause{Type: "ship", Paused: true, At: time.Now()}))
		runCases(t, s.env, []commandCase{
			{advised(t, s, "find rejected", advice), command.ExitOK, "replayed"},
			{"find rejected", command.ExitOK, want},
		})
	}
}
