package library_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/taskctl/command"
)

func TestWorker_RejectsACancelOrEraseByAChildsName(t *testing.T) {
	withTours(t, func(s *tours) {
		parent := s.book(tourPlan{Guest: "kim", Legs: []string{"visa", "train", "kim", "lost"}})
		time.Sleep(10 * time.Second)
		visa, train := claim.ChildID(parent, 1), claim.ChildID(parent, 2)
		s.expectPage("visa", visa, "!early=yes")
		s.expectPage("lost", "/message/resolve")
		for ref, id := range map[oneeffect.Ref]string{
			{Key: "visa"}: visa, {Key: "visa", MessageType: "visa"}: visa, {Key: "visa", MessageType: "tour"}: visa, {Key: "train", MessageType: "leg"}: train,
		} {
			if err := s.worker.Cancel(s.Context(), ref); !errors.Is(err, oneeffect.ErrCancelRejected) || !strings.Contains(err.Error(), id) {
				t.Errorf("cancel of %v: got %v, want a rejection that names %s", ref, err, id)
			}
		}
		// A finished child of another type does not prevent an early cancel, whose claim must not hide it from an erase.
		ref := oneeffect.Ref{Key: "train", MessageType: "tour"}
		s.Must(s.worker.Cancel(s.Context(), ref))
		if err := s.worker.Erase(s.Context(), ref); !errors.Is(err, oneeffect.ErrEraseRejected) || errors.Is(err, oneeffect.ErrTaskNotFound) || !strings.Contains(err.Error(), train) {
			t.Errorf("got %v, want a rejection that names %s", err, train)
		}
		kim := oneeffect.Ref{Key: "kim", MessageType: "tour"}
		s.Must(s.worker.Cancel(s.Context(), kim))
		s.Must(s.worker.Erase(s.Context(), kim))
		s.Must(s.worker.Erase(s.Context(), ref))
	})
}

func TestTaskctl_FindsChildrenByName(t *testing.T) {
	t.Parallel()
	d := openTourDesk(t, func(*oneeffect.Config) {})
	child := func(guest, leg string, state any) string {
		return d.await(claim.ChildID(d.book(tourPlan{Guest: guest, Legs: []string{leg}}), 1), state).ID
	}
	first, second := child("kim", "visa", claim.WaitSignal), child("lee", "visa", claim.WaitSignal)

	const ok, failed = command.ExitOK, command.ExitFailed
	d.expect("find visa", ok, first+" | "+second, "--early")
	for _, line := range []string{"cancel visa", "cancel visa --early --message-type=visa", "erase visa --reason=r"} {
		d.expect(line, failed, first+" | taskctl find visa", "--early")
	}
	own := child("visa", "visa", claim.WaitSignal)
	d.expect("cancel visa --message-type=tour", ok, "warning & "+first, own)
	d.expect("erase visa --reason=r", ok, "warning & "+second, own)
}
