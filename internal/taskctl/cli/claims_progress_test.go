package cli

import (
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/taskctl/command"
)

func TestGet_ShowsProgress(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.putShopClaim(t, "first", claim.Claim{Status: claim.StatusCancelled, Progress: "{\"rows\":500,\"at\":\"a\u009b2Jb\"}"})
	s.expectOnly(t, "get first --queue=shop", command.ExitOK, `progress & "rows":500`, "\u009b")
	s.expectOnly(t, "get first --queue=shop -o json", command.ExitOK, `"progress": { | "rows": 500`)
}
