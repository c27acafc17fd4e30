package cosmos_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/execution"
)

func TestDue_SameExecutionsWithAndWithoutTheIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const age, waiting = 15 * time.Minute, 20
		w := newWorld(t)
		store := w.db.Executions()
		idle := func(id string, d time.Duration) {
			w.Must(store.Extend(t.Context(), id, execution.Extension{IdleUntil: time.Now().Add(d)}, w.create(id)))
		}
		schedule := func(id string, d time.Duration) {
			e := execution.New(id, "t", []byte("{}"), "sha256:00", time.Now().UTC())
			w.Must(e.Delay(time.Now().Add(d)))
			_, err := store.Create(t.Context(), e)
			w.Must(err)
		}
		for i := range waiting {
			idle(fmt.Sprint("asleep", i), 61*time.Minute)
			schedule(fmt.Sprint("later", i), 46*time.Minute)
		}
		w.create("old")
		idle("woken", 59*time.Minute)
		schedule("started", 44*time.Minute+time.Millisecond)
		time.Sleep(44 * time.Minute)
		w.create("aged")
		time.Sleep(2 * time.Minute)
		w.create("young")
		time.Sleep(14 * time.Minute)

		due := func(by execution.DueBy, want ...string) (examined int) {
			from := w.Hub.Last()
			ids, _, err := store.Due(t.Context(), age, execution.NewlyDue{By: by, Within: 5 * time.Minute}, "")
			if slices.Sort(ids); err != nil || !slices.Equal(ids, want) {
				t.Errorf("due by %d: %v, %v, want %v", by, ids, err, want)
			}
			for _, e := range w.Hub.Events(from) {
				if e.Operation == "query" {
					examined += e.Examined
				}
			}
			return examined
		}
		for _, read := range []int{4, 4 + 2*waiting} {
			if examined := due(0, "aged", "old", "started", "woken"); examined != read {
				t.Errorf("%d items examined, want %d", examined, read)
			}
			due(execution.DueByAge, "aged")
			due(execution.DueByWait, "woken")
			due(execution.DueByRunAt, "started")
			w.indexOnly("executions", "/kind/?", "/status/?", "/type/?", "/createdAt/?")
		}
	})
}
