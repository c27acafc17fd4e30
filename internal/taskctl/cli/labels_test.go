package cli

import (
	"testing"

	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
)

func TestDeadLetters_SelectsByLabel(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `nosuch {"id":"unlabelled"}`)
	record := s.OpenCosmos("worker").Claims().Record(decoder.ClaimID("shop", "ship", "rejected"))
	stored, err := record.Read(t.Context())
	s.Must(err)
	stored.Claim.Labels = map[string]string{"account": "42"}
	_, err = record.Replace(t.Context(), stored.Claim, stored.ETag)
	s.Must(err)

	s.expectOnly(t, "dead-letters list --queue=shop", command.ExitOK, "rejected | unlabelled")
	s.expectOnly(t, "dead-letters list --queue=shop --label=account=42", command.ExitOK, "rejected", "unlabelled")
	s.expectOnly(t, "dead-letters list --queue=shop --label=account=42 --causes", command.ExitOK, "DownstreamRejected & --label & account=42", "nosuch")
	s.expectOnly(t, "dead-letters replay --queue=shop --label=account=7 --reason=r", command.ExitOK, "no dead letter", "rejected")
	s.expectOnly(t, "dead-letters discard --queue=shop --label= --reason=r", command.ExitUsage, "--label")
	s.expectOnly(t, "dead-letters discard --label=account=42 --reason=r", command.ExitUsage, "--label | --queue")
	s.expectOnly(t, "dead-letters discard --queue=shop --label=account=42 --reason=r", command.ExitOK, "rejected & discarded", "unlabelled")
	s.expectOnly(t, "dead-letters list --queue=shop", command.ExitOK, "unlabelled", "DownstreamRejected")
}
