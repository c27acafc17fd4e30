package cli

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks"
)

func TestList_ShowsTheRecentTasksOfAnExistingQueue(t *testing.T) {
	t.Parallel()
	s := startShop(t, `ship {"id":"rejected"}`, `approve {"id":"waits"}`)
	s.putShopClaim(t, "stopped", claim.Claim{Status: claim.StatusCancelled})
	other := claim.Claim{ID: "c1", Status: claim.StatusCancelled, Run: 1, Fence: 1, TTL: 86400, Version: 1, Origin: &claim.Origin{Consumer: "other", Key: "foreign"}}
	_, err := s.OpenCosmos("worker").Claims().Record(other.ID).Create(t.Context(), other)
	s.Must(err)

	s.expectOnly(t, "list --queue=shop --status=all", command.ExitOK, "rejected & FAILED | waits & RUNNING & signal | stopped & CANCELLED", "foreign", "IN_PROGRESS", "--limit")
	s.expectOnly(t, "list --queue=shop --status=FAILED,cancelled", command.ExitOK, "rejected | stopped", "waits")
	s.expectOnly(t, "list --queue=shop --status=IN_PROGRESS -o json", command.ExitOK, `"key": "waits" | "status": "RUNNING" | "more": false`, "stopped", "searchedFrom")
	s.expectOnly(t, "list --queue=shop --type=order", command.ExitOK, "stopped", "waits")
	s.expectOnly(t, "get waits --queue=shop", command.ExitOK, "key & waits | status & RUNNING", "IN_PROGRESS")
	s.expectOnly(t, "timeline waits --queue=shop", command.ExitOK, "claim waits & RUNNING", "IN_PROGRESS")
	runCases(t, s.env, []commandCase{
		{"list --queue=shop --status=all --limit=2", command.ExitOK, "--limit"},
		{"list --queue=shop --status=all --limit=3 -o json", command.ExitOK, `"more": false`},
		{"list --queue=shop --status=COMPLETED -o json", command.ExitOK, `"tasks": []`},
		{"list --queue=shop --status=DONE", command.ExitUsage, `--status & "DONE" & COMPLETED`},
		{"list --queue=nosuch --status=all", command.ExitFailed, `"nosuch" | --queue shop`},
	})
}

func TestList_SearchesByLabelAndTime(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.putShopClaim(t, "first", claim.Claim{Status: claim.StatusCancelled, Labels: map[string]string{"account": "42", "note": "a=b,c"}})
	s.putShopClaim(t, "second", claim.Claim{Status: claim.StatusInProgress, Labels: map[string]string{"account": "42"}})
	s.putShopClaim(t, "third", claim.Claim{Status: claim.StatusCancelled, Labels: map[string]string{"account": "7"}})

	s.expectOnly(t, "list --queue=shop --label=account=42", command.ExitOK, "first & CANCELLED & account=42 | second & RUNNING", "third")
	s.expectOnly(t, "list --queue=shop --label=account=42 --label=note=a=b,c", command.ExitOK, "first", "second")
	s.expectOnly(t, "list --queue=shop --label=account=7 --all -o json", command.ExitOK, `"key": "third" | "account": "7"`, "first")
	s.expectOnly(t, "list --queue=shop --since=2000-01-01T00:00:00Z", command.ExitOK, "first | second | third")
	s.expectOnly(t, "list --queue=shop --until=2000-01-01T00:00:00Z -o json", command.ExitOK, `"tasks": []`)
	runCases(t, s.env, []commandCase{
		{"list --queue=shop --label=account", command.ExitUsage, "--label & name=value"},
		{"list --queue=shop --label=Account=1", command.ExitUsage, "--label & Account"},
		{"list --queue=shop --label=a=1 --label=a=2", command.ExitUsage, "--label & two values"},
		{"list --queue=shop --after=page2", command.ExitUsage, "page2 & cursor"},
		{"list --queue=shop --since=2001-01-01T00:00:00Z --until=2000-01-01T00:00:00Z", command.ExitUsage, "since & until"},
		{"list --label=account=42", command.ExitUsage, "--label | --queue"},
	})

	var keys []string
	for args := []string{"list", "--queue=shop", "--label=account=42", "--limit=1", "-o=json"}; len(keys) < 3; {
		var page tasks.Page
		s.Must(json.Unmarshal([]byte(taskctl(t, s.env, args...).out), &page))
		if keys, args = append(keys, page.Tasks[0].Key), append(args, "--after="+page.Next); !page.More {
			break
		}
	}
	if slices.Sort(keys); !slices.Equal(keys, []string{"first", "second"}) {
		t.Errorf("the pages have %v", keys)
	}
}

func TestList_ByLabelNamesTheMissingIndexAsDoctorDoes(t *testing.T) {
	t.Parallel()
	s := startShop(t)
	s.putShopClaim(t, "first", claim.Claim{Status: claim.StatusCancelled})
	s.expectOnly(t, "doctor --queue=shop", command.ExitOK, "shop", "/labels/*")
	s.withDatabase(func(db *azcosmos.DatabaseClient) error {
		claims, err := db.NewContainer("claims")
		s.Must(err)
		read, err := claims.Read(t.Context(), nil)
		s.Must(err)
		policy := read.ContainerProperties.IndexingPolicy
		policy.IncludedPaths = slices.DeleteFunc(policy.IncludedPaths, func(p azcosmos.IncludedPath) bool { return p.Path == "/labels/*" })
		_, err = claims.Replace(t.Context(), *read.ContainerProperties, nil)
		return err
	})
	const fix = "/labels/* & az cosmosdb sql container update"
	runCases(t, s.env, []commandCase{
		{"doctor --queue=shop", command.ExitOK, fix},
		{"list --queue=shop --label=account=42", command.ExitFailed, fix},
		{"list --queue=shop --label=account=42 --all", command.ExitFailed, fix},
	})
}
