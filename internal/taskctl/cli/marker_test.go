package cli

import (
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
)

func TestMarker_ShowsTheStatusAndEffectOfAnExpiredTask(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"other"}`)
	failed := func(effect string) journal.Journal {
		return journal.Journal{Failure: &journal.Failure{Reason: "DownstreamRejected", Outcome: effect}}
	}
	for key, test := range map[string]struct {
		claim claim.Claim
		want  string
	}{
		"done":   {claim.Claim{Status: claim.StatusCompleted, Fingerprint: "f", Result: &claim.Result{}}, "COMPLETED | applied"},
		"parent": {claim.Claim{Status: claim.StatusCompleted, Fingerprint: "f", Result: &claim.Result{}, Children: claim.Children{Total: 2}}, "COMPLETED | applied"},
		"half":   {claim.Claim{Status: claim.StatusCancelled, Fingerprint: "f", Journal: failed(journal.EffectPartial)}, "CANCELLED | partial"},
		"undone": {claim.Claim{Status: claim.StatusCancelled, Fingerprint: "f", Journal: failed(journal.EffectCompensated)}, "CANCELLED | compensated"},
		"marked": {claim.Claim{Status: claim.StatusCancelled, Cancellation: &claim.Cancellation{By: "ada", DoneElsewhere: true}}, "CANCELLED | done elsewhere"},
	} {
		c := test.claim
		c.ID, c.TaskType, c.Origin = decoder.ClaimID("shop", "ship", key), "ship", &claim.Origin{Consumer: "shop", Type: "ship", Key: key}
		c.Run, c.Fence, c.Version = 1, 1, 1
		_, err := s.OpenCosmos("worker").Claims().Record(c.ID).Create(t.Context(), claim.Marker(&claim.Stored{Claim: c, WrittenAt: time.Now().Add(-claim.DefaultKeep), Age: claim.DefaultKeep}))
		s.Must(err)
		for _, name := range []string{"get", "find", "timeline"} {
			line := name + " " + key + " --queue=shop"
			s.expectOnly(t, line, command.ExitOK, test.want+" | data & expired", "erase", "messages", "yet", "nothing has", "--early", "warning")
			s.expect(t, line+" --output=json", command.ExitOK, `"expired": true`)
		}
	}
}

func TestDoctor_WarnsOfOverdueData(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	c := claim.Claim{ID: "retired", Status: claim.StatusCompleted, Result: &claim.Result{}, Origin: &claim.Origin{Consumer: "old", Key: "7"}, Keep: 1, Version: 1}
	c.HolderWrite.At = time.Now().Add(-3 * time.Hour)
	_, err := s.OpenCosmos("worker").Claims().Record(c.ID).Create(t.Context(), c)
	s.Must(err)
	for _, flags := range [][]string{nil, {"--standalone", "--queue=tasks"}} {
		if got := taskctl(t, s.env, append([]string{"doctor"}, flags...)...); !got.names("-keep & warning & retired") {
			t.Errorf("doctor %q: got %+v", flags, got)
		}
	}
}
