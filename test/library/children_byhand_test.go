package library_test

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/wiring/consolesvc"
)

// post submits a form of the console's page of a claim.
func (s *tours) post(action, claimID, form string, status int) {
	s.t.Helper()
	query := url.Values{"source": {tourQueue}, "key": {claimID}, "claim": {claimID}}
	s.postTo("/find/"+action+"?"+query.Encode(), "application/x-www-form-urlencoded", "nonce=n&reason=r&"+form, status)
}

func (s *tours) postTo(address, contentType, body string, status int) {
	s.t.Helper()
	queues := &consolesvc.Queues{Connections: s.conns, Registered: true, StoreLimit: time.Minute, ReplayDelay: time.Minute, Log: s.Log.Logger(slog.LevelInfo)}
	server, err := queues.Dashboard()
	s.Must(err)
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, address, strings.NewReader(body))
	r.Header.Set("Content-Type", contentType)
	if server.Handler().ServeHTTP(w, r); w.Code != status {
		s.t.Errorf("%s with %s: got %d, want %d: %.3000s", address, body, w.Code, status, w.Body)
	}
}

func TestConsole_ResolvesAWaitingChildAndGivesUpOneInDoubt(t *testing.T) {
	withTours(t, func(s *tours) {
		pause := func(paused bool) {
			time.Sleep(10 * time.Second)
			s.Must(s.conns.Cosmos.Types().SetPause(s.Context(), typestate.Pause{Type: "leg", Paused: paused}))
			time.Sleep(10 * time.Second)
		}
		pause(true)
		parent := s.book(tourPlan{Guest: "kim", Legs: []string{"train", "lost"}})
		train, lost := s.await(claim.ChildID(parent, 1), claim.WaitQueued).ID, claim.ChildID(parent, 2)
		s.expectPage(train, "/find/resolve", "its parent reads", `id="resume"`, `!id="pause"`, "!"+string(advice.NotWanted[1:]))
		s.post("resolve", train, "all=yes&resultRef=phone", http.StatusConflict)
		s.post("resolve", train, `all=yes&resultRef=phone&value={"Code":"byhand"}`, http.StatusSeeOther)
		pause(false)

		s.await(lost, claim.StatusFailed)
		s.post("cancel", lost, "assertNothingApplied=yes&run=1", http.StatusConflict)
		time.Sleep(30 * time.Minute)
		s.expectPage(lost, "/find/cancel", `name="run" value="1"`)
		s.post("cancel", lost, "", http.StatusConflict)
		s.post("cancel", lost, "assertNothingApplied=yes&run=1", http.StatusSeeOther)
		time.Sleep(5 * time.Minute)
		if result := s.await(parent, claim.StatusCompleted).Result.Value; !bytes.Contains(result, []byte("byhand")) || s.effects.Load() != 0 {
			t.Errorf("got the result %s after %d effects, want the resolved value and none", result, s.effects.Load())
		}
	})
}

func TestConsole_EndsRejectedChildrenWhileASiblingWaitsForASignal(t *testing.T) {
	withTours(t, func(s *tours) {
		parent := s.book(tourPlan{Guest: "kim", Legs: []string{"full", "visa"}})
		full, visa := s.await(claim.ChildID(parent, 1), claim.StatusCancelled).ID, s.await(claim.ChildID(parent, 2), claim.WaitSignal).ID
		s.expectPage(parent, "!"+string(advice.ChildStuck[1:]))
		s.expectPage(full, "/find/resolve", "/find/cancel", "its parent reads")
		s.post("resolve", full, "all=yes&resultRef=phone", http.StatusConflict)
		s.post("resolve", full, `all=yes&resultRef=phone&value={"Code":"byhand"}`, http.StatusSeeOther)
		s.post("cancel", full, "", http.StatusConflict)
		s.Must(s.worker.Signal(s.Context(), oneeffect.Signal{Key: visa, Name: "granted", Value: true}))
		if result := s.await(parent, claim.StatusCompleted).Result.Value; !bytes.Contains(result, []byte("byhand")) {
			t.Errorf("got the result %s, want the resolved value", result)
		}

		parent = s.book(tourPlan{Guest: "lee", Legs: []string{"full", "visa"}})
		full = s.await(claim.ChildID(parent, 1), claim.StatusCancelled).ID
		s.post("cancel", full, "", http.StatusSeeOther)
		s.expectPage(full, "!/find/resolve", "!/find/cancel")
		s.post("resolve", full, `all=yes&resultRef=phone&value={"Code":"byhand"}`, http.StatusConflict)
	})
}

func TestConsole_ResolvesAChildWhoseHolderHasDied(t *testing.T) {
	withTours(t, func(s *tours) {
		s.Must(s.conns.Cosmos.Types().SetPause(s.Context(), typestate.Pause{Type: "leg", Paused: true}))
		time.Sleep(10 * time.Second)
		parent := s.book(tourPlan{Guest: "kim", Legs: []string{"train"}})
		record := s.conns.Cosmos.Claims().Record(s.await(claim.ChildID(parent, 1), claim.WaitQueued).ID)
		held, err := record.Read(s.Context())
		s.Must(err)
		held.Claim.Released, held.Claim.Fence, held.Claim.LeaseSeconds, held.Claim.Pending.CallStarted = false, 2, 30, true
		_, err = record.Replace(s.Context(), held.Claim, held.ETag)
		s.Must(err)

		const found = `all=yes&resultRef=found&value={"Code":"found"}`
		s.expectPage(held.Claim.ID, "!/find/resolve")
		s.post("resolve", held.Claim.ID, found, http.StatusConflict)
		time.Sleep(time.Minute)
		s.expectPage(held.Claim.ID, "/find/resolve")
		s.post("resolve", held.Claim.ID, found, http.StatusSeeOther)
		s.await(parent, claim.StatusCompleted)
	})
}

func TestConsole_GivesUpAChildThroughItsAPI(t *testing.T) {
	withTours(t, func(s *tours) {
		parent := s.book(tourPlan{Guest: "kim", Legs: []string{"lost"}})
		cancel := "/v1/task/cancel?source=tours&key=" + s.await(claim.ChildID(parent, 1), claim.StatusFailed).ID
		s.postTo(cancel, "application/json", `{"assertNothingApplied":true}`, http.StatusConflict)
		time.Sleep(2 * time.Minute)
		s.postTo(cancel, "application/json", `{}`, http.StatusConflict)
		s.postTo(cancel, "application/json", `{"run":1}`, http.StatusBadRequest)
		s.postTo(cancel, "application/json", `{"assertNothingApplied":true,"run":2}`, http.StatusConflict)
		s.postTo(cancel, "application/json", `{"assertNothingApplied":true,"run":1}`, http.StatusOK)
		s.await(parent, claim.StatusCompleted)
	})
}

func TestTaskctl_ResolvesAWaitingChildAndGivesUpOneInDoubt(t *testing.T) {
	t.Parallel()
	d := openTourDesk(t, func(*oneeffect.Config) {})
	parent := d.book(tourPlan{Guest: "kim", Legs: []string{"train", "visa", "lost", "unhandled", "full"}})
	full := d.await(claim.ChildID(parent, 5), claim.StatusCancelled).ID
	train, visa := d.await(claim.ChildID(parent, 1), claim.StatusCompleted).ID, d.await(claim.ChildID(parent, 2), claim.WaitSignal).ID
	lost, unhandled := claim.ChildID(parent, 3), claim.ChildID(parent, 4)
	d.awaitLetters(lost, unhandled)

	const ok, failed = command.ExitOK, command.ExitFailed
	const resolve, giveUp = `resolve --result-ref=r --reason=r --value={"Code":"byhand"} `, "cancel --assert-not-applied "
	d.expect(resolve+train, failed, "worker & completed")
	d.expect("get "+full, ok, "by hand & taskctl resolve | taskctl cancel")
	d.expect(resolve+full+" --dry-run --result-ref=other", ok, "would be")
	d.expect(resolve+full, ok, "resolved")
	d.expect(resolve+full, ok, "resolved")
	d.expect(resolve+visa, failed, "--all")
	d.expect(resolve+visa+" --step=apply", failed, "omit --step")
	d.expect(resolve+visa+" --all --dry-run --result-ref=other", ok, "would be")
	d.expect(resolve+visa+" --all", ok, "resolved")
	d.expect(resolve+visa+" --all", ok, "resolved")
	d.expect(resolve+visa+` --all --value={"Code":"other"}`, failed, "another result")
	d.expect("get "+unhandled, ok, "taskctl pause | by hand & taskctl resolve | error & taskctl cancel", "by hand & taskctl cancel")
	d.expect(resolve+unhandled, ok, "resolved")

	d.expect(giveUp+"kim", failed, "omit --assert-not-applied")
	d.expect(giveUp+lost, failed, "may still take effect")
	d.expect(giveUp+lost+" --replay-settle=0s --run=2", failed, "run 1")
	d.expect(giveUp+lost+" --replay-settle=0s --run=1", ok, "effect & none | 1 removed")
	d.expect(giveUp+lost, ok, "already cancelled")
	d.expect(resolve+lost, failed, "cancelled")
	d.expect("get "+lost, ok, "asserted")
	d.expect("dead-letters list --output=json", ok, "deadLetters", unhandled)
	if result := d.await(parent, claim.StatusCompleted).Result.Value; bytes.Count(result, []byte("byhand")) != 3 {
		t.Errorf("got the result %s, want the three resolved values", result)
	}
}
