package workersvc

import (
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/handler"
	"oneeffect/internal/wiring/constraints"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/support/prose"
	"oneeffect/test/support/settings"
)

func testEnv(more ...string) process.Environment {
	return append(process.Environment{
		"SERVICEBUS_CONNECTION_STRING=Endpoint=sb://bus.example;SharedAccessKeyName=n;SharedAccessKey=k;UseDevelopmentEmulator=true",
		"COSMOS_KEY=a2V5", "ONEEFFECT_WORKER_COSMOS_ENDPOINT=https://cosmos.example",
		"CRM_URL=https://crm.example", "PRINT_URL=https://print.example",
	}, more...)
}

// ordinary is a step that is never called.
var ordinary = handler.Step{Idempotent: true, KeyWindow: 24 * time.Hour, Timeout: 20 * time.Second}

// configure runs the startup validation without I/O and returns the service and its log.
func configure(t *testing.T, change func(*Config), args ...string) (*Service, string, error) {
	t.Helper()
	cfg, err := Parse(append([]string{"-id=w", "-lock=5m", "-max-delivery=10", "-handlers="}, args...), testEnv(), io.Discard)
	if err != nil {
		return nil, "", err
	}
	change(&cfg)
	var log strings.Builder
	s, err := New(cfg, process.Deps{Log: slog.New(slog.NewTextHandler(&log, nil)), Getenv: testEnv().Get})
	if err != nil {
		return nil, "", err
	}
	defer func() {
		if err := s.close(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	s.handlerFor(t.Context(), cfg.Lock)
	return s, log.String(), nil
}

// withHandler adds a Go handler of the type "t".
func withHandler(steps ...handler.Step) func(*Config) {
	return func(c *Config) { c.Handlers = []*handler.Handler{{Type: "t", Steps: steps}} }
}

func withYAML(text string) func(*Config) {
	return func(c *Config) { c.HandlersYAML = []byte(text) }
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !prose.Names(err.Error(), part) {
			t.Errorf("error = %v, want it to name %q", err, part)
		}
	}
}

func TestConfig_RejectsUnsafeTimingAndSuggestsValidValues(t *testing.T) {
	for arg, want := range map[string]string{
		"-lease=301500ms":       "whole seconds",
		"-challenger-margin=4s": "H2 & -challenger-margin 4s & at least & clock skew 4s",
		"-grace=25s":            "less than & -grace 25s",
		"-lock=301s":            "H1: -lock 5m1s",
		"-owner-margin=1ms":     "H3: -owner-margin 1ms",
		"-renewal=281s":         "H6: -renewal 4m41s",
		"-keep=528h":            "H11: -keep 528h",
		"-key-margin=24h":       "H13: ",
		"-owner-margin=-1m":     "-owner-margin -1m0s: must be positive",
		"-renewal=-1s":          "-renewal -1s: must be positive",
		"-store-timeout=-1s":    "-store-timeout -1s: must be positive",
		"-settle-timeout=-1s":   "-settle-timeout -1s: must be positive",
		"-publish-timeout=-1s":  "-publish-timeout -1s: must be positive",
		"-key-margin=-1m":       "-key-margin -1m0s: must be positive",
	} {
		_, _, err := configure(t, withHandler(ordinary), arg)
		wantError(t, err, want, "or use: ")
		_, suggestion, _ := strings.Cut(fmt.Sprint(err), "or use: ")
		if _, log, err := configure(t, withHandler(ordinary), strings.Fields(arg+" "+suggestion)...); err != nil || strings.Contains(log, "WARN") {
			t.Errorf("%s: the suggestion %q gives %v\n%s", arg, suggestion, err, log)
		}
	}
}

func TestConfig_RejectsALeaseThatStartsNoCall(t *testing.T) {
	args := []string{"-lease=4s", "-renewal=1s", "-store-timeout=2s"}
	_, _, err := configure(t, withHandler(ordinary), args...)
	wantError(t, err, "H6 & t request.timeout 20s & -store-timeout 2s & -lease 4s", "lower -store-timeout & raise -lease", "or use: ")

	short := ordinary
	short.Timeout = time.Second
	if _, _, err := configure(t, withHandler(short), args...); err != nil {
		t.Errorf("a call of one second fits into that lease: %v", err)
	}
}

func TestConfig_WarnsAboutWastefulTiming(t *testing.T) {
	for arg, want := range map[string]string{
		"-renewal=141s":         "H4: 2 × -renewal 2m21s",
		"-store-timeout=60s":    "H5: -store-timeout 1m",
		"-busy-wait=1s":         "H7: -busy-wait 1s",
		"-busy-wait=285s":       "less than -lock 5m",
		"-publish-timeout=141s": "half of -lock 5m",
		"-max-attempts=9":       "H10: -max-attempts 9",
		"-grace=40s":            "H23: t request.timeout 20s",
	} {
		if _, log, err := configure(t, withHandler(ordinary), arg); err != nil || !strings.Contains(log, want) {
			t.Errorf("%s: error %v, log:\n%swant a warning with %q", arg, err, log, want)
		}
	}
}

func TestConfig_DerivesTimingForEveryLock(t *testing.T) {
	file, err := os.ReadFile("../../../handlers.yaml")
	if err != nil {
		t.Fatal(err)
	}
	withSteps := string(file) + `
- type: two.steps
  steps:
    - { name: customer, request: { url: "${CRM_URL}/customers" }, idempotency: { honoured: true, window: 1h }, result: /id }
    - { name: letter, request: { url: "${PRINT_URL}/letters" }, idempotency: { honoured: false }, result: /id }
`
	for lock := 5 * time.Second; lock <= constraints.MaxLock; lock += time.Second + (lock / 5).Truncate(time.Second) {
		s, log, err := configure(t, withYAML(withSteps), "-lock="+lock.String())
		if err != nil {
			t.Fatalf("lock %v: %v", lock, err)
		}
		if lock >= constraints.ShortLock && (s.timing.Takeover() != lock || strings.Contains(log, "WARN")) {
			t.Errorf("lock %v: lease %v, log:\n%s", lock, s.timing.Lease, log)
		}
	}
}

func TestConfig_LeaseFitsExplicitDurations(t *testing.T) {
	for args, want := range map[string]struct {
		lease time.Duration
		warns bool
	}{
		"-lock=15s":                       {lease: 9 * time.Second},
		"-lock=5m":                        {lease: 5 * time.Minute},
		"-lock=15s -lease=15s":            {lease: 15 * time.Second},
		"-lock=15s -store-timeout=1s":     {lease: 9 * time.Second},
		"-lock=15s -store-timeout=2s":     {lease: 12 * time.Second},
		"-lock=15s -renewal=5s":           {lease: 15 * time.Second},
		"-lock=1m -store-timeout=10s":     {lease: time.Minute},
		"-lock=1m -challenger-margin=10s": {lease: 54 * time.Second},
		"-lock=15s -renewal=8s":           {lease: 15 * time.Second, warns: true},
		"-lock=15s -owner-margin=7s":      {lease: 15 * time.Second, warns: true},
		"-lock=1m -renewal=100s":          {lease: 5 * time.Minute, warns: true}, // falls back to release 0.1.0's default lease
		"-lock=15s -owner-margin=10s":     {lease: 5 * time.Minute, warns: true},

		"-lock=15s -renewal=1s -store-timeout=8s": {lease: 5 * time.Minute, warns: true}, // a lease of 15s would start no call
	} {
		s, log, err := configure(t, withHandler(ordinary), strings.Fields(args)...)
		if err != nil {
			t.Errorf("%s: %v", args, err)
		} else if s.timing.Lease != want.lease || strings.Contains(log, "WARN") != want.warns {
			t.Errorf("%s: want %+v, log:\n%s", args, want, log)
		}
	}
}

// Settings that were valid with an earlier release's default lease must still be accepted. In 0.2.0 that lease was as
// long as the lock, and at least 15 s. In 0.1.0 it was 5 minutes.
func TestConfig_AcceptsWhatFitsTheLeaseOfARelease(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	accepted := 0
	for range 100 {
		lock := time.Duration(5+random.IntN(60)) * time.Second
		sometimes := func() time.Duration {
			return time.Duration(random.IntN(2) * random.IntN(int(lock/2))).Truncate(time.Millisecond)
		}
		c := Defaults()
		c.Renewal, c.OwnerMargin, c.StoreLimit = sometimes(), sometimes(), sometimes()
		_, _, derivedErr := c.timing(lock, nil)
		for _, c.Lease = range []time.Duration{max(lock, 15*time.Second), 5 * time.Minute} {
			if released, _, err := c.timing(lock, nil); err == nil {
				if accepted++; derivedErr != nil {
					t.Errorf("%s is valid, but not with a derived lease: %v", released.Flags(), derivedErr)
				}
			}
		}
	}
	if accepted < 100 {
		t.Errorf("only %d configurations were valid", accepted)
	}
}

func TestConfig_KeyWindowNeedsOneTakeoverAndOneCall(t *testing.T) {
	d := ordinary
	d.KeyWindow = 305*time.Second + d.Timeout
	_, _, err := configure(t, withHandler(d))
	wantError(t, err, "H13 & t idempotency.window", "lock duration & 1m")
	d.KeyWindow += time.Second
	if _, _, err := configure(t, withHandler(d)); err != nil {
		t.Error(err)
	}
}

func TestConfig_DefaultsMatchTheDeployment(t *testing.T) {
	s, log, err := configure(t, withYAML(`
- { type: keyed, request: { url: "http://a.example/t" }, idempotency: { honoured: true } }
- { type: keyless, request: { url: "http://a.example/t" }, idempotency: { honoured: false } }
`))
	if err != nil {
		t.Fatal(err)
	}
	for _, difference := range settings.Differences(s.cfg.constraints(s.timing, declarations(s.handlers)), constraints.Defaults()) {
		t.Error(difference)
	}
	if !regexp.MustCompile(`taskctl doctor.*H12.*H28`).MatchString(log) || strings.Contains(log, "H4 ") {
		t.Errorf("the log does not list exactly the unchecked constraints:\n%s", log)
	}
}

func TestConfig_LoopbackCosmosHasNoClockSkew(t *testing.T) {
	for endpoint, valid := range map[string]bool{"http://127.0.0.1:8081": true, "https://localhost:8081/": true, "http://[::1]:8081": true, "http://cosmos:8081": false} {
		if _, _, err := configure(t, withHandler(ordinary), "-challenger-margin=4s", "-cosmos-endpoint="+endpoint); (err == nil) != valid {
			t.Errorf("%s: %v", endpoint, err)
		}
	}
}

func TestParse_FlagOverridesVariable(t *testing.T) {
	env := testEnv("ONEEFFECT_WORKER_SLOTS=3", "ONEEFFECT_WORKER_MAX_ATTEMPTS=5", "ONEEFFECT_ORCHESTRATOR_LISTEN=x")
	c, err := Parse([]string{"-max-attempts=6"}, env, io.Discard)
	if err != nil || c.Slots != 3 || c.MaxAttempts != 6 {
		t.Errorf("slots %d, max attempts %d, error %v; want 3 and 6", c.Slots, c.MaxAttempts, err)
	}
}

func TestParse_ReportsAllErrors(t *testing.T) {
	env := process.Environment{"ONEEFFECT_WORKER_LEASE=long", "ONEEFFECT_WORKER_SLOT=3", "ONEEFFECT_SLOTS=3"}
	_, err := Parse([]string{"-id=a-name-of-25-characters-x", "-slots=0", "extra"}, env, io.Discard)
	wantError(t, err, "-id", "SERVICEBUS_CONNECTION_STRING", "-cosmos-endpoint", "-slots", `"extra" is not a flag`,
		`ONEEFFECT_WORKER_LEASE="long"`, "ONEEFFECT_WORKER_SLOT & not a known", "ONEEFFECT_SLOTS & ONEEFFECT_WORKER_LOG_LEVEL")
	var usage strings.Builder
	if _, err := Parse([]string{"-nonsense"}, testEnv(), &usage); err == nil || !strings.Contains(usage.String(), "-lease") {
		t.Errorf("unknown flag: %v, usage %q", err, usage.String())
	}
}

// A handler is rejected if it has so many steps that their results might not fit in a claim (constraints/H27).
func TestHandlers_StepResultsMustFitInAClaim(t *testing.T) {
	for steps, fits := range map[int]bool{8: true, 200: false} {
		var list []handler.Step
		for n := range steps {
			list = append(list, handler.Step{Name: fmt.Sprint(n), Timeout: time.Millisecond, Idempotent: true, KeyWindow: ordinary.KeyWindow})
		}
		if _, _, err := configure(t, withHandler(list...)); strings.Contains(fmt.Sprint(err), "H27: ") == fits {
			t.Errorf("%d steps: %v", steps, err)
		}
	}
}

func TestHandlers_EntraAuthNeedsAnIdentity(t *testing.T) {
	yaml := withYAML(`[{ type: t, request: { url: "https://crm.example/t" }, idempotency: { honoured: true }, auth: "entra:api://crm/.default" }]`)
	t.Setenv("AZURE_TOKEN_CREDENTIALS", "AzureCLICredential")
	if _, _, err := configure(t, yaml); err != nil {
		t.Error(err)
	}
	t.Setenv("AZURE_TOKEN_CREDENTIALS", "")
	_, _, err := configure(t, yaml)
	wantError(t, err, "AZURE_TOKEN_CREDENTIALS", "t signs in")
}

func TestHandlers_TypeHasOnlyOne(t *testing.T) {
	_, _, err := configure(t, func(c *Config) {
		withHandler(ordinary)(c)
		withYAML(`[{ type: t, request: { url: "https://crm.example/t" }, idempotency: { honoured: true } }]`)(c)
	})
	wantError(t, err, "type t & more than one handler")
}

func TestHandlers_UnsetOptionsGetDefaults(t *testing.T) {
	s, log, err := configure(t, withHandler(handler.Step{Idempotent: true, KeyWindow: time.Hour}))
	if err != nil {
		t.Fatal(err)
	}
	h := s.handlers["t"]
	if h.Timeout() != 20*time.Second || h.Retry != (handler.RetryPolicy{Attempts: 50, BackoffMin: 2 * time.Second, BackoffMax: 5 * time.Minute}) || strings.Contains(log, "WARN") {
		t.Errorf("handler = %+v, log:\n%s", h, log)
	}
}
