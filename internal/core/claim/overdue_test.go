package claim

import (
	"encoding/json/v2"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
)

func TestOverdue_Decision(t *testing.T) {
	now := time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)
	const late, day = OverdueAfter + time.Second, 24 * time.Hour
	waits := func(reason string, fence int64) *Waiting { return &Waiting{Reason: reason, Fence: fence} }
	types := func(p typestate.Pause, r ...typestate.Report) typestate.States {
		return typestate.States{Pauses: []typestate.Pause{p}, Reports: r}
	}
	for name, test := range map[string]struct {
		change func(*Stored, *Circumstances)
		want   bool
	}{
		"a late retry":          {func(*Stored, *Circumstances) {}, true},
		"a retry just in time":  {func(s *Stored, _ *Circumstances) { s.Claim.NotBefore = now.Add(-OverdueAfter) }, false},
		"a long sleep":          {func(s *Stored, _ *Circumstances) { s.Age, s.Claim.NotBefore = 100*day, now.Add(day) }, false},
		"no recorded due time":  {func(s *Stored, _ *Circumstances) { s.Claim.NotBefore = time.Time{} }, true},
		"a recent write":        {func(s *Stored, _ *Circumstances) { s.Age = time.Minute }, false},
		"an expired lease":      {func(s *Stored, _ *Circumstances) { s.Claim.Released, s.Claim.LeaseSeconds = false, 60 }, true},
		"a long lease":          {func(s *Stored, _ *Circumstances) { s.Claim.Released, s.Claim.LeaseSeconds = false, 3600 }, false},
		"waiting for a handler": {func(s *Stored, _ *Circumstances) { s.Claim.Waiting = waits(WaitHandlerChanged, 2) }, false},
		"after that wait": {func(s *Stored, _ *Circumstances) {
			s.Claim.Waiting, s.Age = waits(WaitHandlerChanged, 2), HandlerWait+late
		}, true},
		"discarded":                  {func(s *Stored, _ *Circumstances) { s.Claim.Waiting = waits(WaitDiscarded, 2) }, false},
		"resent after a discard":     {func(s *Stored, _ *Circumstances) { s.Claim.Waiting = waits(WaitDiscarded, 1) }, true},
		"failed":                     {func(s *Stored, _ *Circumstances) { s.Claim.Status = StatusFailed }, false},
		"failed, and no dead letter": {func(s *Stored, c *Circumstances) { s.Claim.Status, c.AllRead = StatusFailed, true }, true},
		"completed":                  {func(s *Stored, c *Circumstances) { s.Claim.Status, c.AllRead = StatusCompleted, true }, false},
		"an execution":               {func(s *Stored, _ *Circumstances) { s.Claim.Origin = nil }, false},
		"dead-lettered":              {func(_ *Stored, c *Circumstances) { c.DeadLettered = true }, false},
		"paused":                     {func(_ *Stored, c *Circumstances) { c.Types = types(typestate.Pause{Type: "ship", Paused: true}) }, false},
		"another type paused":        {func(_ *Stored, c *Circumstances) { c.Types = types(typestate.Pause{Type: "mail", Paused: true}) }, true},
		"just resumed":               {func(_ *Stored, c *Circumstances) { c.Types = types(typestate.Pause{Type: "ship", ResumedAt: now}) }, false},
		"held back":                  {func(_ *Stored, c *Circumstances) { c.Types = types(typestate.Pause{}, typestate.Report{Type: "ship"}) }, false},
		"in a backlog":               {func(_ *Stored, c *Circumstances) { c.Backlog = now.Add(-late) }, false},
		"before a backlog":           {func(s *Stored, c *Circumstances) { s.Claim.NotBefore, c.Backlog = now.Add(-time.Hour), now.Add(-late) }, true},
		"its tenant held back": {func(s *Stored, c *Circumstances) {
			s.Claim.TenantTag, c.Types = "0b", types(typestate.Pause{}, typestate.Report{Type: "ship", Only: "0a 0b"})
		}, false},
		"other tenants held back": {func(s *Stored, c *Circumstances) {
			s.Claim.TenantTag, c.Types = "0c", types(typestate.Pause{}, typestate.Report{Type: "ship", Only: "0a 0b"})
		}, true},
		"an unknown tenant": {func(_ *Stored, c *Circumstances) {
			c.Types = types(typestate.Pause{}, typestate.Report{Type: "ship", Only: "0a"})
		}, false},
		"held back for over a day": {func(s *Stored, c *Circumstances) {
			s.Age, s.Claim.NotBefore, c.Types = 2*day, now.Add(-day-late), types(typestate.Pause{}, typestate.Report{Type: "ship"})
		}, true},
		"behind a stuck message": {func(s *Stored, c *Circumstances) {
			s.Age, s.Claim.NotBefore, c.Backlog = 2*day, now.Add(-day-late), now.Add(-9*day)
		}, true},
	} {
		s := Stored{Age: time.Hour, Claim: Claim{TaskType: "ship", Status: StatusInProgress, Origin: &Origin{}, Fence: 2, Released: true, NotBefore: now.Add(-late)}}
		c := Circumstances{Now: now}
		test.change(&s, &c)
		if due, got := s.Overdue(c); got != test.want || got && now.Sub(due) < late {
			t.Errorf("%s: overdue is %t, due at %v", name, got, due)
		}
	}
}

func TestDiscard_OfAFailedClaimEndsWithAResolve(t *testing.T) {
	failed := Claim{Status: StatusFailed, Run: 1, Fence: 2, Journal: journal.Journal{
		Failure: &journal.Failure{Reason: "OutcomeUnknown"}, Plan: journal.Plan{Steps: []journal.PlannedStep{{Name: "charge"}, {Name: "ship"}}},
	}}
	if _, write := Discard(&failed, 0, 1, Policy{}); write {
		t.Error("a discard from before the last attempt was recorded")
	}
	discarded, write := Discard(&failed, 0, 2, Policy{})
	if !write || !discarded.Discarded() {
		t.Fatalf("got %+v, write %t", discarded, write)
	}
	resolved, _, err := Resolve(discarded, ResolveRequest{Run: 1, Ref: "charge/1"}, "ada", Policy{})
	if err != nil || resolved.Status != StatusFailed || resolved.Discarded() {
		t.Errorf("after a resolve: %+v, %v", resolved, err)
	}
}

func TestForStorage_WritesNotBeforeInUTC(t *testing.T) {
	c := Claim{NotBefore: time.Date(2030, 1, 1, 9, 0, 0, 0, time.FixedZone("", 9*3600))}
	if text, err := json.Marshal(c.ForStorage()); err != nil || !strings.Contains(string(text), `"notBefore":"2030-01-01T00:00:00Z"`) {
		t.Errorf("got %s, %v", text, err)
	}
}
