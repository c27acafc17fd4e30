package cosmos_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/emulator/control"
	"oneeffect/emulator/cosmos"
)

// createNumbered creates one item for each number in [from, to), and returns the session tokens of the writes.
func createNumbered(t *testing.T, c *azcosmos.ContainerClient, from, to int) (sessions []string) {
	t.Helper()
	for i := from; i < to; i++ {
		created := must2(c.CreateItem(t.Context(), pk(strconv.Itoa(i)), fmt.Appendf(nil, `{"id":"%d"}`, i), nil))(t)
		sessions = append(sessions, *created.SessionToken)
	}
	return sessions
}

func wantEachOnce(t *testing.T, items [][]byte, n int) {
	t.Helper()
	ids := map[any]bool{}
	for _, item := range items {
		ids[decode(t, item)["id"]] = true
	}
	if len(items) != n || len(ids) != n {
		t.Errorf("got %d items with %d IDs, want %d", len(items), len(ids), n)
	}
}

func (w *world) split(n int) {
	w.t.Helper()
	if err := w.server.Split("oneeffect", "claims", n); err != nil {
		w.t.Fatal(err)
	}
}

func TestPartitions_PlacementMatchesSDK(t *testing.T) {
	c := newWorldWith(t, cosmos.Options{Partitions: 7}).container("claims", "/id")
	createNumbered(t, c, 0, 60)
	var wanted []azcosmos.ItemIdentity
	for i := range 60 {
		wanted = append(wanted, azcosmos.ItemIdentity{ID: strconv.Itoa(i), PartitionKey: pk(strconv.Itoa(i))})
	}
	wantEachOnce(t, must2(c.ReadManyItems(t.Context(), wanted, nil))(t).Items, 60)
	if _, pages, err := query(t, c, "SELECT * FROM c WHERE c.missing = 1", azcosmos.NewPartitionKey(), nil); pages != 7 || err != nil {
		t.Errorf("a query without results took %d pages (%v), want one per partition", pages, err)
	}
}

func TestSplit_QueriesAndFeedsContinue(t *testing.T) {
	for _, partitions := range []int{1, 3} {
		t.Run(strconv.Itoa(partitions), func(t *testing.T) {
			w := newWorldWith(t, cosmos.Options{Partitions: partitions})
			c := w.container("claims", "/id")
			createNumbered(t, c, 0, 40)
			pages := c.NewQueryItemsPager("SELECT * FROM c", azcosmos.NewPartitionKey(), &azcosmos.QueryOptions{PageSizeHint: 5})
			queried := must2(pages.NextPage(t.Context()))(t).Items
			feed := must2(c.ReadChangeFeed(t.Context(), &azcosmos.ChangeFeedOptions{MaxItemCount: 5, FeedRange: &azcosmos.FeedRange{MaxExclusive: "FF"}}))(t)
			w.split(3)
			for pages.More() {
				queried = append(queried, must2(pages.NextPage(t.Context()))(t).Items...)
			}
			wantEachOnce(t, queried, 40)
			createNumbered(t, c, 40, 50)
			var changed [][]byte
			for len(feed.Items) > 0 {
				changed = append(changed, feed.Items...)
				feed = must2(c.ReadChangeFeed(t.Context(), &azcosmos.ChangeFeedOptions{Continuation: &feed.ContinuationToken}))(t)
			}
			wantEachOnce(t, changed, 50)
			for id, want := range map[string]int{"0": 410, "": 400} {
				if got := w.send(request{method: "GET", path: docs, headers: with(nil, "A-IM", "Incremental Feed", "x-ms-documentdb-partitionkeyrangeid", id)}); got.status != want {
					t.Errorf("feed of range %q: %d, want %d", id, got.status, want)
				}
			}
		})
	}
}

func TestPartitions_SessionTokenCoversItsRangeAndChildren(t *testing.T) {
	w := newWorldWith(t, cosmos.Options{Partitions: 4})
	c := w.container("claims", "/id")
	if err := w.hub.SetLag("claims", control.Lag{Commits: 100}); err != nil {
		t.Fatal(err)
	}
	sessions := createNumbered(t, c, 0, 10)
	other := sessions[slices.IndexFunc(sessions, func(s string) bool { return s[0] != sessions[0][0] })]
	w.split(2)
	_, err := c.ReadItem(t.Context(), pk("0"), "0", &azcosmos.ItemOptions{SessionToken: &other})
	wantStatus(t, err, 404)
	must2(c.ReadItem(t.Context(), pk("0"), "0", &azcosmos.ItemOptions{SessionToken: &sessions[0]}))(t)
}

func TestSplit_SurvivesARestart(t *testing.T) {
	dir, w := t.TempDir(), &world{t: t, hub: control.New()}
	defer w.hub.Close()
	w.server = must2(cosmos.Open(w.hub, cosmos.Options{Partitions: 2}, dir))(t)
	w.send(request{method: "POST", path: "/dbs", body: `{"id":"oneeffect"}`})
	w.send(request{method: "POST", path: "/dbs/oneeffect/colls", body: `{"id":"claims","partitionKey":{"paths":["/id"],"version":2}}`})
	w.split(2)
	if err := w.server.Close(); err != nil {
		t.Fatal(err)
	}
	w.server = must2(cosmos.Open(w.hub, cosmos.Options{}, dir))(t)
	defer func() { _ = w.server.Close() }()
	if got := w.send(request{method: "GET", path: "/dbs/oneeffect/colls/claims/pkranges"}).body; !strings.Contains(got, `"_count":4`) || !strings.Contains(got, `"parents":["1"]`) {
		t.Errorf("ranges after the restart: %s", got)
	}
}
