package paging_test

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/azure/paging"
	"oneeffect/test/fixture"
)

func TestQuery_LimitsEveryToken(t *testing.T) {
	fixture.Run(t, fixture.Options{}, func(t *testing.T, f *fixture.Fixture) {
		claims, err := f.CosmosSDK("reader").NewContainer("oneeffect", "claims")
		f.Must(err)
		const stored = 101 // one more than a page has by default
		for i := range stored {
			id := fmt.Sprint("item-", i)
			_, err := claims.CreateItem(t.Context(), azcosmos.NewPartitionKeyString(id), fmt.Appendf(nil, `{"id":%q}`, id), nil)
			f.Must(err)
		}
		for wantTokens, options := range map[int]*azcosmos.QueryOptions{1: nil, 2: {PageSizeHint: 50}} {
			items, tokens := 0, 0
			for pages := paging.Query(claims, `SELECT c.id FROM c WHERE STARTSWITH(c.id, "item-")`, azcosmos.NewPartitionKey(), options); pages.More(); {
				page, err := pages.NextPage(t.Context())
				f.Must(err)
				items += len(page.Items)
				if page.ContinuationToken == nil {
					continue
				}
				tokens++
				if length := len(*page.ContinuationToken); length > 4<<10 {
					t.Errorf("options %+v: a token has %d characters, want at most 4 KB", options, length)
				}
			}
			if items != stored || tokens != wantTokens {
				t.Errorf("options %+v: %d items and %d tokens, want %d and %d", options, items, tokens, stored, wantTokens)
			}
		}
	})
}

// Only these directories may send a deployed program's requests to Cosmos DB.
func TestQuery_IsTheOnlyWayToQuery(t *testing.T) {
	module := os.DirFS("../../..")
	for _, dir := range []string{"internal", "outbox"} {
		err := fs.WalkDir(module, dir, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") || path.Dir(name) == "internal/azure/paging" {
				return err
			}
			text, err := fs.ReadFile(module, name)
			if strings.Contains(string(text), ".NewQueryItemsPager(") {
				t.Errorf("%s starts a query whose continuation tokens have no limit: call paging.Query", name)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
