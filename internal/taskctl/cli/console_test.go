package cli

import (
	"strings"
	"testing"

	"oneeffect/internal/taskctl/command"
)

func TestConsole_RejectsBadFlagsBeforeConnecting(t *testing.T) {
	for args, want := range map[string]string{
		"--listen=0.0.0.0:0": "loopback",
		"--listen=:0":        "loopback",
		"--topic=shop":       "--topic & --subscription",
		"--consumer=orders":  "--queue",

		"--oidc-issuer=https://127.0.0.1:1":                                                    "--oidc-audience",
		"--oidc-issuer=https://127.0.0.1:1 --oidc-audience=a":                                  "--sources",
		"--oidc-issuer=https://127.0.0.1:1 --oidc-audience=a --oidc-client=c --sources=orders": "--page-url",
		"--sources=orders --queue=orders":                                                      "--sources & --queue",
		"--sources=orders,shop/subscriptions/":                                                 "--sources & shop/subscriptions/",
	} {
		if got := taskctl(t, nil, strings.Fields("console "+args)...); got.code != command.ExitUsage || !got.names(want) {
			t.Errorf("%s: %+v, want %q", args, got, want)
		}
	}
}
