package compat

import (
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// A task that a release has discarded is not cancelled: it can be shown, replayed or cancelled.
func TestDiscard_ClaimOfTheReleaseStillOpens(t *testing.T) { eachOf(t, since(fourth), testDiscarded) }

func testDiscarded(t *testing.T, release version) {
	s := jobSystem(t, release)
	worker := s.startJobs(release)
	s.fail(map[string]int{"pay/resent": 400, "pay/stopped": 400})
	s.sendJobs("pay/resent", "pay/stopped")
	letters := map[string]*azservicebus.ReceivedMessage{"resent": s.awaitLetter("resent"), "stopped": s.awaitLetter("stopped")}
	s.stop(worker)
	for name := range letters {
		s.taskctl(release, "dead-letters", "discard", name, "--queue=jobs", "--reason=later")
		s.awaitJob("pay/"+name, func(c storedJob) bool { return c.Waiting.Reason == "discarded" })
	}

	s.wantUpgrade(release)
	for name := range letters {
		if shown := s.taskctl(current, "get", name, "--queue=jobs", "-o=json"); !strings.Contains(shown, `"FAILED"`) {
			t.Errorf("the discarded task is not FAILED: %s", shown)
		}
	}
	s.taskctl(current, "cancel", "stopped", "--queue=jobs")

	s.fail(nil)
	s.startJobs(current)
	s.resubmit(letters["stopped"], string(letters["stopped"].Body))
	s.sendJobs("pay/resent")
	s.awaitLetter("resent")
	s.taskctl(current, "dead-letters", "replay", "resent", "--queue=jobs", "--reason=now")
	s.awaitJobs("COMPLETED", "pay/resent")
	s.awaitEmpty("jobs")
	s.wantOneEffect("pay/resent")
	s.wantCalls(1, "pay/stopped")
}
