package cosmos_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
)

// recent returns the ids of the newest claims of a type, or of any if that is empty, and the cost of the search.
func (w *world) recent(taskType string, limit int, statuses ...claim.Status) (ids []string, unsearched time.Time, units float64) {
	from := w.Hub.Last()
	found, err := w.db.Finder().Recent(w.Context(), claim.Filter{Consumer: "orders", Statuses: statuses, Types: strings.Fields(taskType)}, limit)
	w.Must(err)
	for _, e := range w.Hub.Events(from) {
		if units += e.Charge; e.ETagAfter != e.ETagBefore && e.Operation != "read" {
			w.t.Errorf("the search wrote: %+v", e)
		}
	}
	for _, s := range found.Claims {
		ids = append(ids, s.Claim.ID)
	}
	return ids, found.Unsearched, units
}

func TestRecent_ReturnsTheNewestInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.Must(w.Cosmos.Split(cosmos.DefaultDatabase, "claims", 3))
		var all []string
		for i := range 90 { // bursts, with idle hours between them
			prefix := "t" + string(rune('A'+i/10)) + string(rune('a'+i%10))
			time.Sleep(time.Second + time.Duration(max(i%30-28, 0))*5*time.Hour)
			w.addClaims(prefix, 1, claim.StatusCancelled, 0)
			all = slices.Insert(all, 0, prefix+"0")
		}
		for _, idle := range []time.Duration{0, 3 * time.Hour} {
			w.Hub.Jump(idle)
			for _, limit := range []int{1, 7, 32, 90, 200} {
				got, unsearched, _ := w.recent("", limit, claim.Statuses()...)
				if want := all[:min(limit, len(all))]; !slices.Equal(got, want) || !unsearched.IsZero() {
					t.Errorf("limit %d after %v: got %v, unsearched before %v, want %v", limit, idle, got, unsearched, want)
				}
			}
		}
	})
}

func TestRecent_CostAndLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.addClaims("old", 2, claim.StatusInProgress, 0)
		time.Sleep(5 * time.Hour)
		for range 150 {
			time.Sleep(time.Second)
			w.addClaims("done"+time.Now().Format("0405"), 10, claim.StatusCancelled, 0)
		}
		last := "done" + time.Now().Format("0405")
		for _, idle := range []time.Duration{0, time.Hour} {
			time.Sleep(idle)
			ids, unsearched, units := w.recent("done", 51, claim.Statuses()...)
			if len(ids) != 51 || !strings.HasPrefix(ids[9], last) || !unsearched.IsZero() || units > 90 {
				t.Errorf("after %v: %v for %v RU, unsearched before %v", idle, ids, units, unsearched)
			}
			t.Logf("the newest 51 of 1,502 claims, %v after the last write: %.0f RU", idle, units)
		}
		ids, unsearched, units := w.recent("", 51, claim.StatusInProgress)
		if len(ids) != 2 || !unsearched.IsZero() || units > 50 {
			t.Errorf("a rare status: %v for %v RU, unsearched before %v", ids, units, unsearched)
		}
		t.Logf("the 2 of a rare status: %.0f RU", units)

		w.Cosmos.SurchargeQueries(1)
		if ids, unsearched, units := w.recent("old", 5, claim.Statuses()...); len(ids) != 2 || !unsearched.IsZero() || units > 60 {
			t.Errorf("a rare type: %v for %v RU, unsearched before %v", ids, units, unsearched)
		}
		w.indexOnly("claims", "/status/?", "/notBefore/?")
		if ids, unsearched, units := w.recent("old", 5, claim.Statuses()...); len(ids) != 0 || unsearched.IsZero() || units > 1125 {
			t.Errorf("behind claims that do not match: %v for %v RU, unsearched before %v", ids, units, unsearched)
		}
		if ids, unsearched, _ := w.recent("old", 200, claim.Statuses()...); len(ids) != 2 || !unsearched.IsZero() {
			t.Errorf("with a higher limit: %v, unsearched before %v", ids, unsearched)
		}
		w.indexOnly("claims")
		if ids, unsearched, _ := w.recent("done", 51, claim.StatusCancelled); len(ids) != 51 || !strings.HasPrefix(ids[9], last) || !unsearched.IsZero() {
			t.Errorf("without the index: %v, unsearched before %v", ids, unsearched)
		}
	})
}

func TestSearches_LoadOnlyTheClaimsThatTheyReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, consumer := range []string{"orders", "other"} {
			c := sample(consumer)
			c.Released, c.NotBefore, c.Origin = true, time.Now().Add(time.Hour), &claim.Origin{Consumer: consumer, Key: "7"}
			c.TaskType, c.Status, c.Waiting = "approve", claim.StatusInProgress, &claim.Waiting{Reason: claim.WaitSignal, Fence: c.Fence}
			_, err := w.db.Claims().Record(c.ID).Create(w.Context(), c)
			w.Must(err)
		}
		w.addClaims("asleep", 100, claim.StatusInProgress, time.Hour)
		f, ctx := w.db.Finder(), w.Context()
		searches := map[string]func() (claim.Candidates, error){
			"waiting": func() (claim.Candidates, error) {
				return f.Part(ctx, claim.PartFilter{Part: claim.PartAwaiting, Consumer: "orders"}, 50)
			},
			"key": func() (claim.Candidates, error) { return f.Unfinished(ctx, "orders", "7") },
			"type": func() (claim.Candidates, error) {
				return f.Recent(ctx, claim.Filter{Consumer: "orders", Statuses: claim.Statuses(), Types: []string{"approve", "ship"}}, 50)
			},
		}
		for _, want := range []int{1, 102} { // then with the policy of release 0.5.0
			for name, search := range searches {
				from, loaded := w.Hub.Last(), 0
				found, err := search()
				for _, e := range w.Hub.Events(from) {
					loaded += e.Examined
				}
				if len(found.Claims) != 1 || err != nil || loaded < want || loaded > 2*want { // two periods share their boundary
					t.Errorf("%s: found %d claims, and loaded %d instead of %d: %v", name, len(found.Claims), loaded, want, err)
				}
			}
			w.indexOnly("claims", "/status/?", "/notBefore/?")
		}
	})
}
