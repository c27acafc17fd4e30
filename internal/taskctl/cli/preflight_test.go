package cli

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"oneeffect/emulator/control"
	"oneeffect/internal/azure/preflight"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/support/prose"
)

func TestPreflight_PassesWithAFallbackAndWithoutTopics(t *testing.T) {
	verdicts := []preflight.Verdict{
		{Probe: "ttl", Holds: true}, {Probe: "change-feed", Holds: true, Fallback: true}, {Probe: "sessions", NotChecked: true, Optional: true},
	}
	var out strings.Builder
	err := (&app{App: command.App{Stdout: &out}}).printPreflight(verdicts)
	if err != nil || !prose.Names(out.String(), "change-feed & fallback | 3 probes & 2 hold & 1 not checked") {
		t.Errorf("error %v after:\n%s", err, &out)
	}
}

func TestPreflight_AdvisesAgainstDeployingOnlyIfAProbeIsBroken(t *testing.T) {
	unknown, broken := preflight.Verdict{Probe: "ttl", Unavailable: "throttled"}, preflight.Verdict{Probe: "etag"}
	for _, c := range []struct {
		verdicts []preflight.Verdict
		next     string
	}{
		{[]preflight.Verdict{unknown}, "throttled & preflight"},
		{[]preflight.Verdict{unknown, broken}, "deploy"},
		{[]preflight.Verdict{broken, unknown}, "deploy"},
	} {
		var out strings.Builder
		err := (&app{App: command.App{Stdout: &out}}).printPreflight(c.verdicts)
		if e, ok := errors.AsType[*command.Error](err); !ok || e.Code != command.ExitFailed || !prose.Names(e.Next, c.next) || prose.Names(e.Next, "deploy & throttled") {
			t.Errorf("%+v: error %#v, want the advice %q", c.verdicts, err, c.next)
		}
		if !prose.Names(out.String(), "ttl & unknown") {
			t.Errorf("ttl is not unknown in:\n%s", &out)
		}
	}
}

func TestPreflight_NamesAKnownGapAndHidesNoOtherFailure(t *testing.T) {
	gap := preflight.Verdict{Probe: "batch-if-match", KnownGap: "defect-302"}
	for next, verdicts := range map[string][]preflight.Verdict{"microsoft-emulators.md": {gap}, "deploy": {{Probe: "ttl"}, gap}} {
		var out strings.Builder
		err := (&app{App: command.App{Stdout: &out}}).printPreflight(verdicts)
		e, ok := errors.AsType[*command.Error](err)
		if !ok || e.Code != command.ExitFailed || !strings.Contains(e.Next, next) || !strings.Contains(e.Error(), gap.KnownGap) || !prose.Names(out.String(), "batch-if-match & known gap") {
			t.Errorf("error %#v, want the advice %q, after:\n%s", err, next, &out)
		}
	}
}

// This test checks only how failed probes are reported, so the emulators reject every probe at once.
// internal/azure/preflight tests the probes themselves, in virtual time.
func TestPreflight_ReportsFailedProbes(t *testing.T) {
	f := fixture.New(t, fixture.Options{ServiceBus: fixture.Deployed(t)})
	env := process.Environment{"SERVICEBUS_CONNECTION_STRING=" + f.ListenServiceBus(), "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + f.ListenHTTP(f.Cosmos)}
	f.Arm(control.Rule{Match: control.Match{Service: "cosmos", Entity: "inventory"}, Do: "answer", Status: http.StatusForbidden})
	env[0] = strings.Replace(env[0], "RootManageSharedAccessKey", "NoManage", 1)
	got := taskctl(t, env, "preflight")
	if got.code != command.ExitFailed || !strings.HasSuffix(got.out, "\npreflight: 32 probes, 0 hold\n") {
		t.Fatalf("exit %d\n%s%s", got.code, got.out, got.errOut)
	}
	for _, text := range []string{"batch-rollback: ", "expected: ", "permission", "every probe"} {
		if !strings.Contains(got.errOut, text) {
			t.Errorf("stderr lacks %q:\n%s", text, got.errOut)
		}
	}
	for _, e := range f.Hub.Events(0) {
		if e.Kind == "enqueued" {
			t.Errorf("a message was sent to %s", e.Entity)
		}
	}
}

func TestPreflight_RequiresBothEndpoints(t *testing.T) {
	if got := taskctl(t, nil, "preflight", "--cosmos-endpoint=https://a.example"); got.code != command.ExitUsage || !strings.Contains(got.errOut, "no Service Bus") {
		t.Errorf("exit %d\n%s", got.code, got.errOut)
	}
}
