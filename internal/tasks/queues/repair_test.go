package queues_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// firstRepairer returns a function that replays the first dead letter with a new body, and returns any rejection.
func (s *shop) firstRepairer() func(body string, dryRun bool) error {
	page, _, err := s.op.DeadLetters(s.Context(), deadletter.Filter{}, "", 1)
	s.Must(err)
	return func(body string, dryRun bool) (rejected error) {
		a := tasks.Action{DryRun: dryRun, Report: func(r tasks.Result, _ deadletter.Progress) { rejected = r.Err }}
		a.IDs = []string{page[0].ID}
		_, err := s.op.Replay(s.Context(), a, deadletter.ReplayOptions{Body: []byte(body)})
		time.Sleep(time.Minute)
		return errors.Join(rejected, err)
	}
}

// lostResponse is a Bus that sends a replay, but then reports an error. The dead letter is therefore not removed.
type lostResponse struct{ queues.Bus }

func (b lostResponse) Resubmit(ctx context.Context, queue string, d delivery.Dead) error {
	return errors.Join(b.Bus.Resubmit(ctx, queue, d), errors.New("no response"))
}

func TestOperatorRepair_OneBodyWinsWithoutAClaim(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		s.send("orders", &azservicebus.Message{Subject: new("ship"), Body: []byte("unreadable")})
		repair := s.firstRepairer()
		bus := s.op.Bus
		s.op.Bus = lostResponse{bus}
		if repair(`{"id":"1"}`, false) == nil {
			t.Fatal("the repair was not interrupted")
		}
		s.op.Bus = bus
		if err := repair(`{"id":"2"}`, false); err == nil || !strings.Contains(err.Error(), "another body") {
			t.Errorf("another repair: %v", err)
		}
		s.Must(repair(`{"id":"1"}`, false))
		if calls := s.carrier.counts(); len(calls) != 1 || calls[`{"id":"1"}`] != 1 {
			t.Errorf("calls: %v", calls)
		}
	})
}

func TestOperatorRepair_PredictsAChangedKeyAndSendsANewSpelling(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		s.send("orders", &azservicebus.Message{Subject: new("ship"), Body: []byte(`{"id":"1","n":2.0}`)})
		repair := s.firstRepairer()
		var err error
		s.op.Fleet, err = s.db.Fleet(t.Context())
		s.Must(err)
		for _, dryRun := range []bool{true, false} {
			if err := repair(`{"id":"2","n":2}`, dryRun); err == nil || !strings.Contains(err.Error(), "another key") || !strings.Contains(err.Error(), "cancel its task") {
				t.Errorf("dry run %t: %v", dryRun, err)
			}
		}
		s.Must(repair(`{"id":"1","n":2}`, false))
		if calls := s.carrier.counts(); len(calls) != 2 || calls[`{"id":"1","n":2}`] != 1 {
			t.Errorf("calls: %v", calls)
		}
	})
}

func TestOperatorRepair_AdvisesANewMessageOnlyWithProof(t *testing.T) {
	for key, proven := range map[string]bool{"rejected": true, "lost": false} {
		inShop(t, false, func(t *testing.T, s *shop) {
			s.send("orders", order(key))
			original, err := s.op.Get(t.Context(), "1")
			s.Must(err)
			// Resubmit the message as the Azure portal does: with an edited body, and the dead letter's properties.
			edited := order("corrected")
			edited.ApplicationProperties = original.Properties
			s.send("orders", edited)
			page, _, err := s.op.DeadLetters(t.Context(), deadletter.Filter{Reason: "RepairRejected"}, "", 1)
			s.Must(err)
			m := page[0].Message
			if _, err := m.Replay(deadletter.ReplayOptions{NewKey: true}); err == nil || err.Error() != m.Why || !strings.Contains(m.Description, "do not send") {
				t.Errorf("%s: described as %q, and a replay gets %v", key, m.Description, err)
			}
			if strings.Contains(m.Why, "cancel its task") != proven || strings.Contains(m.Why, "resolve or replay") == proven {
				t.Fatalf("%s: %s", key, m.Why)
			}
			if proven {
				_, err := s.op.Cancel(t.Context(), tasks.Ref{ID: m.ClaimID}, tasks.CancelRequest{})
				if left := s.list(); err != nil || len(left) > 0 {
					t.Errorf("the advised cancel leaves %q: %v", left, err)
				}
			}
		})
	}
}
