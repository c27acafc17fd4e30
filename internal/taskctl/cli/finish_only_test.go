package cli

import (
	"testing"

	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
)

func TestFinishOnly_IsShownAndStopsASmokeMessage(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	s.register("w1", registry.Setup{Queue: "orders", RetryQueue: "retry", FinishOnly: true, Format: "json", Key: ".body.id", Type: "ship", Types: []string{"ship"}})
	s.expect(t, "workers", command.ExitOK, "w1 & live & finish-only")
	s.expect(t, "workers -o json", command.ExitOK, `"finishOnly": true`)
	s.expect(t, "doctor --queue orders", command.ExitOK, "orders & -finish-only")
	s.expect(t, `smoke --queue orders --message {"id":1}`, command.ExitUsage, "-finish-only")
	s.expect(t, "peek --queue orders --format json --key .body.id", command.ExitOK, "messages & 0")
}

// After a rollback, the old consumer's dead letters would wait in a retry queue that no worker reads.
func TestFinishOnly_RejectsAnInheritedReplayOnceTheWorkersHaveStopped(t *testing.T) {
	t.Parallel()
	s := startSystem(t, func(c *broker.Config) {
		c.Queues = append(c.Queues, broker.QueueConfig{Name: "shop"}, broker.QueueConfig{Name: "shop-retry"})
	}, "")
	s.setUp(t)
	s.inherit("o2")
	worker := s.OpenCosmos("w1").Registrar(registry.Setup{Queue: "shop", RetryQueue: "shop-retry", FinishOnly: true, Format: "json", Key: ".body.id", Consumer: "shop", Types: []string{"ship"}}, "w1", "v1")
	s.Must(worker.Renew(s.Context()))
	s.Must(worker.Stop(s.Context()))
	s.expect(t, "dead-letters replay --queue=shop --all --assert-not-applied --reason=r", command.ExitFailed, "o2 & rejected & -finish-only", "warning: & shop-retry")
	s.expectOnly(t, "dead-letters list --queue=shop", command.ExitOK, "o2", "mark-done")
}
