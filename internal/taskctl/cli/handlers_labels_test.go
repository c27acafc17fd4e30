package cli

import (
	"os"
	"testing"

	"oneeffect/test/support/prose"
)

func TestHandlers_RenderShowsLabels(t *testing.T) {
	t.Chdir(t.TempDir())
	const file = `- {type: t, request: {url: "http://h/x"}, idempotency: {honoured: true}, labels: {account: .payload.account, shop: .payload.shop}}`
	if err := os.WriteFile("handlers.yaml", []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	got := taskctl(t, nil, "handlers", "render", "t", `{"account":42}`)
	if !prose.Names(got.out, "POST http://h/x") || !prose.Names(got.errOut, "account=42") || !prose.Names(got.errOut, "labels.shop") {
		t.Errorf("got %+v, want the request, one label, and a warning about the other", got)
	}
}
