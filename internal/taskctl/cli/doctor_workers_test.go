package cli

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
	"oneeffect/test/support/prose"
)

func TestDoctor_WarnsOfAConsumerInTwoNamespaces(t *testing.T) {
	s := startExisting(t)
	s.register("w1", registry.Setup{Queue: "orders", Format: "json", Consumer: "orders", Namespace: "live.example"})
	s.register("w2", registry.Setup{Queue: "orders", Format: "json", Consumer: "trial", Namespace: "test.example"})
	s.register("released", registry.Setup{Queue: "orders", Format: "json", Consumer: "orders"})
	if got := taskctl(t, s.env, "doctor"); got.code != command.ExitOK || strings.Contains(got.out, "namespaces") {
		t.Errorf("%+v", got)
	}
	s.register("w3", registry.Setup{Queue: "orders", Format: "json", Consumer: "orders", Namespace: "test.example"})
	s.expect(t, "doctor", command.ExitOK, "orders & namespaces & live.example & test.example", "-consumer & mark-done")
}

// A consumer keeps the keys of a deployment that has left it, so the separation ends only when the other has left too.
func TestDoctor_WarnsUntilBothDeploymentsHaveLeftTheirConsumer(t *testing.T) {
	now := time.Now()
	fleet := registry.Fleet{Now: now}
	deploy := func(namespace, consumer string, ago time.Duration) {
		fleet.Registrations = append(fleet.Registrations, registry.Registration{
			Setup:   registry.Setup{Queue: "orders", Namespace: namespace, Consumer: consumer},
			Workers: []registry.Worker{{StartedAt: now.Add(-ago - time.Hour), LastSeen: now.Add(-ago)}},
		})
	}
	warnings := func(namespace string) []finding {
		var d deployment
		d.addRegistered(fleet.In(namespace), "orders")
		return d.findings
	}
	deploy("test.example", "staging", 0)
	deploy("live.example", "orders", 2*time.Hour)
	deploy("test.example", "orders", 2*time.Hour)
	if got := warnings("live.example"); len(got) != 1 || !prose.Names(got[0].Detail, "test.example & orders & live.example") || !prose.Names(got[0].Remedy, "live.example & mark-done & -consumer") {
		t.Errorf("production, which has stayed: %+v", got)
	}
	if got := warnings("test.example"); len(got) > 0 {
		t.Errorf("staging, which has left: %+v", got)
	}
	deploy("live.example", "production", 0)
	if got := warnings("live.example"); len(got) > 0 {
		t.Errorf("after both have left: %+v", got)
	}
}

func TestDoctor_WarnsOfDifferentRetryQueues(t *testing.T) {
	var d deployment
	live := []registry.Worker{{}}
	fleet := registry.Fleet{Registrations: []registry.Registration{
		{Setup: registry.Setup{Queue: "orders", RetryQueue: "retry-a"}, Workers: live},
		{Setup: registry.Setup{Queue: "orders", RetryQueue: "Retry-A"}, Workers: live},
		{Setup: registry.Setup{Queue: "other", RetryQueue: "retry-b"}, Workers: live},
	}}
	if d.addRegistered(fleet, "orders"); len(d.findings) > 0 {
		t.Errorf("with one retry queue: %+v", d.findings)
	}
	fleet.Registrations[2].Queue = "orders"
	if d.addRegistered(fleet, "orders"); len(d.findings) != 1 || d.findings[0].State != stateWarning || !strings.Contains(d.findings[0].Detail, "retry-b") {
		t.Errorf("with two: %+v", d.findings)
	}
}

func TestDoctor_ReportsTheWorkersDestinations(t *testing.T) {
	stack := startSystem(t, nil, "")
	stack.setUp(t)
	for s, setup := range map[*system]registry.Setup{startExisting(t): {Queue: "orders", Format: "json"}, stack: {Queue: "tasks", Format: registry.FormatTask}} {
		setup.SendTo = []string{"invoices"}
		first, second := s.OpenCosmos("w1").Registrar(setup, "w1", "v1"), s.OpenCosmos("w2").Registrar(setup, "w2", "v1")
		second.SetSendCheck(&registry.SendCheck{Unknown: setup.SendTo})
		s.Must(first.Renew(t.Context()))
		s.Must(second.Renew(t.Context()))
		s.expect(t, "doctor", command.ExitOK, "invoices & not checked")

		first.SetSendCheck(&registry.SendCheck{})
		s.Must(first.Renew(t.Context()))
		s.expect(t, "doctor", command.ExitOK, "invoices & w1")

		second.SetSendCheck(&registry.SendCheck{Rejected: setup.SendTo, Cause: "unauthorized"})
		s.Must(second.Renew(t.Context()))
		s.expect(t, "doctor", command.ExitFailed, "invoices & w2 & unauthorized", "Data Sender", "1 broken")

		s.Must(first.Exit(t.Context()))
		s.Must(second.Exit(t.Context()))
		s.expect(t, "doctor", command.ExitOK, "invoices & not checked")
	}
}

func TestCommands_IgnoreAnotherNamespace(t *testing.T) {
	s := startExisting(t)
	_, address, _ := strings.Cut(s.env.Get("SERVICEBUS_CONNECTION_STRING"), "Endpoint=")
	address, _, _ = strings.Cut(address, ";")
	start := func(id, namespace, consumer string, rejected ...string) *cosmos.Registrar {
		w := s.OpenCosmos(id).Registrar(registry.Setup{Queue: "orders", Format: "json", Consumer: consumer, Namespace: namespace, SendTo: rejected}, id, "v1")
		w.SetSendCheck(&registry.SendCheck{Rejected: rejected})
		s.Must(w.Renew(t.Context()))
		return w
	}
	own := start("a", registry.NamespaceOf(address), "orders")
	s.Must(start("b1", "b.example", "orders").Exit(t.Context()))
	s.expect(t, "doctor", command.ExitOK, "namespaces & b.example")

	start("b2", "b.example", "other", "invoices")
	if got := taskctl(t, s.env, "doctor"); got.code != command.ExitOK || strings.Contains(got.out, "namespaces") {
		t.Errorf("%+v", got)
	}
	if got := taskctl(t, s.env, "dead-letters", "list", "--queue", "orders"); got.code != command.ExitOK {
		t.Errorf("%+v", got)
	}
	s.Must(own.Exit(t.Context()))
	s.expect(t, "smoke --queue orders", command.ExitFailed, "orders & live")
	s.expect(t, "workers", command.ExitOK, "namespace & b.example")
}

func TestDoctor_ShowsWhyAWorkerWouldExit(t *testing.T) {
	s := startExisting(t)
	setup := registry.Setup{Queue: "orders", Format: "json", Key: ".body.id", Consumer: "orders", Types: []string{"ship"}}
	s.register("w1", setup)
	s.expectOnly(t, "doctor", command.ExitOK, "consumer orders & ship & .body.id", "would exit")
	s.Must(s.OpenCosmos("w2").Finder().UpdateIdentity(t.Context(), "orders", "orders", func(id *registry.Identity, _ registry.Fleet) error {
		setup.Namespace, setup.Key = "live.example", ".messageId"
		id.Join(setup, "old.example")
		return nil
	}))
	s.expect(t, "doctor", command.ExitOK, "old.example & --restored | live.example & --same-namespace | w1 & .messageId")
}
