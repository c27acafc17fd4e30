package cli

import (
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/taskctl/command"
	"oneeffect/test/fixture/services"
	"oneeffect/test/support/prose"
)

func TestList_ShowsTheTasksOfAnExistingQueueThatWaitForASignal(t *testing.T) {
	t.Parallel()
	s := startExisting(t)
	claims := services.Open(s.Fixture, "shop").Cosmos.Claims()
	wait := func(consumer, key string, kind journal.Kind, left time.Duration) {
		until := time.Now().Add(left)
		c := claim.Claim{ID: decoder.ClaimID(consumer, "", key), Status: claim.StatusInProgress, TaskType: "order", Run: 1, Fence: 1, TTL: 86400, Version: 1, Origin: &claim.Origin{Consumer: consumer, Key: key}}
		c.Workflow = &journal.Workflow{Wait: &journal.Timer{Name: "approval", Kind: kind, Until: until, Expects: journal.Example{JSON: `{"approved":false}`}}}
		c.Release(journal.Pause{Suspended: true, Until: until})
		_, err := claims.Record(c.ID).Create(t.Context(), c)
		s.Must(err)
	}
	wait("shop", "later", journal.KindSignal, 2*time.Hour)
	wait("shop", "sooner", journal.KindSignal, time.Hour)
	wait("shop", "asleep", journal.KindSleep, time.Hour)
	wait("shop", "timed-out", journal.KindSignal, -time.Minute)
	wait("sales/subscriptions/shipping", "subscribed", journal.KindSignal, time.Hour)

	got := taskctl(t, s.env, "list", "--queue=shop")
	if rows := strings.Split(strings.TrimSpace(got.out), "\n"); len(rows) != 3 || !prose.Names(rows[1], "sooner") || !prose.Names(rows[2], "later") || strings.Contains(got.errOut, "--limit") {
		t.Errorf("got %+v, want only sooner and later", got)
	}
	runCases(t, s.env, []commandCase{
		{"list --queue=shop", command.ExitOK, `{"approved":<true|false>} & taskctl signal sooner approval VALUE --queue shop`},
		{"list --topic=sales --subscription=shipping", command.ExitOK, "taskctl signal subscribed approval VALUE --topic sales --subscription shipping"},
		{"list --queue=shop --limit=1", command.ExitOK, "--limit"},
		{"list --queue=shop --limit=2 -o json", command.ExitOK, `"more": false`},
		{"list --queue=shop -o json", command.ExitOK, `"key": "sooner" | "type": "order" | "signal": "approval"`},
		{"list --queue=shop --limit=1", command.ExitOK, "2 & order & taskctl list --queue shop --type order --signal approval"},
		{"list --queue=shop --type=order --signal=approval -o json", command.ExitOK, `"key": "sooner" | "count": 2`},
		{"list --queue=shop --signal=stop -o json", command.ExitOK, `"waiting": [] | "groups": []`},
		{"list --queue=shop --waiting=sleeping", command.ExitOK, "asleep & sleeping"},
		{"list --queue=shop --waiting=typo", command.ExitUsage, "typo & retrying"},
		{"list --queue=shop --limit=0", command.ExitUsage, "--limit 0"},
		{"list --queue=shop --key=later", command.ExitUsage, "--key & " + taskQueue},
	})
}

func TestList_RejectsASourceWithoutWorkersAndTasks(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"7"}`)
	other := claim.Claim{ID: "c1", Status: claim.StatusCancelled, Run: 1, Fence: 1, TTL: 86400, Version: 1, Origin: &claim.Origin{Consumer: "unregistered", Key: "7"}}
	_, err := s.OpenCosmos("worker").Claims().Record(other.ID).Create(t.Context(), other)
	s.Must(err)
	runCases(t, s.env, []commandCase{
		{"list --queue=shop", command.ExitOK, `"shop" & signal`},
		{"list --queue=unregistered", command.ExitOK, `"unregistered" & signal`},
		{"list --queue=nosuch", command.ExitFailed, `"nosuch" | --queue shop`},
	})
}

func TestList_ShowsAStoredSignalUnlessItCameTooLate(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	for key, left := range map[string]time.Duration{"stuck": time.Hour, "late": -time.Minute} {
		until := time.Now().Add(left)
		c := claim.Claim{Status: claim.StatusInProgress, Fence: 1}
		c.Workflow = &journal.Workflow{Wait: &journal.Timer{Name: "approval", Kind: journal.KindSignal, Until: until}, Message: journal.StoredMessage{ID: "m"}}
		c.Release(journal.Pause{Suspended: true, Until: until})
		c.Waiting.Description = `the wait for signal "approval"`
		c, _ = claim.Signal(&c, claim.Execution{}, journal.Signal{ID: "s", Name: "approval", Value: "true", At: time.Now()}, claim.Policy{})
		s.putShopClaim(t, key, c)
	}
	s.expectOnly(t, "list --queue=shop", command.ExitOK, "stuck & order & approval & stored", "late")
	s.Hub.Jump(2 * time.Minute)
	s.expectOnly(t, "list --queue=shop", command.ExitOK, "taskctl signal stuck approval --queue shop --repeat=s", "VALUE")
	s.expectOnly(t, "find stuck --queue=shop", command.ExitOK, `"approval" & arrived`)
	s.expectOnly(t, "find late --queue=shop", command.ExitOK, `the wait for signal "approval" & over`, "arrived", "taskctl signal")
}
