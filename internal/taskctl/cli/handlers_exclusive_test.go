package cli

import (
	"os"
	"strings"
	"testing"

	"oneeffect/test/support/prose"
)

func TestHandlers_RenderChecksTheExclusiveKey(t *testing.T) {
	t.Chdir(t.TempDir())
	const file = `- {type: t, request: {url: "http://h/x"}, idempotency: {honoured: true}, limits: {exclusive: '"a:" + .payload.account'}}`
	if err := os.WriteFile("handlers.yaml", []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := taskctl(t, nil, "handlers", "render", "t", `{"account":"acme"}`); !prose.Names(got.out, "POST http://h/x") || !strings.Contains(got.errOut, "a:acme") {
		t.Errorf("with a key: %+v", got)
	}
	if got := taskctl(t, nil, "handlers", "render", "t", `{"account":42}`); got.out != "" || !strings.Contains(got.errOut, "cannot add") {
		t.Errorf("with a number: %+v", got)
	}
	if got := taskctl(t, nil, "handlers", "render", "t", `{}`); got.out != "" || !prose.Names(got.errOut, ".payload.account & limits.exclusive") {
		t.Errorf("without a key: %+v", got)
	}
}
