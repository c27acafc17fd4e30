package projectorsvc

import (
	"io"
	"strings"
	"testing"

	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/support/prose"
	"oneeffect/test/support/settings"
)

// environment has the required connection settings, with addresses on which nothing listens.
var environment = process.Environment{
	"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://127.0.0.1:1;SharedAccessKeyName=n;SharedAccessKey=k;UseDevelopmentEmulator=true",
	"COSMOS_KEY=a2V5",
	"ONEEFFECT_PROJECTOR_COSMOS_ENDPOINT=http://127.0.0.1:1",
}

func TestParse_RejectsInvalidSettings(t *testing.T) {
	if _, err := Parse([]string{"-id=p", "-listen=0.0.0.0:8083"}, environment, io.Discard); err != nil {
		t.Errorf("the defaults, offered to a network: %v", err) // a public address is allowed, because webhooks are signed
	}
	for flag, want := range map[string]string{
		"-listen=8083":                  "host:port",
		"-slots=0":                      "-slots",
		"-webhook-slots=0":              "-webhook-slots",
		"-webhook-body=0":               "-webhook-body",
		"-webhook-body=2097152":         "-webhook-body 2097152 & at most 1048576",
		"-grace=25s":                    "H23 & -store-timeout 10s & -settle-timeout 10s & = 25s & less than & -grace 25s",
		"-lock=301s":                    "H1 & -lock 5m1s & at most 5m",
		"-lock=0s":                      "-lock",
		"-settle-timeout=0s":            "-settle-timeout",
		"-store-timeout=0s":             "-store-timeout",
		"-keep-receipts=34d":            "-keep-receipts",
		"-keep-receipts=816h":           "H22 & -keep-receipts 816h & at least & -reservation-ttl 336h & -reservation-replay-age 504h & 840h",
		"-reservation-ttl=0s":           "-reservation-ttl",
		"-reservation-replay-age=-1s":   "-reservation-replay-age",
		"-webhook-retry=1440h":          "H22 & -webhook-retry 1440h & less than & -keep-receipts 1440h",
		"-id=a-name-that-is-too-long-x": "-id",
	} {
		_, err := Parse([]string{"-id=p", flag}, environment, io.Discard)
		if err == nil || !prose.Names(err.Error(), want) {
			t.Errorf("%s: %v, want an error about %s", flag, err, want)
		}
	}
}

func TestParse_DefaultsMatchConstraints(t *testing.T) {
	s, err := Parse([]string{"-id=p"}, environment, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for _, difference := range settings.Differences(s.constraints(), constraints.Defaults()) {
		t.Error(difference)
	}
}

func TestParse_ReadsWebhookSecretsWithoutPrintingThem(t *testing.T) {
	const good = "0123456789abcdef"
	s, err := Parse([]string{"-id=p"}, append(environment, "WEBHOOK_SECRET_BILLING="+good, "WEBHOOK_SECRET_BILLING_EU="+good+"1 "+good+"2", "WEBHOOK_SECRET_NOT=", "WEBHOOK_SECRET_BLANK= "), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	if len(s.Secrets) != 2 || string(s.Secrets["billing"][0]) != good || len(s.Secrets["billing-eu"]) != 2 || string(s.Secrets["billing-eu"][1]) != good+"2" {
		t.Errorf("sources: %d, secrets of billing-eu: %d", len(s.Secrets), len(s.Secrets["billing-eu"]))
	}
	for variable, want := range map[string]string{
		"WEBHOOK_SECRET_=" + good:               "WEBHOOK_SECRET_ & source name",
		"WEBHOOK_SECRET_A__B=" + good:           "WEBHOOK_SECRET_A__B & source name",
		"WEBHOOK_SECRET_A.B=" + good:            "WEBHOOK_SECRET_A.B & source name",
		"WEBHOOK_SECRET_A=hunter2":              "7 bytes & at least 16",
		"WEBHOOK_SECRET_A=" + good + " hunter2": "7 bytes",
	} {
		_, err := Parse([]string{"-id=p"}, append(environment, variable), io.Discard)
		if err == nil || !prose.Names(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v, want an error about %s", variable, err, want)
		}
	}
}
