package cli

import (
	"net/http"
	"strings"
	"testing"

	"oneeffect/test/support/prose"
)

func TestList_WarnsOnStandardErrorOnly(t *testing.T) {
	const rows = `"executions":[{"executionId":"a","type":"t","status":"FAILED","run":1}],"next":"/v1/executions?after=x"`
	for fields, want := range map[string]string{
		`"order":"newest first","warning":"the list is stale"`: "warning: & the list is stale",
		`"order":"none"`: "warning: & 1 & unordered",
	} {
		for _, format := range []string{"table", "json"} {
			current, _ := stubAPI(t, http.StatusOK, "application/json", `{`+rows+`,"order":"newest first"}`)
			doubtful, _ := stubAPI(t, http.StatusOK, "application/json", `{`+rows+`,`+fields+`}`)
			base, got := taskctl(t, current, "list", "--limit", "1", "-o", format), taskctl(t, doubtful, "list", "--limit", "1", "-o", format)
			if got.code != 0 || got.out != base.out || !prose.Names(got.errOut, want) || got.lines("warning:") != 1 || strings.Contains(base.errOut, "warning") {
				t.Errorf("%s as %s: %+v, want %+v with %q", fields, format, got, base, want)
			}
		}
	}
}
