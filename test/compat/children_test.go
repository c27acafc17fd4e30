package compat

import (
	"strings"
	"testing"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
)

// A release leaves parents whose children have failed or are retrying. The current version cancels one child and
// resolves two, and a replay starts a successor of a rejected one.
func TestChildren_OfTheReleaseRecover(t *testing.T) { eachOf(t, since(fifth), testChildren) }

func testChildren(t *testing.T, release version) {
	before, now := testProgram(t, release, "children"), testProgram(t, current, "children")
	s := jobSystem(t, release)
	s.fail(map[string]int{"print/given-up": 500, "print/open": 500, "pay/rejected": 400, "pay/by-hand": 429})
	old := s.startProgram(before, "PATCH=", jobFlags...)
	s.sendJobs("parent/given-up", "parent/open", "parent/rejected", "parent/by-hand")
	s.awaitJobs("FAILED", "parent/rejected")
	givenUp, open := s.awaitChild(release, "given-up", 1, `"FAILED"`), s.awaitChild(release, "open", 1, `"FAILED"`)
	waiting := s.awaitChild(release, "by-hand", 2, `"retrying"`)
	s.stop(old)

	s.expireLocks()
	s.wantUpgrade(release)
	s.fail(map[string]int{"pay/open": 400, "pay/by-hand": 429})
	s.startProgram(now, "PATCH=", jobFlags...)
	s.taskctl(current, "cancel", givenUp, "--queue=jobs", "--assert-not-applied", "--replay-settle=0s")
	s.awaitJobs("FAILED", "parent/given-up")
	s.eventually(func() (bool, string) { // rejected during an attempt
		got := s.tryTaskctl(current, nil, "resolve", waiting, "--queue=jobs", "--result-ref=x", "--reason=r")
		return got.exit == 0, got.stderr
	})
	s.awaitJobs("COMPLETED", "parent/by-hand")
	s.taskctl(current, "resolve", open, "--queue=jobs", "--result-ref=x", "--reason=r")
	s.awaitJobs("FAILED", "parent/open")
	s.awaitEmpty("jobs")
	s.fail(nil)
	s.taskctl(current, "dead-letters", "replay", "--all", "--queue=jobs", "--reason=r")
	s.awaitJobs("COMPLETED", "parent/open")
	s.awaitEmpty("jobs")
	s.wantCalls(0, "pay/given-up")
	s.wantCalls(1, "print/given-up", "print/open", "print/by-hand", "print/rejected")
	s.wantCalls(2, "pay/open")
	if release == fifth { // its failed parents do not record that a replay may start successors
		s.wantCalls(1, "pay/rejected")
	} else {
		s.awaitJobs("COMPLETED", "parent/rejected")
		s.wantCalls(2, "pay/rejected")
	}
}

// awaitChild waits until the JSON of a job's child contains text, and returns that child's id.
func (s *system) awaitChild(v version, job string, number int, text string) string {
	s.t.Helper()
	id := claim.ChildID(decoder.ClaimID("jobs", "parent", job), number)
	s.eventually(func() (bool, string) {
		got := s.tryTaskctl(v, nil, "get", id, "--queue=jobs", "--output=json")
		return strings.Contains(got.stdout, text), got.stdout + got.stderr
	})
	return id
}
