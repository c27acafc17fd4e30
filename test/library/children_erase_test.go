package library_test

import (
	"errors"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
)

func (s *tours) expectErased(texts ...string) {
	s.t.Helper()
	for _, text := range texts {
		for _, found := range s.Search(text, tourQueue) {
			s.t.Errorf("%q remains in %s", text, found)
		}
	}
}

func TestErase_CoversTheChildrenOfEveryRoundAndLevel(t *testing.T) {
	for name, interrupted := range map[string]bool{"at once": false, "after an interruption": true} {
		t.Run(name, func(t *testing.T) {
			withTours(t, func(s *tours) {
				parent := s.book(tourPlan{Guest: ada, Legs: []string{"train of " + ada, "full"}, Later: []string{"lost", "nested", "unhandled"}})
				other := s.book(tourPlan{Guest: grace, Legs: []string{"lost"}})
				time.Sleep(time.Minute)
				s.lose(claim.ChildID(parent, 3))
				s.await(parent, claim.StatusFailed)
				for _, child := range []string{claim.ChildID(parent, 4), claim.ChildKey(other, 1, "lost")} {
					if err := s.worker.Erase(s.Context(), oneeffect.Ref{Key: child}); !errors.Is(err, oneeffect.ErrEraseRejected) || errors.Is(err, oneeffect.ErrTaskNotFound) {
						t.Errorf("erase of %s: got %v, want a rejection because of its parent", child, err)
					}
					s.expectPage(child, "!/find/erase")
				}
				if err := s.worker.Erase(s.Context(), oneeffect.Ref{Key: ada, MessageType: "tour"}); !errors.Is(err, claim.ErrHalfDone) {
					t.Errorf("erase of the failed parent: got %v, want a rejection because of its effect", err)
				}
				manager := claim.Manager{Store: s.conns.Cosmos.Claims(), Timeout: time.Minute}
				s.Must(manager.RequestStop(s.Context(), parent, claim.Cancellation{})) // it leaves the children to the erase
				if interrupted {
					_, err := manager.Erase(s.Context(), parent, claim.Erasure{})
					s.Must(err)
				}
				for range 2 {
					s.Must(s.worker.Erase(s.Context(), oneeffect.Ref{Key: ada, MessageType: "tour"}))
					s.expectErased(ada, "sold out")
				}
				nested := claim.ChildID(parent, 4)
				s.expectPage(s.await(claim.ChildID(nested, 2), claim.StatusCancelled).ID, "/find?key="+nested)
				s.expectPage(claim.ChildID(other, 1), grace, `id="resolve"`)
			})
		})
	}
}

func TestErase_CoversOneChildOfACancelledParent(t *testing.T) {
	withTours(t, func(s *tours) {
		parent := s.book(tourPlan{Guest: ada, Legs: []string{"visa", "nested"}})
		time.Sleep(10 * time.Second)
		s.Must(s.worker.Cancel(s.Context(), oneeffect.Ref{Key: ada, MessageType: "tour"}))
		key := claim.ChildKey(parent, 1, "visa")
		for range 2 {
			s.Must(s.worker.Erase(s.Context(), oneeffect.Ref{Key: key}))
		}
		s.expectErased(key)
		if s.await(claim.ChildID(parent, 2), claim.StatusCancelled).Erasure != nil {
			t.Error("the other child is erased too")
		}
	})
}
