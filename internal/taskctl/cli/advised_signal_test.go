package cli

import (
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
	"oneeffect/test/fixture/services"
)

// No command that find prints stores a second signal, however often it is run.
func TestFind_AdvisesASignalOnceAndWakesWithoutAnother(t *testing.T) {
	t.Parallel()
	s := startShop(t, `approve {"id":"7"}`)
	db := s.OpenCosmos("operator")
	refusal := s.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "answer", Condition: "amqp:unauthorized-access"})
	signal := strings.Replace(advised(t, s, "find 7", "taskctl signal"), "VALUE", `{"approved":true}`, 1)
	for range 2 {
		s.expectOnly(t, signal, command.ExitUnreachable, "signal is stored")
	}
	s.Disarm(refusal)
	s.expectOnly(t, "find 7", command.ExitOK, "arrived", "taskctl signal")

	s.Hub.Jump(2 * time.Minute)
	wake := advised(t, s, "find 7", "taskctl signal & --repeat")
	s.Must(db.Types().SetPause(t.Context(), typestate.Pause{Type: "approve", Paused: true, At: time.Now()}))
	s.expectOnly(t, "find 7", command.ExitOK, "taskctl resume approve", "taskctl signal")
	s.Must(db.Types().SetPause(t.Context(), typestate.Pause{Type: "approve", At: time.Now().Add(-time.Hour)}))

	runCases(t, s.env, []commandCase{
		{wake + "x", command.ExitFailed, `no stored signal "approval"`},
		{wake + " true", command.ExitUsage, "--repeat | VALUE"},
		{wake, command.ExitOK, "already accepted"},
	})
	if oldest, err := services.Open(s.Fixture, "operator").ServiceBus.Oldest(t.Context(), "shop"); err != nil || oldest.IsZero() {
		t.Errorf("no wake-up is queued: %v", err)
	}
	stored, err := db.Claims().Record(decoder.ClaimID("shop", "approve", "7")).Read(t.Context())
	if err != nil || len(stored.Claim.Signals) != 1 {
		t.Errorf("signals: %+v, %v", stored.Claim.Signals, err)
	}
}

func TestFindAndGet_ShowNoEffectForAClaimThatOnlyHoldsASignal(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	task := claim.Execution{ID: decoder.ClaimID("shop", "", "8"), TaskType: "approve", Run: 1, Origin: &claim.Origin{Consumer: "shop", Key: "8"}}
	manager := claim.Manager{Store: s.OpenCosmos("operator").Claims(), Timeout: time.Minute}
	_, err := manager.Signal(t.Context(), task, journal.Signal{ID: "s", Name: "approval", Value: "true", At: time.Now()})
	s.Must(err)
	for _, read := range []string{"find 8 --queue=shop", "get 8 --queue=shop"} {
		s.expectOnly(t, read, command.ExitOK, "RUNNING", "effect")
	}
}

// An operator who knows only the key finds the command that stops the task.
func TestFind_LeadsToACancel(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `approve {"id":"7"}`)
	s.expectOnly(t, advised(t, s, "find rejected", "by hand"), command.ExitOK, "CANCELLED | effect & none | 1 removed")
	s.expectOnly(t, "find rejected", command.ExitOK, "CANCELLED", "replay", "--message-type ship")
	s.expectOnly(t, advised(t, s, "get 7 --queue=shop", "taskctl cancel"), command.ExitOK, "CANCELLED")
}
