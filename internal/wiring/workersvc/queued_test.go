package workersvc_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/test/fixture"
)

// withFailedCharge runs test once the first step of order 7 has failed. The order then has two dead letters, no worker
// is running, and the next charge succeeds.
func withFailedCharge(t *testing.T, failure handler.Outcome, test func(*shop)) {
	fixture.Run(t, shopOptions(), func(t *testing.T, f *fixture.Fixture) {
		s := &shop{Fixture: f, t: t, source: plainQueue, chargeFailure: &failure}
		for _, messageID := range []string{"first", "duplicate"} {
			s.send(messageID, `{"id":7}`)
			s.work()
		}
		s.open.Store(true)
		test(s)
	})
}

func (s *shop) newestDeadLetter() deadletter.Message {
	letters, _, err := s.operator().DeadLetters(s.Context(), deadletter.Filter{}, "", 10)
	s.Must(err)
	return *letters[len(letters)-1].Message
}

// orderClaim reads the claim of order 7.
func (s *shop) orderClaim() (claim.Stored, error) {
	op := s.operator()
	return op.Claims.Record(decoder.ClaimID(op.ConsumerName(), "", "7")).Read(s.Context())
}

func (s *shop) replayNewest(options deadletter.ReplayOptions) {
	s.t.Helper()
	a := tasks.Action{Selection: tasks.Selection{IDs: []string{s.newestDeadLetter().ID}}}
	if done, err := s.operator().Replay(s.Context(), a, options); err != nil || done.Done != 1 {
		s.t.Fatalf("replay: %+v, %v", done, err)
	}
}

func (s *shop) deadLetterNext() {
	s.receive(func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
		return r.DeadLetterMessage(s.Context(), m, nil)
	})
}

var (
	rejectedCharge = handler.Outcome{Kind: handler.NotApplied, Retry: handler.Final}
	repairedOrder  = deadletter.ReplayOptions{Body: []byte(`{"id":7,"n":2}`)}
)

func TestQueuedRun_ReplayOfAReturnedRepairRunsItsPayload(t *testing.T) {
	withFailedCharge(t, rejectedCharge, func(s *shop) {
		before := s.newestDeadLetter().Version()
		s.replayNewest(repairedOrder)
		if s.newestDeadLetter().Version() == before {
			t.Error("a form that was opened before the repair would still be accepted")
		}
		s.deadLetterNext()
		s.replay()
		s.work()
		stored, err := s.orderClaim()
		s.Must(err)
		if c := stored.Claim; c.Status != claim.StatusCompleted || !c.Matches("", repairedOrder.Body) || c.Repairs[0].Before != `{"id":7}` || s.charged.Load() != 1 {
			t.Errorf("got %+v after %d charges", c, s.charged.Load())
		}
	})
}

func TestQueuedRun_BulkReplaySkipsTheOriginalOfALostRepair(t *testing.T) {
	withFailedCharge(t, rejectedCharge, func(s *shop) {
		s.replayNewest(repairedOrder)
		s.receive(func(r *azservicebus.Receiver, m *azservicebus.ReceivedMessage) error {
			return r.CompleteMessage(s.Context(), m, nil)
		})
		time.Sleep(time.Hour)
		if done, err := s.operator().Replay(s.Context(), tasks.Action{}, deadletter.ReplayOptions{}); err != nil || done.Skipped != 1 {
			t.Errorf("replay: %+v, %v", done, err)
		}
	})
}

func TestQueuedRun_ReturnedAssertionCanBeMadeAgain(t *testing.T) {
	withFailedCharge(t, handler.Outcome{Kind: handler.Unknown}, func(s *shop) {
		assertion := deadletter.ReplayOptions{Asserted: true, ReplayDelay: 21 * time.Minute}
		time.Sleep(time.Hour)
		s.replayNewest(assertion)
		s.deadLetterNext()
		s.replayNewest(deadletter.ReplayOptions{}) // only recreates the dead letter of the failed run
		s.work()
		if s.newestDeadLetter().RunQueued() || s.charged.Load() != 0 {
			t.Errorf("the run counts as queued, or has started: %d charges", s.charged.Load())
		}
		s.replayNewest(assertion)
		s.work()
		s.expect(0, "gauge [] keys [] charged 1 shipped 1")
	})
}

func TestQueuedRun_OnlyTheLastOfTwoReturnedReplaysRuns(t *testing.T) {
	for _, earlier := range []deadletter.ReplayOptions{{}, {Body: []byte(`{"id":7,"n":1}`)}} {
		withFailedCharge(t, rejectedCharge, func(s *shop) {
			s.replayNewest(earlier)
			s.replayNewest(repairedOrder)
			s.deadLetterNext()
			if !s.newestDeadLetter().RunQueued() {
				t.Error("the earlier replay hides the queued repair")
			}
			s.deadLetterNext()
			s.replay()
			s.work()
			if stored, err := s.orderClaim(); err != nil || !stored.Claim.Matches("", repairedOrder.Body) || s.charged.Load() != 1 {
				t.Errorf("got %+v, %v after %d charges", stored.Claim, err, s.charged.Load())
			}
		})
	}
}

// discardNewest discards a dead letter of order 7, and returns whether the result shows that the task can still run.
func (s *shop) discardNewest() (canStillRun bool) {
	_, err := s.operator().Discard(s.Context(), tasks.Action{
		Selection: tasks.Selection{IDs: []string{s.newestDeadLetter().ID}},
		Report:    func(r tasks.Result, _ deadletter.Progress) { canStillRun = r.CanStillRun },
	})
	s.Must(err)
	return canStillRun
}

func TestDiscard_StopsNoQueuedRun(t *testing.T) {
	for actions, runs := range map[string]bool{
		"replay":                              true,
		"replay replay return return discard": false,
		"replay return":                       false,
		"replay replay return":                true,
		"repair repair return":                true,
	} {
		withFailedCharge(t, rejectedCharge, func(s *shop) {
			for action := range strings.FieldsSeq(actions) {
				switch action {
				case "replay":
					s.replayNewest(deadletter.ReplayOptions{})
				case "repair":
					s.replayNewest(repairedOrder)
				case "return":
					s.deadLetterNext()
				case "discard":
					s.discardNewest()
				}
			}
			canStillRun := s.discardNewest()
			s.work()
			if !canStillRun || (s.charged.Load() == 1) != runs {
				t.Errorf("%s: can still run: %t, %d charges", actions, canStillRun, s.charged.Load())
			}
		})
	}
}

// A repair outranks a replay of the old payload that was sent before it, even after a discard (claim/C33).
func TestRepair_OutranksTheOldPayload(t *testing.T) {
	withFailedCharge(t, rejectedCharge, func(s *shop) {
		earlier := s.newestDeadLetter().Claim
		s.replayNewest(deadletter.ReplayOptions{})
		s.replayNewest(repairedOrder)
		s.Must(s.operator().RecordDiscard(s.Context(), earlier))
		var held []*azservicebus.ReceivedMessage
		r, err := s.ServiceBusSDK("explorer").NewReceiverForQueue(s.source.Queue, nil)
		s.Must(err)
		for len(held) < 2 {
			more, err := r.ReceiveMessages(s.Context(), 1, nil)
			s.Must(err)
			held = append(held, more...)
		}
		s.Must(r.AbandonMessage(s.Context(), held[0], nil))
		s.work()
		if old := s.newestDeadLetter(); s.charged.Load() != 0 || !old.Superseded() {
			t.Fatalf("the old payload made %d charges, and its dead letter reads %q", s.charged.Load(), old.Why)
		}
		s.Must(r.Close(s.Context()))
		time.Sleep(5 * time.Minute) // the lock of the repair expires
		s.work()
		if stored, err := s.orderClaim(); err != nil || !stored.Claim.Matches("", repairedOrder.Body) || s.charged.Load() != 1 {
			t.Errorf("got %+v, %v after %d charges", stored.Claim, err, s.charged.Load())
		}
	})
}

// A repair is sent only after the claim has recorded it (claim/C33).
func TestRepair_IsNotSentUnlessItIsRecorded(t *testing.T) {
	withFailedCharge(t, rejectedCharge, func(s *shop) {
		s.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "replace", Client: "taskctl"}, Do: "answer", Status: http.StatusForbidden})
		id := s.newestDeadLetter().ID
		if done, err := s.operator().Replay(s.Context(), tasks.Action{Selection: tasks.Selection{IDs: []string{id}}}, repairedOrder); err == nil {
			t.Errorf("got %+v, want an error", done)
		}
		s.work()
		if s.charged.Load() != 0 || s.newestDeadLetter().ID != id {
			t.Errorf("%d charges, and the newest dead letter is %s, want %s", s.charged.Load(), s.newestDeadLetter().ID, id)
		}
	})
}

func TestQueuedRun_RunsAlthoughItCannotBeRecorded(t *testing.T) {
	withFailedCharge(t, rejectedCharge, func(s *shop) {
		s.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "replace", Client: "taskctl"}, Do: "answer", Status: http.StatusForbidden})
		op, warnings := s.operator(), ""
		op.Warn = func(text string) { warnings += text }
		done, err := op.Replay(s.Context(), tasks.Action{}, deadletter.ReplayOptions{})
		if err != nil || done.Done != 2 || !strings.Contains(warnings, "is queued and will run") {
			t.Errorf("got %+v, %v with the warnings %q", done, err, warnings)
		}
		s.work()
		s.expect(0, "gauge [] keys [] charged 1 shipped 1")
	})
}

func TestQueuedRun_DiscardByClaimRemovesTheReturnedReplayOfADuplicate(t *testing.T) {
	withFailedCharge(t, rejectedCharge, func(s *shop) {
		id := s.newestDeadLetter().ClaimID
		s.replayNewest(deadletter.ReplayOptions{})
		s.deadLetterNext()
		op := s.operator()
		op.Warn = func(text string) { t.Errorf("warning: %s", text) }
		done, err := op.Discard(s.Context(), tasks.Action{Selection: tasks.Selection{IDs: []string{id}}})
		s.Must(err)
		if stored, err := s.orderClaim(); err != nil || done.Done != 2 || !stored.Claim.Discarded() {
			t.Errorf("discarded %d, and the claim has %+v, %v", done.Done, stored.Claim.Waiting, err)
		}
	})
}
