package cli

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
)

const resolvedReserve = `"reserve" & res-1 & Idempotency-Key: key-1`

// resolvedWith returns a compensating workflow whose first step an operator resolved with value.
func resolvedWith(value string, later ...journal.Entry) journal.Journal {
	reserve := journal.Entry{Name: "reserve", Ref: "res-1", Value: value, Expects: journal.Example{JSON: `{"id":"","status":""}`}}
	j := journal.Journal{
		Plan: journal.Plan{Workflow: true, Idempotent: true}, Resolutions: []journal.Resolution{{Step: "reserve"}},
		Workflow: &journal.Workflow{Undoing: "no carrier", Entries: append([]journal.Entry{reserve}, later...)},
	}
	j.NoteSent("o1", "reserve", handler.Sent{Key: "key-1", KeyIn: "Idempotency-Key"})
	return j
}

func TestFind_AsksToCheckTheCompensationOfAResolvedStep(t *testing.T) {
	t.Parallel()
	for _, value := range []string{`{}`, `{"status":"ok"}`, `{"id":"res-1"}`} {
		j := resolvedWith(value, journal.Entry{Name: "release", Kind: journal.KindUndo, Undoes: 1})
		j.EndFailed()
		j.Fail(journal.Failure{Reason: message.WorkflowFailed, Outcome: j.Effect()})
		for source, got := range findOnBothSources(t, "o1", j) {
			want := resolvedReserve + " & operator & downstream | taskctl dead-letters discard o1" + source + " --reason <TEXT>"
			if !got.names(want) || got.lines("taskctl") != 1 {
				t.Errorf("%s: got %+v, want %q and no other command for this task", value, got, want)
			}
		}
	}
}

func TestFind_NamesBothAResolvedAndAnUncompensatedStep(t *testing.T) {
	t.Parallel()
	j := resolvedWith(`{"id":"res-1"}`, journal.Entry{Name: "charge", Ref: "ch-1"}, journal.Entry{Name: "release", Kind: journal.KindUndo, Undoes: 1})
	j.EndFailed()
	j.Fail(journal.Failure{Reason: message.WorkflowFailed, Outcome: j.Effect()})
	for _, got := range findOnBothSources(t, "o1", j) {
		for _, want := range []string{resolvedReserve, "charge & ch-1", "taskctl dead-letters replay"} {
			if !got.names(want) {
				t.Errorf("got %+v, want %q", got, want)
			}
		}
	}
}

func TestFind_PrintsTheResolveOfAFailedCompensationOfAResolvedStep(t *testing.T) {
	t.Parallel()
	for _, stored := range []bool{false, true} {
		j := resolvedWith(`{}`)
		j.Plan = journal.NextStep(handler.Step{Name: "release", Idempotent: true}, 1)
		j.Fail(journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectPartial, StoredRejection: stored})
		for source, got := range findOnBothSources(t, "o1", j) {
			want := "taskctl resolve o1" + source + " --step release --result-ref <REF> --reason <TEXT>"
			if !got.names(resolvedReserve+" & operator | "+want) || strings.Contains(got.errOut, "--new-key") != stored {
				t.Errorf("stored %t: got %+v, want %q", stored, got, want)
			}
		}
	}
}

func TestFind_WarnsThatGivingUpAbandonsALaterCompensation(t *testing.T) {
	t.Parallel()
	j := resolvedWith(`{"id":"res-1"}`, journal.Entry{Name: "charge", Ref: "ch-1"}, journal.Entry{Name: "release", Kind: journal.KindUndo, Undoes: 1})
	j.Plan = journal.NextStep(handler.Step{Name: "refund", Idempotent: true}, 2)
	j.Fail(journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectPartial})
	for source, got := range findOnBothSources(t, "o1", j) {
		if want := "compensations & " + stopCommand(source); !got.names(want) {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}

func TestFind_PrintsTheValueFlagWithoutAnExample(t *testing.T) {
	t.Parallel()
	j := journal.Journal{Workflow: &journal.Workflow{}}
	j.Begin(journal.NextStep(handler.Step{Name: "reserve", NeedsValue: true}, 0), time.Now())
	j.Fail(journal.Failure{Reason: message.OutcomeUnknown, Outcome: journal.EffectUnknown})
	for _, got := range findOnBothSources(t, "o1", j) {
		if want := "--step reserve --result-ref <REF> --value VALUE"; !strings.Contains(got.errOut, want) {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}

// startShopWith starts the queue "shop" with one dead letter, whose claim has the given journal.
func startShopWith(t *testing.T, j journal.Journal) *system {
	s := startShop(t, `ship {"id":"rejected"}`)
	s.setJournal(t, "rejected", j)
	return s
}

func (s *system) setJournal(t *testing.T, key string, j journal.Journal) {
	record := s.OpenCosmos("worker").Claims().Record(decoder.ClaimID("shop", "ship", key))
	stored, err := record.Read(t.Context())
	s.Must(err)
	stored.Claim.Journal = j
	_, err = record.Replace(t.Context(), stored.Claim, stored.ETag)
	s.Must(err)
}

func TestDiscard_ShowsTheCheckOfAResolvedStep(t *testing.T) {
	t.Parallel()
	j := resolvedWith(`{"id":"res-1"}`, journal.Entry{Name: "release", Kind: journal.KindUndo, Undoes: 1})
	j.EndFailed()
	j.Fail(journal.Failure{Reason: message.DownstreamRejected, Outcome: j.Effect()})
	s := startShopWith(t, j)
	s.registerTaskWorker()

	const discard, check = "dead-letters discard --queue=shop --reason=r ", `"reserve" & downstream`
	s.expectOnly(t, discard+"--all", command.ExitOK, "skipped 1 & inert & compensation", "warning:")
	s.expectOnly(t, discard+"--failure=DownstreamRejected --dry-run", command.ExitOK, check, "skipped")
	s.expectOnly(t, discard+"--failure=DownstreamRejected", command.ExitOK, check, "skipped")
	s.expectOnly(t, "find rejected --queue=shop", command.ExitOK, check, "dead-letters discard")

	o, env := startOrchestrator(t, "o1", j.Failure.Reason)
	o.PutClaim("o1", func(c *claim.Claim) { c.Status, c.Journal = claim.StatusFailed, j })
	s.env = append(s.env, env...)
	s.expectOnly(t, "dead-letters discard o1 --reason=r", command.ExitOK, check)
	s.expectOnly(t, "find o1", command.ExitOK, check, "dead-letters discard")
}

func TestDiscard_SkipsTheFailedCompensationOfAResolvedStep(t *testing.T) {
	t.Parallel()
	j := resolvedWith(`{"id":"res-1"}`)
	j.Plan = journal.NextStep(handler.Step{Name: "release", Idempotent: true}, 1)
	j.Fail(journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectPartial})
	s := startShopWith(t, j)
	s.expectOnly(t, "dead-letters discard --queue=shop --reason=r --all", command.ExitOK, "skipped 1 & compensations", "#1 & discarded")
}

func TestGet_ShowsTheReasonOfAResolveOnAnExistingQueue(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"7"}`)
	s.expectOnly(t, "resolve 7 --queue=shop --result-ref=r --reason=at-the-carrier", command.ExitOK, "resolved & unknown | "+resolvedNote)
	s.expectOnly(t, "get 7 --queue=shop", command.ExitOK, "resolved & at-the-carrier")

	// A resolve stores its reason in the result's field "resolved". If a handler's own result has such a field, get
	// must not show it as an operator's reason.
	result, err := claim.NewResult("r", []byte(`{"resolved":"yes"}`), "")
	s.Must(err)
	s.putShopClaim(t, "8", claim.Claim{Status: claim.StatusCompleted, Result: &result, Attempts: []claim.Attempt{{Fence: 1, End: claim.EndCompleted}}})
	s.expectOnly(t, "get 8 --queue=shop", command.ExitOK, "COMPLETED", "resolved")
}
