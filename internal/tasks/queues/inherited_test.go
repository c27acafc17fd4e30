package queues_test

import (
	"crypto/rand"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

var asserted = deadletter.ReplayOptions{Reason: "checked", Asserted: true}

// oldConsumer receives the source's messages with the plain SDK.
type oldConsumer struct {
	*shop
	receiver *azservicebus.Receiver
}

// rollBack replaces the worker with a consumer that writes no claims.
func (s *shop) rollBack() oldConsumer {
	s.stopWorker()
	receiver, err := s.sdk.NewReceiverForQueue("orders", nil)
	if source := s.op.From; source.Topic != "" {
		receiver, err = s.sdk.NewReceiverForSubscription(source.Topic, source.Subscription, nil)
	}
	s.Must(err)
	s.op.Fleet, err = s.db.Fleet(s.Context())
	s.Must(err)
	return oldConsumer{s, receiver}
}

func (c oldConsumer) receive() *azservicebus.ReceivedMessage {
	received, err := c.receiver.ReceiveMessages(c.Context(), 1, nil)
	c.Must(err)
	return received[0]
}

func (c oldConsumer) abandon(times int) {
	for range times {
		c.Must(c.receiver.AbandonMessage(c.Context(), c.receive(), nil))
	}
}

func (c oldConsumer) reject(m *azservicebus.Message, reason string) {
	m.MessageID = new(rand.Text())
	c.send("orders", m)
	c.Must(c.receiver.DeadLetterMessage(c.Context(), c.receive(), &azservicebus.DeadLetterOptions{Reason: &reason}))
}

func (s *shop) letters() []deadletter.Message {
	page, _, err := s.op.DeadLetters(s.Context(), deadletter.Filter{}, "", 100)
	s.Must(err)
	var all []deadletter.Message
	for _, l := range page {
		all = append(all, *l.Message)
	}
	return all
}

// An inherited dead letter is replayed only with an assertion, whatever its reason and age (deadletter/O10).
func TestInherited_NeedsAnAssertion(t *testing.T) {
	reasons := []string{
		"", "Timeout", message.InvalidMessage, message.UnknownTaskType, message.MessageExpired, message.UnknownItem, message.ProjectionFailed,
		message.IdempotencyKeyReused, message.ReceiptConflict, message.RepairRejected, message.ClaimMissing, message.DownstreamRejected,
	}
	for verdict, age := range map[deadletter.Verdict]time.Duration{deadletter.OutcomeUnknown: 0, deadletter.HorizonExpired: 30 * 24 * time.Hour} {
		inShop(t, false, func(t *testing.T, s *shop) {
			old := s.rollBack()
			s.send("orders", order("abandoned"))
			old.abandon(10)
			for _, reason := range reasons {
				old.reject(order("as "+reason), reason)
			}
			var ids []string
			for _, m := range s.letters() {
				m.Judge(nil, time.Now().Add(age))
				_, err := m.Replay(fixed)
				if m.Verdict != verdict || m.Effect() != journal.EffectUnknown || wire.FixOf(err).Set != wire.FieldAssert || m.Repairable() == nil || !m.Permits().Assert {
					t.Errorf("%q: verdict %q, effect %q, replay: %v, %+v", m.Reason, m.Verdict, m.Effect(), err, m.Permits())
				}
				ids = append(ids, m.ID)
			}
			n := len(reasons) + 1
			for _, selection := range []tasks.Selection{{}, {IDs: ids}, {Filter: deadletter.Filter{Verdict: deadletter.OutcomeUnknown}}} {
				s.wantProgress(deadletter.Progress{Total: n, Skipped: n})(s.op.Replay(t.Context(), tasks.Action{Selection: selection}, fixed))
			}
			s.wantProgress(deadletter.Progress{Total: n, Skipped: n})(s.op.Discard(t.Context(), tasks.Action{}))
			s.wantProgress(deadletter.Progress{Total: n, Done: n})(s.op.Replay(t.Context(), tasks.Action{Selection: tasks.Selection{IDs: ids}}, asserted))
		})
	}
}

// An assertion about a selection covers only its inherited dead letters (deadletter/O10).
func TestInherited_OneAssertionCoversASelection(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		s.send("orders", order("lost"), order("rejected"), &azservicebus.Message{Body: []byte("garbage")})
		old := s.rollBack()
		for _, id := range []string{"a", "b", "a"} {
			old.reject(order(id), "Timeout")
		}
		s.startWorker()
		s.wantProgress(deadletter.Progress{Total: 6, Done: 3, Skipped: 3})(s.op.Replay(t.Context(), tasks.Action{}, asserted))
		time.Sleep(time.Minute)
		// They have failed again, and the assertion does not cover that failure.
		if p, err := s.op.Replay(t.Context(), tasks.Action{}, asserted); p.Done > 0 || !errors.Is(err, queues.ErrBulkAssertion) {
			t.Errorf("repeated: %+v, %v", p, err)
		}
		want := map[string]int{`{"id":"lost"}`: 1, `{"id":"rejected"}`: 1, `{"id":"a"}`: 1, `{"id":"b"}`: 1}
		if got := s.carrier.counts(); !maps.Equal(got, want) {
			t.Errorf("calls: %v", got)
		}
	})
}

func TestInherited_ReplayThatReturns(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		old, one := s.rollBack(), deadletter.Progress{Total: 1, Done: 1}
		old.reject(&azservicebus.Message{Body: []byte("garbage")}, message.InvalidMessage)
		s.wantProgress(one)(s.op.Replay(t.Context(), tasks.Action{}, asserted))
		old.abandon(10)
		if _, err := s.letters()[0].Replay(fixed); err == nil {
			t.Error("the other consumer has received the replay, but the first assertion still counts")
		}
		s.startWorker()
		s.wantProgress(one)(s.op.Replay(t.Context(), tasks.Action{}, asserted))
		time.Sleep(time.Minute)
		if m := s.letters()[0]; m.Inherited || m.Repairable() != nil {
			t.Errorf("after a worker has rejected it: %s, repair: %v", m.Why, m.Repairable())
		}
	})
}

func TestInherited_ExpiredMessage(t *testing.T) {
	for name, test := range map[string]struct {
		to        string
		session   *string
		abandons  int
		inherited bool
	}{
		"never received": {"orders", nil, 0, false},
		"received":       {"orders", nil, 1, true},
		"forwarded":      {"shop", nil, 1, true},
		"in a session":   {"orders", new("s"), 0, true},
	} {
		inShop(t, test.to == "shop", func(t *testing.T, s *shop) {
			old, late := s.rollBack(), order("late")
			late.TimeToLive, late.SessionID = new(90*time.Second), test.session
			s.send(test.to, late)
			old.abandon(test.abandons)
			time.Sleep(time.Minute)
			s.startWorker()
			time.Sleep(10 * time.Second) // an error queue lets it expire again
			m := s.letters()[0]
			if _, err := m.Replay(fixed); m.Inherited != test.inherited || (err != nil) != test.inherited {
				t.Errorf("%s: %s, replay: %v", name, m.Why, err)
			}
			if p, _ := s.op.Replay(t.Context(), tasks.Action{}, asserted); p.Skipped != 1 {
				t.Errorf("%s: a selection that does not name the expiry: %+v", name, p)
			}
		})
	}
}

func TestInherited_ExcludesTheEventsOfAProjection(t *testing.T) {
	inShop(t, false, func(t *testing.T, s *shop) {
		old := s.rollBack()
		old.reject(&azservicebus.Message{Subject: new("count"), Body: []byte(`{"id":"7"}`)}, "Timeout")
		old.reject(&azservicebus.Message{Subject: new("count"), Body: []byte(`{}`)}, message.ProjectionFailed)
		for i, want := range []deadletter.Verdict{deadletter.OutcomeUnknown, deadletter.Safe} {
			m := s.letters()[i]
			if _, err := m.Replay(fixed); err != nil || m.Verdict != want {
				t.Errorf("%s: verdict %q, replay: %v", m.Reason, m.Verdict, err)
			}
		}
	})
}
