package library_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
)

// storeLabelled stores a claim of the consumer "in", or of another if its key starts with "foreign".
func (r *renewals) storeLabelled(db *cosmos.Database, key, taskType string, status claim.Status, labels map[string]string) {
	c := claim.Claim{ID: "id-" + key, TaskType: taskType, Status: status, Run: 1, Fence: 1, TTL: 86400, Keep: 30 * 86400, Version: 1, Labels: labels, Origin: &claim.Origin{Consumer: "in", Key: key}}
	if strings.HasPrefix(key, "foreign") {
		c.Origin.Consumer = "other"
	}
	_, err := db.Claims().Record(c.ID).Create(r.Context(), c)
	r.Must(err)
}

// listed returns the sorted keys that List yields, and its error.
func (r *renewals) listed(w *oneeffect.Worker, f oneeffect.TaskFilter) (keys []string, last error) {
	for info, err := range w.List(r.Context(), f) {
		if last != nil {
			r.t.Errorf("List continued after %v", last)
		}
		if last = err; err == nil {
			keys = append(keys, info.Ref.Key)
		}
	}
	slices.Sort(keys)
	return keys, last
}

func (r *renewals) queriesSince(from uint64) int {
	return len(slices.DeleteFunc(r.Hub.Events(from), func(e control.Event) bool { return e.Operation != "query" }))
}

func TestList_AppliesEachFilterWhereverGetWorks(t *testing.T) {
	type labels = map[string]string
	const odd = `" OR 1=1 --\`
	withRenewals(t, func(r *renewals) {
		db, first := r.OpenCosmos("writer"), time.Now().Truncate(time.Second)
		r.storeLabelled(db, "a", "ship", claim.StatusCancelled, labels{"account": "42", "value": odd})
		r.storeLabelled(db, "foreign", "ship", claim.StatusCancelled, labels{"account": "42"})
		time.Sleep(time.Minute)
		r.storeLabelled(db, "b", "bill", claim.StatusInProgress, labels{"account": "42", "value": ""})
		r.storeLabelled(db, "c", "ship", claim.StatusCancelled, nil)
		second := first.Add(time.Minute)

		connected := r.newWorker("", "")
		disconnect, err := connected.Connect()
		r.Must(err)
		defer func() { r.Must(disconnect(r.Context())) }()
		for _, w := range []*oneeffect.Worker{r.newWorker("", ""), connected, r.deploy("t", "")} {
			for _, c := range []struct {
				filter oneeffect.TaskFilter
				want   string
			}{
				{oneeffect.TaskFilter{}, "a b c"},
				{oneeffect.TaskFilter{Labels: labels{"account": "42"}}, "a b"},
				{oneeffect.TaskFilter{Labels: labels{"account": "42", "value": odd}}, "a"},
				{oneeffect.TaskFilter{Labels: labels{"value": ""}}, "b"},
				{oneeffect.TaskFilter{Labels: labels{"account": "4"}}, ""},
				{oneeffect.TaskFilter{Types: []string{"ship", "none"}}, "a c"},
				{oneeffect.TaskFilter{Statuses: []oneeffect.Status{oneeffect.StatusRunning, oneeffect.StatusFailed}}, "b"},
				{oneeffect.TaskFilter{Since: second.Add(time.Millisecond)}, "b c"},
				{oneeffect.TaskFilter{Since: first, Until: second}, "a"},
			} {
				if keys, err := r.listed(w, c.filter); err != nil || strings.Join(keys, " ") != c.want {
					t.Errorf("%+v: got %v, %v; want %s", c.filter, keys, err, c.want)
				}
			}
		}
		for cause, f := range map[string]oneeffect.TaskFilter{
			"Account": {Labels: labels{"Account": "42"}}, "DONE": {Statuses: []oneeffect.Status{"DONE"}}, "until": {Since: second, Until: first},
		} {
			if keys, err := r.listed(connected, f); err == nil || !strings.Contains(err.Error(), cause) || keys != nil {
				t.Errorf("%+v: got %v, %v", f, keys, err)
			}
		}
	})
}

func TestList_YieldsEachMatchOnceDespiteWritesAndThrottling(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		r.Must(r.Cosmos.Split(cosmos.DefaultDatabase, "claims", 2))
		db, w, f := r.OpenCosmos("writer"), r.newWorker("", ""), oneeffect.TaskFilter{Labels: map[string]string{"account": "42"}}
		for i := range 250 {
			r.storeLabelled(db, fmt.Sprint(i), "t", claim.StatusInProgress, f.Labels)
		}
		from := r.Hub.Last()
		for _, err := range w.List(r.Context(), f) {
			r.Must(err)
			break
		}
		if n := r.queriesSince(from); n != 1 {
			t.Errorf("a loop that stops at the first task requested %d pages", n)
		}

		seen, start := map[string]int{}, time.Now()
		for info, err := range w.List(r.Context(), f) {
			r.Must(err)
			if seen[info.ID]++; len(seen) == 1 {
				r.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "query"}, Do: "answer", Status: 429, RetryAfter: control.Duration(time.Second), Times: 60})
			}
			record := db.Claims().Record(info.ID)
			stored, err := record.Read(r.Context())
			r.Must(err)
			stored.Claim.Status = claim.StatusCancelled
			_, err = record.Replace(r.Context(), stored.Claim, stored.ETag)
			if r.Must(err); seen[info.ID] > 1 {
				t.Fatalf("List yielded %s twice", info.ID)
			}
		}
		if len(seen) != 250 || time.Since(start) < 30*time.Second {
			t.Errorf("got %d tasks after %v of throttling", len(seen), time.Since(start))
		}
	})
}

func TestList_ByLabelRequiresTheIndex(t *testing.T) {
	withRenewals(t, func(r *renewals) {
		f := oneeffect.TaskFilter{Labels: map[string]string{"account": "42"}}
		r.storeLabelled(r.OpenCosmos("writer"), "a", "t", claim.StatusCancelled, f.Labels)
		claims, err := r.CosmosSDK("admin").NewContainer(cosmos.DefaultDatabase, "claims")
		r.Must(err)
		for _, c := range []struct {
			included, excluded string
			indexed            bool
		}{{"/status/?", "/*", false}, {"/*", "/labels/*", false}, {"/*", "/result/*", true}, {"/labels/*", "/*", true}} {
			read, err := claims.Read(r.Context(), nil)
			r.Must(err)
			policy := read.ContainerProperties.IndexingPolicy
			policy.IncludedPaths, policy.ExcludedPaths = []azcosmos.IncludedPath{{Path: c.included}}, []azcosmos.ExcludedPath{{Path: c.excluded}}
			_, err = claims.Replace(r.Context(), *read.ContainerProperties, nil)
			r.Must(err)

			from := r.Hub.Last()
			keys, err := r.listed(r.newWorker("", ""), f)
			if c.indexed && (err != nil || len(keys) != 1) || !c.indexed && (!errors.Is(err, claim.ErrLabelsNotIndexed) || r.queriesSince(from) > 0) {
				t.Errorf("%+v: got %v, %v", c, keys, err)
			}
			if keys, err := r.listed(r.newWorker("", ""), oneeffect.TaskFilter{}); err != nil || len(keys) != 1 {
				t.Errorf("%+v, without a label: got %v, %v", c, keys, err)
			}
		}
	})
}
