package cli

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/test/support/prose"
)

// advised runs a command, and returns the arguments of the first command that it suggests in a line that names want.
func advised(t *testing.T, s *system, args, want string) string {
	t.Helper()
	got := taskctl(t, s.env, strings.Fields(args)...)
	for line := range strings.Lines(got.errOut) {
		if _, suggested, ok := strings.Cut(line, " taskctl "); ok && prose.Names(line, want) {
			return strings.NewReplacer("<TEXT>", "checked", "<REF>", "tray/7").Replace(strings.TrimSpace(suggested))
		}
	}
	t.Fatalf("%s suggests no command for %q: %+v", args, want, got)
	return ""
}

func TestNext_OffersTheNewestCorrection(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected","n":2}`, `ship {"id":"rejected","n":3}`, `ship {"id":"4"}`, `ship {"id":"4","n":2}`)
	for _, read := range []string{"find rejected", "find rejected --queue=shop", "get rejected --queue=shop"} {
		runCases(t, s.env, []commandCase{
			{advised(t, s, read, "2 & dead-letters list"), command.ExitOK, "#2 & rejected & IdempotencyKeyReused"},
			{advised(t, s, read, "dead-letters show") + " --body", command.ExitOK, `"n":3`},
			{advised(t, s, read, "--new-key") + " --dry-run", command.ExitOK, "#3 & IdempotencyKeyReused & would be replayed"},
			{advised(t, s, read, "dead-letters discard --sequence #3") + " --dry-run", command.ExitOK, "#3 & IdempotencyKeyReused & would be discarded"},
			{advised(t, s, read, "dead-letters replay rejected") + " --dry-run", command.ExitOK, "#1 & DownstreamRejected & would be replayed"},
		})
	}
	runCases(t, s.env, []commandCase{
		{"dead-letters replay --key=rejected --failure=IdempotencyKeyReused --new-key --queue=shop --reason=r", command.ExitFailed, "#2 & #3 & key"},
		{advised(t, s, "find rejected", "dead-letters discard --sequence #1,#2"), command.ExitOK, "#1 & discarded & checked | #2 & discarded"},
	})
	runCases(t, s.env, []commandCase{{advised(t, s, "find rejected", "--new-key"), command.ExitOK, "#3 & replayed"}})
}

func TestNext_OffersNoCorrectionAfterAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"7"}`, `ship {"id":"7","n":2}`)
	if got := taskctl(t, s.env, "find", "7"); strings.Contains(got.errOut, "--new-key") {
		t.Errorf("the correction is offered:\n%s", got.errOut)
	}
	runCases(t, s.env, []commandCase{
		{advised(t, s, "find 7", "dead-letters discard") + " --dry-run", command.ExitOK, "#2 & IdempotencyKeyReused & would be discarded"},
		{advised(t, s, "find 7", "--assert-not-applied") + " --replay-settle=0s --dry-run", command.ExitOK, "#1 & OutcomeUnknown & would be replayed"},
		{advised(t, s, "find 7", "taskctl resolve"), command.ExitOK, "#1 & OutcomeUnknown & resolved"},
	})
}

func TestNext_ReportsUnreadDeadLetters(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"7"}`)
	const get = "get 7 --queue=shop --error-queue=missing"
	s.expect(t, get, command.ExitOK, "taskctl resolve 7", "taskctl dead-letters list & --error-queue missing --key=7")
}

func TestNext_LeadsFromAListToMessagesThatNeverRan(t *testing.T) {
	t.Parallel()
	s := startShop(t, `pack {"id":"7"}`, `ship {"number":"8"}`)
	const list = "dead-letters list --queue=shop"
	runCases(t, s.env, []commandCase{
		{advised(t, s, list+" --key=8", "--failure InvalidMessage"), command.ExitOK, `{"number":"8"}`},
		{advised(t, s, list, "1 & --failure UnknownTaskType"), command.ExitOK, "#1 & 7 & pack & replayed"},
	})
}

func TestNext_OffersNothingElseWhileARunIsQueued(t *testing.T) {
	t.Parallel()
	const replay = "dead-letters replay --queue=shop --reason=r "
	for advice, other := range map[string]struct{ flags, want string }{
		"--new-key":                    {"--all", deadletter.ErrSuperseded.Error()},
		"dead-letters replay rejected": {"--sequence=2 --new-key --dry-run", "#2 & queued"},
	} {
		s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected","n":2}`, `ship {"id":"rejected","n":3}`)
		s.expectOnly(t, advised(t, s, "find rejected", advice), command.ExitOK, "replayed", "queued")
		s.expectOnly(t, "find rejected", command.ExitOK, runQueued, "dead-letters replay")
		s.expectOnly(t, replay+other.flags, command.ExitOK, other.want, "DownstreamRejected & replayed")
		s.expectOnly(t, "dead-letters discard --all --queue=shop --reason=r", command.ExitOK, "discarded")
		s.expectOnly(t, "find rejected", command.ExitOK, runQueued, "dead-letters replay")
	}
}

func TestNext_WaitsForTheStepsAfterAResolve(t *testing.T) {
	t.Parallel()
	s := startShop(t, `order {"id":"7"}`)
	s.expectOnly(t, `resolve 7 --queue=shop --result-ref=r --value={"chargeId":"1"} --reason=r`, command.ExitOK, "resolved & remaining & ship")
	s.expectOnly(t, "find 7", command.ExitOK, runQueued, "dead-letters", "taskctl resolve")
}

func TestNext_IgnoresADuplicateOfAReplacedPayload(t *testing.T) {
	t.Parallel()
	const replaced = `{"id":"rejected","n":0}`
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected","n":2}`, "ship "+replaced)
	record := s.OpenCosmos("worker").Claims().Record(decoder.ClaimID("shop", "ship", "rejected"))
	stored, err := record.Read(t.Context())
	s.Must(err)
	fingerprint, err := claim.Fingerprint("", []byte(replaced))
	s.Must(err)
	stored.Claim.Repairs = []claim.Repair{{Run: 1, Fingerprint: fingerprint}}
	_, err = record.Replace(t.Context(), stored.Claim, stored.ETag)
	s.Must(err)

	s.expectOnly(t, advised(t, s, "find rejected", "dead-letters show")+" --body", command.ExitOK, `"n":2`)
	s.expectOnly(t, "dead-letters show --sequence=3 --queue=shop", command.ExitOK, "duplicate")
	got := replayConflicts(t, s)
	if got.code != command.ExitOK || strings.Count(got.out, "replayed") != 1 || !got.names("#2 & replayed | skipped 1 & repair") {
		t.Errorf("got %+v, want only the correction replayed", got)
	}
}

func replayConflicts(t *testing.T, s *system) result {
	t.Helper()
	return taskctl(t, s.env, "dead-letters", "replay", "--verdict=payload conflict", "--new-key", "--queue=shop", "--reason=r")
}

func TestReplay_NeverChoosesBetweenCorrections(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected","n":2}`, `ship {"id":"rejected","n":3}`, `ship {"id":"rejected", "n":3}`)
	if got := replayConflicts(t, s); got.code != command.ExitFailed || strings.Contains(got.out, "replayed") {
		t.Errorf("got %+v, want nothing replayed", got)
	}
	const replay = "dead-letters replay --new-key --queue=shop --reason=r --sequence="
	runCases(t, s.env, []commandCase{
		{replay + "1,3", command.ExitFailed, "#1 & #3 & key"},
		{replay + "2,3,4", command.ExitFailed, "#2 & #3 & #4 & key"},
		{replay + "3,4", command.ExitOK, "#4 & replayed"},
	})
}

func TestNext_OffersADeadLetterThatRemainsAfterADiscard(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected"}`)
	s.expectOnly(t, "dead-letters discard --sequence=1 --queue=shop --reason=r", command.ExitOK, "discarded")
	for _, read := range []string{"find rejected", "get rejected", "dead-letters show rejected", "dead-letters list", "dead-letters replay --sequence=2 --dry-run"} {
		s.expectOnly(t, read+" --queue=shop", command.ExitOK, deadletter.WhyDiscarded)
	}
	runCases(t, s.env, []commandCase{
		{"dead-letters replay --all --queue=shop --reason=r", command.ExitOK, "skipped 1 & discarded"},
		{"dead-letters replay --failure=DownstreamRejected --queue=shop --reason=r", command.ExitOK, "skipped 1 & discarded"},
		{"find rejected", command.ExitOK, "taskctl cancel rejected --queue shop"},
	})
	s.expectOnly(t, advised(t, s, "find rejected", "dead-letters replay rejected"), command.ExitOK, "replayed")
}

func TestReplay_SkipsTheCorrectionOfADiscardedTask(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected","n":2}`)
	s.expectOnly(t, "dead-letters discard --sequence=1 --queue=shop --reason=r", command.ExitOK, "discarded")
	if got := replayConflicts(t, s); strings.Contains(got.out, "replayed") || !got.names("skipped 1 & discarded") {
		t.Errorf("got %+v, want the correction skipped", got)
	}
}

func TestNext_OffersOnlyARepairAfterALostRepair(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`)
	manager := claim.Manager{Store: s.OpenCosmos("operator").Claims(), Timeout: time.Minute}
	s.Must(manager.RecordQueuedRun(t.Context(), decoder.ClaimID("shop", "ship", "rejected"), claim.RunRequest{Run: 2, Repair: []byte("lost")}))
	s.Hub.Jump(claim.OverdueAfter + time.Minute)
	s.expectOnly(t, "find rejected", command.ExitOK, "dead-letters replay rejected --queue shop --payload '@FILE'", "dead-letters replay rejected --queue shop --reason")
	const replay = "dead-letters replay rejected --queue=shop --reason=r"
	s.expectOnly(t, replay, command.ExitFailed, "#1 & repair")
	s.expectOnly(t, replay+` --payload={"id":"rejected"}`, command.ExitOK, "replayed")
}

func TestReplay_RunsAnOldPayloadOnlyAsARepair(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `ship {"id":"rejected"}`)
	const replay = "dead-letters replay --queue=shop --reason=r "
	s.expectOnly(t, replay+`--sequence=1 --payload={"id":"rejected","n":2}`, command.ExitOK, "replayed")
	s.expectOnly(t, "dead-letters list --queue=shop --output=json", command.ExitOK, `"why": & repair`)
	s.expectOnly(t, replay+"--all", command.ExitOK, "skipped 1 & repair", "DownstreamRejected & replayed")
	s.expectOnly(t, replay+"--sequence=2", command.ExitFailed, "#2 & rejected & repair")
	s.expectOnly(t, replay+`--sequence=2 --payload={"id":"rejected"}`, command.ExitOK, "DownstreamRejected & replayed")
}

func TestNext_PointsToADeadLetteredReplay(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`)
	s.expectOnly(t, "dead-letters replay rejected --queue=shop --reason=r", command.ExitOK, "replayed")
	receiver, err := s.ServiceBusSDK("explorer").NewReceiverForQueue("shop", nil)
	s.Must(err)
	replays, err := receiver.ReceiveMessages(t.Context(), 1, nil)
	s.Must(err)
	s.Must(receiver.DeadLetterMessage(t.Context(), replays[0], nil))
	s.Must(receiver.Close(t.Context()))
	runCases(t, s.env, []commandCase{{advised(t, s, "find rejected", "dead-letters show"), command.ExitOK, "#2 | key & rejected"}})
}

func TestSignal_IsAcceptedWhileARunIsQueued(t *testing.T) {
	t.Parallel()
	s := startShop(t, `approve {"id":"7"}`)
	record := s.OpenCosmos("worker").Claims().Record(decoder.ClaimID("shop", "approve", "7"))
	stored, err := record.Read(t.Context())
	s.Must(err)
	stored.Claim.Status, stored.Claim.Failure = claim.StatusFailed, &journal.Failure{Reason: message.HandlerChanged}
	queued, _ := claim.QueueRun(&stored.Claim, 0, claim.RunRequest{Run: 2})
	_, err = record.Replace(t.Context(), queued, stored.ETag)
	s.Must(err)
	s.expectOnly(t, `signal 7 approval {"approved":true} --queue=shop`, command.ExitOK, "accepted | FAILED", "resolve")
}
