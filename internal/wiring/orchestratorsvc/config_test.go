package orchestratorsvc_test

import (
	"io"
	"testing"

	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/support/prose"
	"oneeffect/test/support/settings"
)

// environment has the required connection settings. Parse does not connect.
var environment = process.Environment{
	"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://127.0.0.1:1;SharedAccessKeyName=n;SharedAccessKey=k;UseDevelopmentEmulator=true",
	"COSMOS_KEY=a2V5",
	"ONEEFFECT_ORCHESTRATOR_COSMOS_ENDPOINT=http://127.0.0.1:1",
}

func TestParse_RejectsInvalidSettings(t *testing.T) {
	if _, err := orchestratorsvc.Parse([]string{"-id=o"}, environment, io.Discard); err != nil {
		t.Errorf("the defaults: %v", err)
	}
	for flag, want := range map[string]string{
		"-listen=0.0.0.0:8080":           "-oidc-issuer and -oidc-audience",
		"-listen=[::]:8080":              "loopback",
		"-listen=example:8080":           "loopback",
		"-listen=8080":                   "host:port",
		"-oidc-issuer=https://i.example": "-oidc-audience",
		"-oidc-audience=a":               "-oidc-issuer",
		"-slots=0":                       "-slots",
		"-send-timeout=30s":              "H17 & -send-timeout 30s & less than & -relay-age 30s",
		"-grace=25s":                     "H23 & -store-timeout 10s & -settle-timeout 10s & = 25s & less than & -grace 25s",
		"-relay-period=0s":               "-relay-period",
		"-max-message=0":                 "-max-message",
		"-lock=-1s":                      "-lock",
		"-lock=301s":                     "H1 & -lock 5m1s & at most 5m",
		"-send-timeout=-1s":              "-send-timeout",
		"-settle-timeout=0s":             "-settle-timeout",
		"-store-timeout=0s":              "-store-timeout",
		"-reconcile-period=16m":          "H19 & -reconcile-period 16m & at most & -reconcile-age 15m",
		"-reconcile-age=0s":              "-reconcile-age",
		"-challenger-margin=-1s":         "-challenger-margin",
		"-lease=1500ms":                  "-lease",
		"-keep=20m":                      "H20",
		"-id=a-name-that-is-too-long-x":  "-id",
	} {
		_, err := orchestratorsvc.Parse([]string{"-id=o", flag}, environment, io.Discard)
		if err == nil || !prose.Names(err.Error(), want) {
			t.Errorf("%s: %v, want an error about %s", flag, err, want)
		}
	}
}

func TestDefaults_MatchDeploymentDefaults(t *testing.T) {
	s, err := orchestratorsvc.Parse([]string{"-id=o", "-cosmos-endpoint=https://account.documents.azure.com"}, environment, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	for _, difference := range settings.Differences(s.Constraints(), constraints.Defaults()) {
		t.Error(difference)
	}
}
