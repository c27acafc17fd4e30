package cosmos_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
)

// addClaims stores n released claims for the consumer "orders". Their tasks are due after d, and have the prefix,
// without its digits, as their type.
func (w *world) addClaims(prefix string, n int, status claim.Status, d time.Duration) {
	for i := range n {
		c := sample(fmt.Sprint(prefix, i))
		c.Status, c.Released, c.NotBefore, c.Origin = status, true, time.Now().Add(d), &claim.Origin{Consumer: "orders", Key: c.ID}
		c.TaskType = strings.TrimRight(prefix, "0123456789")
		_, err := w.db.Claims().Record(c.ID).Create(w.Context(), c)
		w.Must(err)
	}
}

func (w *world) late(consumer string) (found claim.Candidates, units float64) {
	from := w.Hub.Last()
	found, err := w.db.Finder().Late(w.Context(), consumer, claim.StatusInProgress)
	w.Must(err)
	for _, e := range w.Hub.Events(from) {
		units += e.Charge
	}
	return found, units
}

// indexOnly makes a container index only the given paths, to imitate the index policy of an earlier release.
func (w *world) indexOnly(container string, paths ...string) {
	read, err := w.sdk(container).Read(w.Context(), nil)
	w.Must(err)
	p := *read.ContainerProperties
	p.IndexingPolicy.IncludedPaths = nil
	for _, path := range paths {
		p.IndexingPolicy.IncludedPaths = append(p.IndexingPolicy.IncludedPaths, azcosmos.IncludedPath{Path: path})
	}
	_, err = w.sdk(container).Replace(w.Context(), p, nil)
	w.Must(err)
}

func TestLate_CostAndLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.addClaims("old", 1, claim.StatusInProgress, time.Minute)
		time.Sleep(5 * time.Hour)
		w.addClaims("done", 550, claim.StatusCancelled, 0)
		w.addClaims("asleep", 550, claim.StatusInProgress, 2*time.Hour)
		time.Sleep(time.Hour)
		w.addClaims("new", 1, claim.StatusInProgress, time.Minute)
		time.Sleep(20 * time.Minute)

		found, units := w.late("orders")
		if len(found.Claims) != 2 || found.Claims[0].Age != 20*time.Minute || !found.Unsearched.IsZero() || units > 20 {
			t.Errorf("with the index: %d claims for %v RU, unsearched before %v", len(found.Claims), units, found.Unsearched)
		}
		t.Logf("%.1f RU", units)
		if found, _ := w.late("other"); len(found.Claims) != 0 {
			t.Errorf("another consumer has %d claims", len(found.Claims))
		}
		w.Cosmos.SurchargeQueries(1)
		w.indexOnly("claims")
		found, _ = w.late("orders")
		if len(found.Claims) != 1 || found.Claims[0].Claim.ID != "new0" || time.Since(found.Unsearched) != 2*time.Hour {
			t.Errorf("without the index: %d claims, unsearched before %v", len(found.Claims), found.Unsearched)
		}
	})
}

func TestWaiting_CostAndLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		await := func(id string) {
			c := sample(id)
			c.Released, c.NotBefore, c.Origin = true, time.Now().Add(72*time.Hour), &claim.Origin{Consumer: "orders", Key: id}
			c.Status, c.Waiting = claim.StatusInProgress, &claim.Waiting{Reason: claim.WaitSignal, Fence: c.Fence}
			_, err := w.db.Claims().Record(id).Create(w.Context(), c)
			w.Must(err)
		}
		search := func(limit int) (found claim.Candidates, units float64) {
			from := w.Hub.Last()
			found, err := w.db.Finder().Part(w.Context(), claim.PartFilter{Part: claim.PartAwaiting, Consumer: "orders"}, limit)
			w.Must(err)
			for _, e := range w.Hub.Events(from) {
				units += e.Charge
			}
			return found, units
		}
		await("old")
		time.Sleep(5 * time.Hour)
		w.addClaims("done", 550, claim.StatusCancelled, 0)
		w.addClaims("due", 550, claim.StatusInProgress, time.Minute)
		time.Sleep(time.Hour)
		await("new")

		found, units := search(50)
		if t.Logf("%.1f RU", units); len(found.Claims) != 2 || !found.Unsearched.IsZero() || units > 25 {
			t.Errorf("with the index: %d claims for %v RU, unsearched before %v", len(found.Claims), units, found.Unsearched)
		}
		wantOnlyNew := func(when string, limit int) {
			if found, _ := search(limit); len(found.Claims) != 1 || found.Claims[0].Claim.ID != "new" || found.Unsearched.IsZero() {
				t.Errorf("%s: %d claims, unsearched before %v", when, len(found.Claims), found.Unsearched)
			}
		}
		wantOnlyNew("with a limit of 1", 1)
		w.Cosmos.SurchargeQueries(1)
		w.indexOnly("claims")
		wantOnlyNew("without the index", 50)
	})
}

func TestObserve_IndexPoliciesOfEarlierReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.indexOnly("claims")
		w.indexOnly("executions", "/kind/?", "/status/?", "/type/?", "/createdAt/?")
		o, err := w.db.Observe(t.Context())
		if err != nil || len(o.Differences) != 0 || len(o.Warnings) != 2 {
			t.Fatalf("got %+v, %v", o, err)
		}
		for i, want := range []string{"/labels/* /notBefore/? /origin/consumer/? /origin/key/? /parent/name/? /status/? /taskType/? /waiting/reason/?", "/executionId/?"} {
			if got := o.Warnings[i].Error(); !strings.Contains(got, want) || !strings.Contains(got, "az cosmosdb sql container update") {
				t.Errorf("got %q, want %q and the fix", got, want)
			}
		}
		if got := o.Warnings[0].Error(); !strings.Contains(got, "/*") || !strings.Contains(got, "overdue") {
			t.Errorf("got %q, want the excluded path and the search that needs the index", got)
		}
	})
}
