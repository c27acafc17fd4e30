package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture/services"
)

// newLibraryWorker returns a worker of the queue "orders" without handlers.
func (s *shop) newLibraryWorker() *oneeffect.Worker {
	var at process.Settings
	deps := services.Connect(s.Fixture, &at, "worker")
	return oneeffect.NewWorker(oneeffect.Config{
		Queue: "orders", Format: oneeffect.FormatJSON, Key: ".messageId", Logger: deps.Log, ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
	})
}

// startNightly starts a worker whose schedule has one exclusive key, and runs every five minutes. first is the call for minute 5.
func (s *shop) startNightly(first func() error, options ...oneeffect.Option) {
	w := s.newLibraryWorker()
	options = append(options, oneeffect.WithSchedule("*/5 * * * *", "", oneeffect.MissedAll), oneeffect.WithExclusive(func(oneeffect.Occurrence) string { return "nightly" }))
	oneeffect.Handle(w, "nightly", oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (int, error) {
		if t.Payload.Due.Minute() == 5 {
			return 0, first()
		}
		return 0, nil
	}, options...)
	s.Go(w.Run)
}

const (
	blockingHolder = "nightly@2000-01-01T00:05:00Z"
	blockedFinding = "schedule nightly & warning & exclusive key & " + blockingHolder + " & FAILED"
)

func loseResponse() error { return errors.New("no response") }

func TestDoctor_NamesTheFailedHolderThatBlocksASchedule(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startNightly(loseResponse)
		time.Sleep(11 * time.Minute)
		if got := s.expect("doctor", command.ExitOK, blockedFinding+" & taskctl get 'nightly@2000-01-01T00:10:00Z' --queue orders"); got.names("schedule nightly & holds") {
			s.t.Errorf("the schedule is also healthy:\n%s", got.out)
		}
		time.Sleep(5 * time.Minute) // the next time now waits for the waiter
		s.expect("doctor", command.ExitOK, blockedFinding)
		s.expect("get nightly@2000-01-01T00:10:00Z", command.ExitOK, "holder & taskctl get & "+blockingHolder)
		s.expect("resolve "+blockingHolder+" --result-ref=1 --reason=found", command.ExitOK, "resolved")
		time.Sleep(5 * time.Minute)
		s.expect("get nightly@2000-01-01T00:10:00Z", command.ExitOK, "status & COMPLETED")
		s.expect("doctor", command.ExitOK, "schedule nightly & holds")
	})
}

func TestDoctor_NamesTheHolderAfterTheWaiterHasFailed(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startNightly(loseResponse, oneeffect.WithDeadline(2*time.Minute))
		time.Sleep(14 * time.Minute)
		s.expect("schedules", command.ExitOK, "nightly@2000-01-01T00:10:00Z & FAILED")
		s.expect("doctor", command.ExitOK, blockedFinding)
	})
}

func TestDoctor_AcceptsAScheduleThatWaitsForARunningHolder(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startNightly(func() error { time.Sleep(20 * time.Second); return nil })
		time.Sleep(4*time.Minute + 50*time.Second)
		s.expect(`start by-hand nightly {"due":"1999-01-01T00:05:00Z"}`, command.ExitOK, "started")
		time.Sleep(15 * time.Second)
		s.expect("get "+blockingHolder, command.ExitOK, "holder & by-hand")
		s.expect("doctor", command.ExitOK, "schedule nightly & holds")
	})
}

func TestDoctor_NamesTheHolderOfABlockedKey(t *testing.T) {
	inShop(t, func(s *shop) {
		s.startNightly(loseResponse)
		time.Sleep(time.Minute)
		s.expect("doctor", command.ExitOK, "exclusive keys of orders & holds")
		time.Sleep(5 * time.Minute)
		s.expect("doctor", command.ExitOK, "exclusive keys of orders & warning & blocked & "+blockingHolder+" & FAILED & taskctl get")
		s.expect("resolve "+blockingHolder+" --result-ref=1 --reason=found", command.ExitOK, "resolved")
		s.expect("doctor", command.ExitOK, "exclusive keys of orders & holds")
	})
}

// storeHolders registers an exclusive type as a 0.7.0 worker does, and stores n copies of a claim, each with its own key.
func (s *shop) storeHolders(n int, c claim.Claim) {
	db := s.OpenCosmos("worker")
	setup := registry.Setup{Queue: "orders", Consumer: "orders", Format: "json", Types: []string{"pay"}, Requires: map[string]int{"pay": registry.RequiresExclusive}}
	s.Must(db.Registrar(setup, "worker", "0.7.0").Renew(s.Context()))
	for i := range n {
		key := fmt.Sprint("payout-", i)
		c.ID, c.TaskType, c.Run, c.Fence, c.TTL, c.Version = decoder.ClaimID("orders", "", key), "pay", 1, 1, 86400, 1
		c.Origin, c.Exclusion.Key = &claim.Origin{Consumer: "orders", Key: key}, key
		_, err := db.Claims().Record(c.ID).Create(s.Context(), c)
		s.Must(err)
	}
}

func TestDoctor_NamesAnOverdueHolder(t *testing.T) {
	inShop(t, func(s *shop) {
		s.storeHolders(1, claim.Claim{Status: claim.StatusInProgress, Released: true, NotBefore: time.Now()})
		s.expect("doctor", command.ExitOK, "exclusive keys of orders & holds")
		time.Sleep(claim.OverdueAfter + 2*time.Minute)
		s.expect("doctor", command.ExitOK, "exclusive keys of orders & warning & payout-0 & overdue")
	})
}

// The holder has read a balance, so it keeps its key when its message expires during an outage. It has not failed.
func TestDoctor_NamesAHolderWhoseMessageHasExpired(t *testing.T) {
	inShop(t, func(s *shop) {
		var down atomic.Bool
		down.Store(true)
		w := s.newLibraryWorker()
		oneeffect.HandleWorkflow(w, "pay", func(wf *oneeffect.Workflow[struct{}]) (int, error) {
			_, err := oneeffect.RunStep(wf, "read", oneeffect.ReadOnly(), func(context.Context, oneeffect.Task[struct{}]) (int, error) { return 0, nil })
			if err != nil {
				return 0, err
			}
			return oneeffect.RunStep(wf, "check", oneeffect.ReadOnly(), func(context.Context, oneeffect.Task[struct{}]) (int, error) {
				if down.Load() {
					return 0, errors.New("unavailable")
				}
				return 0, nil
			})
		}, oneeffect.WithAttempts(50), oneeffect.WithExclusive(func(struct{}) string { return "account" }))
		s.Go(w.Run)
		sender, err := s.ServiceBusSDK("producer").NewSender("orders", nil)
		s.Must(err)
		s.Must(sender.SendMessage(s.Context(), &azservicebus.Message{MessageID: new("payout-1"), Subject: new("pay"), Body: []byte("{}"), TimeToLive: new(time.Minute)}, nil))
		time.Sleep(20 * time.Second)
		s.expect("doctor", command.ExitOK, "exclusive keys of orders & holds")

		time.Sleep(3 * time.Minute)
		if got := s.expect("doctor", command.ExitOK, "exclusive keys of orders & warning & payout-1 & RUNNING & taskctl get"); strings.Count(got.out, "payout-1") != 1 {
			s.t.Errorf("the holder is not listed once:\n%s", got.out)
		}
		down.Store(false)
		s.expect("dead-letters replay payout-1 --reason=wanted", command.ExitOK, "replayed")
		s.expect("doctor", command.ExitOK, "exclusive keys of orders & holds")
	})
}

func TestDoctor_LimitsItsSearchForBlockedKeys(t *testing.T) {
	inShop(t, func(s *shop) {
		c := claim.Claim{Status: claim.StatusFailed}
		c.Failure = &journal.Failure{Reason: message.DownstreamRejected, Outcome: journal.EffectPartial}
		s.storeHolders(1002, c)
		got := s.expect("doctor", command.ExitOK, "blocked keys of orders & warning & 1001 & 20 | blocked keys of orders & unknown & limit")
		if n := strings.Count(got.out, "payout-"); n != listedIssues {
			s.t.Errorf("%d holders are listed, want %d:\n%s", n, listedIssues, got.out)
		}
	})
}

func TestDoctor_ChecksTheConditionsOfTheOverview(t *testing.T) {
	inShop(t, func(s *shop) {
		w := s.newLibraryWorker()
		oneeffect.Handle(w, "pay", oneeffect.Idempotent(24*time.Hour), func(context.Context, oneeffect.Task[struct{}]) (int, error) { return 0, errors.New("ledger is locked") })
		s.Go(w.Run)
		time.Sleep(time.Second)
		s.expect("start payout-1 pay {}", command.ExitOK, "started")
		got := s.expect("doctor", command.ExitOK, "0 broken")
		for _, c := range overview.Conditions {
			if c.ID != "identity" && !got.names(c.Name+" of orders & holds") {
				s.t.Errorf("%s is not checked:\n%s", c.ID, got.out)
			}
		}
		time.Sleep(15 * time.Minute)
		s.expect("doctor", command.ExitOK, "type pay & warning & ledger is locked | warning & payout-1 & retried & taskctl get")
		s.expect("get "+strings.ToUpper(decoder.ClaimID("orders", "pay", "payout-1")), command.ExitOK, "payout-1")
	})
}
