package cosmos_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// pages follows a list to its end, and returns its claim ids and how many pages reached the limit of cost.
func (w *world) pages(f tasks.Filter) (ids []string, cut int) {
	for more := true; more; more = f.After != "" {
		list, err := queues.Recent(w.Context(), w.db.Finder(), "orders", f)
		w.Must(err)
		if len(list.Tasks) > f.Limit || list.More != (list.Next != "") || list.More && list.Next == f.After {
			w.t.Fatalf("%+v: got %+v", f, list)
		}
		for _, row := range list.Tasks {
			ids = append(ids, row.Claim)
		}
		if f.After = list.Next; !list.SearchedFrom.IsZero() {
			cut++
		}
	}
	return ids, cut
}

// The pages of a list have the tasks of its streaming form, in order, however many share a second.
func TestRecent_PagesNeitherSkipNorRepeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, random, start := newWorld(t), rand.New(rand.NewPCG(1, 2)), time.Now()
		w.Must(w.Cosmos.Split(cosmos.DefaultDatabase, "claims", 2))
		for _, burst := range []int{1, 110, 7, 20, 2, 10} {
			for range burst {
				c := sample(fmt.Sprint("c", random.Uint64()))
				c.Status, c.Origin, c.TaskType = claim.StatusCancelled, &claim.Origin{Consumer: "orders"}, fmt.Sprint("t", random.IntN(3))
				c.Labels = map[string]string{"account": fmt.Sprint(random.IntN(2))}
				if random.IntN(4) == 0 { // a signal has written the claim since its holder did
					c.HolderWrite = claim.HolderWrite{Nonce: c.Nonce, At: start.Add(-time.Hour)}
				}
				_, err := w.db.Claims().Record(c.ID).Create(w.Context(), c)
				w.Must(err)
			}
			time.Sleep(time.Duration(burst) * time.Second)
		}
		compare := func(f tasks.Filter) (cut int) {
			var all []claim.Position
			w.Must(queues.EachClaim(w.Context(), w.db.Finder(), "orders", f, func(s claim.Stored) error {
				all = append(all, s.Position())
				return nil
			}))
			slices.SortFunc(all, claim.Position.Compare)
			got, cut := w.pages(f)
			if len(all) == 0 || !slices.EqualFunc(got, all, func(id string, p claim.Position) bool { return id == p.ID }) {
				t.Errorf("%+v: the pages have %d tasks, want these %d in order: %v", f, len(got), len(all), all)
			}
			return cut
		}
		account := map[string]string{"account": "1"}
		compare(tasks.Filter{Limit: 50})
		compare(tasks.Filter{Limit: 150})
		compare(tasks.Filter{Limit: 30, Labels: account})
		compare(tasks.Filter{Limit: 9, Since: start.Add(111500 * time.Millisecond), Until: start.Add(140 * time.Second)})
		compare(tasks.Filter{Limit: 20, Types: []string{"t1"}, Until: start.Add(1001 * time.Millisecond)})

		w.Cosmos.SurchargeQueries(100)
		if cut := compare(tasks.Filter{Limit: 100, Labels: account}); cut == 0 {
			t.Error("no page reached its limit of cost")
		}
	})
}
