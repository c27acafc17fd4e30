package library_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/consolesvc"
)

// expectPage checks that the console's page of a key contains each text, or lacks it if it has the prefix "!".
func (s *tours) expectPage(key string, texts ...string) string {
	s.t.Helper()
	queues := &consolesvc.Queues{Connections: s.conns, Registered: true, StoreLimit: time.Minute, Log: s.Log.Logger(slog.LevelInfo)}
	server, err := queues.Dashboard()
	s.Must(err)
	w := httptest.NewRecorder()
	server.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/find?key="+url.QueryEscape(key), nil))
	for _, text := range texts {
		if absent, negated := strings.CutPrefix(text, "!"); w.Code != http.StatusOK || strings.Contains(w.Body.String(), absent) == negated {
			s.t.Errorf("want %q in %.6000s", text, w.Body)
		}
	}
	return w.Body.String()
}

func TestConsole_LinksAParentAndItsChildren(t *testing.T) {
	withTours(t, func(s *tours) {
		var legs []string
		for i := range 40 {
			legs = append(legs, fmt.Sprint("train", i))
		}
		parent := s.book(tourPlan{Guest: "kim", Legs: append(legs, "lost <b>", "full", "nested")})
		s.book(tourPlan{Guest: "lee", Legs: []string{"full"}})
		time.Sleep(10 * time.Second)
		lost, nested := claim.ChildID(parent, 41), claim.ChildID(parent, 43)

		page := s.expectPage(parent, "40 COMPLETED", "1 FAILED", lost+`">Open`, nested+`">Open`, `id="cancel"`, "!lost <b>", "!accepted", `!id="resolve"`)
		if listed := strings.Count(page, `data-label="Effect"`); listed != 20 {
			t.Errorf("the page lists %d children, want 20", listed)
		}
		s.expectPage(lost, "/find?key="+parent, `id="resolve"`, "its parent reads", "Code", `name="assertNothingApplied" value="yes" required`, "!early=yes")
		s.expectPage(claim.ChildKey(parent, 42, "full"), "rejected", "sold out", "!operator cancelled")
		s.expectPage(claim.ChildKey(parent, 44, "none"), "!early=yes")
		s.expectPage("lee", "1 CANCELLED", ">rejected<", "!>applied<")
	})
}

func TestCancel_FinishesWithTheChildrenOfEveryLevel(t *testing.T) {
	withTours(t, func(s *tours) {
		parent := s.book(tourPlan{Guest: "kim", Legs: []string{"nested", "visa"}})
		time.Sleep(10 * time.Second)
		nested := claim.ChildID(parent, 1)
		lost := claim.ChildID(nested, 1)
		for _, key := range []string{nested, claim.ChildKey(nested, 1, "lost")} {
			if err := s.worker.Cancel(s.Context(), oneeffect.Ref{Key: key}); !errors.Is(err, oneeffect.ErrCancelRejected) || !errors.Is(err, claim.ErrChildInDoubt) {
				t.Errorf("cancel of %s: got %v, want a rejection", key, err)
			}
		}
		// An interrupted cancel has stopped only the parent.
		manager := claim.Manager{Store: s.conns.Cosmos.Claims(), Timeout: time.Minute}
		_, _, err := manager.Stop(s.Context(), parent, claim.StopRequest{})
		s.Must(err)
		s.expectPage("kim", `id="cancel"`)
		s.expectPage(nested, `id="cancel"`)

		s.Must(s.worker.Cancel(s.Context(), oneeffect.Ref{Key: "kim", MessageType: "tour"}))
		for _, id := range []string{nested, lost, claim.ChildID(nested, 2), claim.ChildID(parent, 2)} {
			s.await(id, claim.StatusCancelled)
		}
		s.expectPage("kim", `!id="cancel"`)
		s.expectPage(lost, "!/message?")
	})
}

func TestSignal_ReachesAChildAndStoresNoPlaceholderForOne(t *testing.T) {
	withTours(t, func(s *tours) {
		parent := s.book(tourPlan{Guest: "kim", Legs: []string{"visa"}})
		s.await(claim.ChildID(parent, 1), claim.WaitSignal)
		signal := func(key, messageType string) error {
			return s.worker.Signal(s.Context(), oneeffect.Signal{Key: key, MessageType: messageType, Name: "granted", Value: true})
		}
		for _, key := range []string{claim.ChildKey(parent, 2, "visa"), claim.ChildKey(parent, 1, "other")} {
			signalErr, cancelErr := signal(key, "visa"), s.worker.Cancel(s.Context(), oneeffect.Ref{Key: key, MessageType: "visa"})
			_, err := s.conns.Cosmos.Claims().Record(decoder.ClaimID(tourQueue, "visa", key)).Read(s.Context())
			if !errors.Is(signalErr, oneeffect.ErrSignalRejected) || !errors.Is(cancelErr, oneeffect.ErrCancelRejected) || !errors.Is(err, message.ErrNotFound) {
				t.Errorf("%s: got %v, %v and %v, want two rejections and no claim", key, signalErr, cancelErr, err)
			}
		}
		s.Must(signal("0b7f3c1e-52d4-4a6b-9c1d-7e8f9a0b1c2d/1/visa", "visa")) // a producer's key that resembles a child's
		s.Must(signal(claim.ChildID(parent, 1)+"/1/visa", "visa"))            // a key that a task without children has built from its id
		s.Must(signal(claim.ChildKey(parent, 1, "visa"), ""))
		s.await(parent, claim.StatusCompleted)
	})
}

func TestConsole_OffersTheAssertionOnlyForAnOldParent(t *testing.T) {
	withTours(t, func(s *tours) {
		parent := s.book(tourPlan{Guest: "kim", Legs: []string{"visa"}})
		s.lose(s.await(claim.ChildID(parent, 1), claim.WaitSignal).ID)
		time.Sleep(10 * time.Second)
		s.expectPage("kim", "MISSING", `id="replay"`, `id="cancel"`, `!id="assert"`, `!id="resolve"`, `!name="newKey"`)

		stored, err := s.conns.Cosmos.Claims().Record(parent).Read(s.Context())
		s.Must(err)
		stored.Age = 30 * 24 * time.Hour
		old := advice.OfClaim(stored, tasks.Letters{}, tasks.Conditions{Circumstances: claim.Circumstances{Now: time.Now().Add(stored.Age)}})
		if o := old.Offers; old.Advise()[0].Do != advice.Assert || o.Replay || o.Resolve || o.NewKey {
			t.Errorf("after a month: got %+v and %+v, want only the assertion", old.Advise(), o)
		}
	})
}

func TestOverdue_ADiscardMakesTheParentRecreateAChildsDeadLetter(t *testing.T) {
	withTours(t, func(s *tours) {
		child := claim.ChildID(s.book(tourPlan{Guest: "kim", Legs: []string{"lost"}}), 1)
		purge, err := s.ServiceBusSDK("test").NewReceiverForQueue(tourQueue, &azservicebus.ReceiverOptions{SubQueue: azservicebus.SubQueueDeadLetter, ReceiveMode: azservicebus.ReceiveModeReceiveAndDelete})
		s.Must(err)
		_, err = purge.ReceiveMessages(s.Context(), 1, nil)
		s.Must(errors.Join(err, purge.Close(s.Context())))
		time.Sleep(claim.OverdueAfter + time.Minute)
		s.expectPage(child, string(advice.DiscardOverdue), "!"+string(advice.Resend), "/find/resolve", "!/message/resolve")

		op := queues.Source{From: decoder.Source{Queue: tourQueue}, Bus: s.conns.ServiceBus, Claims: s.conns.Cosmos.Claims(), Records: s.conns.Cosmos.Finder(), Timeout: time.Minute}
		overdue, err := op.Overdue(s.Context())
		if err != nil || len(overdue) != 1 || overdue[0].Claim.ID != child {
			t.Fatalf("got %+v, %v, want only the child", overdue, err)
		}
		s.Must(op.RecordDiscard(s.Context(), &overdue[0].Claim))
		time.Sleep(5 * time.Minute)
		s.expectPage(child, "/message/resolve")
	})
}
