package cli

import (
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/taskctl/command"
)

func TestGet_ShowsLabels(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.putShopClaim(t, "first", claim.Claim{Status: claim.StatusCancelled, Labels: map[string]string{"account": "42", "note": "a\x1b[2Jb"}})
	s.expectOnly(t, "get first --queue=shop", command.ExitOK, "label & account=42 | label & note=a", "\x1b[2J")
	s.expectOnly(t, "get first --queue=shop -o json", command.ExitOK, `"labels" | "account": "42"`)
}
