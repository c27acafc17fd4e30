package cli

import (
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/taskctl/command"
)

func TestOverdue_ListAndFind(t *testing.T) {
	t.Parallel()
	s := startSystem(t, func(c *broker.Config) { c.Queues = append(c.Queues, broker.QueueConfig{Name: "shop"}) }, "")
	s.setUp(t)
	s.register("worker", registry.Setup{Queue: "shop", Consumer: "shop", Format: "json", Types: []string{"ship"}})
	id := decoder.ClaimID("shop", "", "7101")
	_, err := s.OpenCosmos("worker").Claims().Record(id).Create(t.Context(), claim.Claim{
		ID: id, Status: claim.StatusInProgress, TaskType: "ship", Run: 1, Fence: 1, TTL: 86400, Version: 1,
		Released: true, NotBefore: time.Now(), Origin: &claim.Origin{Consumer: "shop", Key: "7101"},
	})
	s.Must(err)
	unlisted := func(line string) {
		t.Helper()
		if got := taskctl(t, s.env, strings.Fields(line)...); got.code != command.ExitOK || strings.Contains(strings.ToLower(got.out+got.errOut), "overdue") {
			t.Errorf("%s: %+v", line, got)
		}
	}
	unlisted("dead-letters list --queue=shop --output=json")
	unlisted("find 7101")

	s.Hub.Jump(20 * time.Minute)
	s.expect(t, "dead-letters list --queue=shop", command.ExitOK, "7101 & RUNNING & "+id, resendAdvice)
	s.expect(t, "dead-letters list --queue=shop --key=7101 --output=json", command.ExitOK, `"deadLetters": [],`, `"overdue": [`, `"key": "7101"`, id)
	s.expect(t, "find 7101", command.ExitOK, "overdue", resendAdvice)
	s.expect(t, "find 7101 --output=json", command.ExitOK, `"overdueSince"`)
	unlisted("dead-letters list --queue=shop --key=7102")
	unlisted("dead-letters list --queue=shop --verdict=safe")

	unlisted("dead-letters discard --queue=shop --all --reason=cleanup")
	s.expect(t, "dead-letters discard --queue=shop --key=7101 --dry-run", command.ExitOK, id+" & would be discarded")
	s.expect(t, "dead-letters list --queue=shop", command.ExitOK, "7101 & "+id)
	s.expect(t, "dead-letters discard --queue=shop --key=7101 --reason=shipped", command.ExitOK, "7101 & discarded")
	s.Hub.Jump(20 * time.Minute)
	unlisted("dead-letters list --queue=shop")
	unlisted("find 7101")

	id = decoder.ClaimID("shop", "", "7103")
	_, err = s.OpenCosmos("worker").Claims().Record(id).Create(t.Context(), claim.Claim{
		ID: id, Status: claim.StatusFailed, TaskType: "ship", Run: 1, Fence: 1, TTL: 86400, Version: 1, Origin: &claim.Origin{Consumer: "shop", Key: "7103"},
		Journal: journal.Journal{Failure: &journal.Failure{Reason: "DownstreamRejected", Description: strings.Repeat("long ", 50)}},
	})
	s.Must(err)
	unlisted("dead-letters list --queue=shop")
	s.expect(t, "dead-letters discard --queue=shop --key=7103 --reason=early", command.ExitOK, "overdue & 15 minutes")
	s.Hub.Jump(20 * time.Minute)
	s.expect(t, "dead-letters replay --queue=shop --reason=r "+id, command.ExitFailed, resendAdvice)
	s.expect(t, "dead-letters list --queue=shop", command.ExitOK, "7103 & FAILED", "taskctl cancel KEY --queue shop")
	s.expect(t, "dead-letters list --queue=shop --output=json", command.ExitOK, `"key": "7103"`, `"status": "FAILED"`)
	// A FAILED claim is overdue only if its dead letter is missing. With JSON output, find reads no dead letters, so it
	// cannot know that.
	unlisted("find 7103 --output=json")
	got := taskctl(t, s.env, "dead-letters", "discard", "--queue=shop", "--key=7103", "--reason=refunded")
	if got.code != command.ExitOK || !got.names("7103 & discarded | cancel 7103") || strings.Count(got.errOut, "warning") > 1 {
		t.Errorf("discard: %+v", got)
	}
	s.Hub.Jump(20 * time.Minute)
	unlisted("dead-letters list --queue=shop")
	s.expect(t, "find 7103", command.ExitOK, "FAILED", "discarded")
}
