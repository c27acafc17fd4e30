package cli

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
)

func TestUpgrade_RaisesALowerVersionOnce(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.expect(t, "upgrade", command.ExitFailed, `"claims"`)
	s.setUp(t)
	for _, version := range []int{1, 6} {
		s.SetFormat(version)
		s.expect(t, "doctor", command.ExitFailed, fmt.Sprint("format ", version, " & taskctl upgrade"))
		s.expect(t, "upgrade", command.ExitOK, "7 & upgraded")
		s.expect(t, "upgrade -o json", command.ExitOK, `"formatVersion": 7 | "changed": false`)
		s.expect(t, "doctor", command.ExitOK, "0 broken")
	}
	s.SetFormat(8)
	for _, line := range []string{"upgrade", "doctor", "setup"} {
		s.expectOnly(t, line, command.ExitFailed, "format 8 & newer release", "taskctl upgrade")
	}
}

func TestUpgrade_IsRejectedWhileALiveWorkerIsBehind(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	setup := registry.Setup{Service: registry.ServiceWorker, Queue: "orders"}
	s.register("current", setup)
	for id, format := range map[string]int{"third": 0, "sixth": 6} { // release 0.3.0 registers no format
		old := s.OpenCosmos(id).Registrar(setup, id, "v0")
		old.SetBuild(registry.Build{MaxFormat: format})
		s.Must(old.Renew(t.Context()))
	}
	s.SetFormat(3)

	s.expectOnly(t, "upgrade", command.ExitFailed, "third & orders & v0 | sixth & orders & v0", "current & orders")
	s.expect(t, "doctor", command.ExitFailed, "format 3")
	s.Hub.Jump(registry.LiveFor + 5*time.Second)
	s.expect(t, "upgrade", command.ExitOK, "7 & upgraded")
}

// On a database of another format, a command that changes anything names the fix at once. It neither writes nor sends,
// and removes no dead letter. The commands that only read still work.
func TestUpgrade_IsRequiredByEveryChange(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `order {"id":"lost"}`, `approve {"id":"waits"}`, `ship {}`)
	s.SetFormat(6)
	from := s.Hub.Last()
	const on = " --queue=shop --reason=r"
	for _, line := range []string{
		"dead-letters replay --all --replay-settle=0s" + on, "dead-letters discard --all" + on, "resolve rejected --result-ref=r" + on,
		"cancel waits" + on, "cancel later --early --message-type=ship" + on, "erase rejected" + on, "mark-done other --message-type=ship" + on,
		"signal waits approval --queue=shop", "start new ship --queue=shop", "pause ship --reason=r", "setup",
	} {
		before := s.Hub.Last()
		s.expectOnly(t, line, command.ExitFailed, "format 6 & taskctl upgrade", "may have")
		if reads := slices.DeleteFunc(s.Hub.Events(before), func(e control.Event) bool { return e.Key != "~format" }); len(reads) > 20 {
			t.Errorf("%s: read the format %d times, as if it waited for an outage to end", line, len(reads))
		}
	}
	for _, e := range s.Hub.Events(from) {
		if slices.Contains([]string{"create", "replace", "upsert", "patch", "delete"}, e.Operation) && e.Entity == "claims" || e.Kind == "enqueued" {
			t.Errorf("a rejected command made a change: %+v", e)
		}
	}
	s.expect(t, "dead-letters list --queue=shop", command.ExitOK, "rejected | lost | InvalidMessage")
	s.expect(t, "get waits --queue=shop", command.ExitOK, "approval")
}
