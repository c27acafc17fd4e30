package cli

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
)

func TestPause_WithoutAnOrchestrator(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	s.expect(t, "types", command.ExitOK, "paused & taskctl workers")
	s.register("w1", registry.Setup{Queue: "orders", Format: "json", Key: ".body.id", Types: []string{"ship"}})
	s.expect(t, "types", command.ExitOK, "ship & active")
	s.expect(t, "pause ship --reason=", command.ExitUsage, "reason & required")
	s.expect(t, "pause ship --reason="+strings.Repeat("r", execution.MaxOperatorReason+1), command.ExitUsage, "reason & characters")
	s.expect(t, "pause ship --reason=r --queue=orders", command.ExitUsage, "--queue & taskctl pause")
	s.expect(t, "pause Ship --reason=r", command.ExitFailed, "Ship & ship", "--early")
	s.expectOnly(t, "types", command.ExitOK, "ship & active", "paused")
	s.expect(t, "resume shp", command.ExitOK, "warning: & shp")

	s.expect(t, "pause ship --reason=audit --id=ada", command.ExitOK, "paused & ada & audit")
	s.expect(t, "types", command.ExitOK, "warning: & ship & key window")
	s.expect(t, "resume ship --orchestrator-url="+s.ListenHTTP(http.NotFoundHandler()), command.ExitFailed, "404")
	for _, line := range []string{"types", "doctor", "smoke"} {
		s.expect(t, line, command.ExitOK, "paused & ada & audit")
	}
	s.expect(t, `smoke --subject ship --message {"id":1}`, command.ExitFailed, "taskctl resume ship")
	if slices.ContainsFunc(s.Hub.Events(0), func(e control.Event) bool { return e.Kind == "enqueued" }) {
		t.Error("a message of a paused type was sent")
	}

	s.expect(t, "resume ship --orchestrator-url=http://"+unusedAddress(t), command.ExitOK, "active", "warning: & database oneeffect")
	s.expect(t, "types", command.ExitOK, "active")
}

func TestDoctor_ReportsAPauseInTheFullStack(t *testing.T) {
	t.Parallel()
	s := startSystem(t, nil, "")
	s.setUp(t)
	s.expect(t, "pause ship --reason=audit --early", command.ExitOK, "paused")
	s.expect(t, "doctor", command.ExitOK, "taskctl resume ship")
}
