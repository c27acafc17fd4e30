package bill

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"flag"
	"fmt"
	"log/slog"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/sweeper"
	"oneeffect/measure"
)

var overdueClaims = flag.Int("overdue", 2000, "number of claims that one worker replaces with markers")

// watchedStore calls afterPage whenever a sweep has handled a page of claims.
type watchedStore struct {
	sweeper.Store
	afterPage func([]claim.Stored)
}

func (w watchedStore) EachForUpkeep(ctx context.Context, search claim.Search, consumer string, forget time.Duration, visit func([]claim.Stored) error) error {
	return w.Store.EachForUpkeep(ctx, search, consumer, forget, func(page []claim.Stored) error {
		defer w.afterPage(page)
		return visit(page)
	})
}

// measureMarkers copies the only task's claim as one that is overdue, and has one sweeper replace the copies. It returns
// the request units for each. The site's own worker has just swept, and leaves them alone.
func (s site) measureMarkers(table *measure.Table, name string) float64 {
	container, text := s.completedItem("claims")
	table.Row("a task, "+name+": byte-days in claims", "per task", measure.Goal{}, "").Add(float64(len(text)) * claim.DefaultKeep.Hours() / 24)
	var task struct {
		ID string `json:"id"`
	}
	s.Must(json.Unmarshal(text, &task))
	_, err := container.DeleteItem(s.Context(), azcosmos.NewPartitionKeyString(task.ID), task.ID, nil)
	s.Must(err)
	for i := range *overdueClaims {
		id := fmt.Sprintf("%s%012d", task.ID[:24], i)
		_, err := container.CreateItem(s.Context(), azcosmos.NewPartitionKeyString(id), bytes.ReplaceAll(text, []byte(task.ID), []byte(id)), nil)
		s.Must(err)
	}
	s.Hub.Jump(claim.DefaultKeep + time.Hour)

	var units float64
	var seen, largest int
	var finished time.Time
	db, last, start := s.OpenCosmos("sweeper"), s.Hub.Last(), time.Now()
	sweeps := &sweeper.Sweeper{Claims: db.Claims(), Timeout: time.Minute, Log: slog.New(slog.DiscardHandler), Store: watchedStore{db.Finder(), func(page []claim.Stored) {
		for _, e := range s.Hub.Events(last) {
			if last = e.Seq; e.Client == "sweeper" {
				units += e.Charge
			}
		}
		seen, largest, finished = seen+len(page), max(largest, len(page)), time.Now()
	}}}
	stop := s.Go(func(ctx context.Context) error { sweeps.Run(ctx); return nil })
	time.Sleep(15 * time.Minute)
	stop()
	if id, err := sweeper.Overdue(s.Context(), db.Finder(), ""); id != "" || err != nil || seen != *overdueClaims {
		s.t.Fatalf("the sweep has read %d claims, and left %q: %v", seen, id, err)
	}
	_, text = s.completedItem("claims")
	table.Row("a task, "+name+": bytes of its marker", "per task", measure.AtMost(800), "").Add(float64(len(text)))
	table.Row("a sweep: request units", "per claim", measure.AtMost(15), "").Add(units / float64(seen))
	table.Row("a sweep: claims in memory", "claims", measure.Goal{}, "").Add(float64(largest))
	table.Row(fmt.Sprintf("a sweep of %d claims: time", seen), "virtual s", measure.Goal{}, "").Add(finished.Sub(start).Seconds())
	return units / float64(seen)
}
