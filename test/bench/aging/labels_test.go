package aging

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/measure"
	"oneeffect/test/fixture"
)

const labelledTasks = 20

func TestLabels(t *testing.T) {
	run(t, "labels.json", measureLabelSearch, measureListMemory, measureEraseAll)
}

// labelledQueue has the claims of an existing queue, and a worker that does not run.
type labelledQueue struct {
	*agedQueue
	db *cosmos.Database
}

func withLabelledQueue(t *testing.T, work func(labelledQueue)) {
	fixture.Run(t, fixture.Options{}, func(t *testing.T, f *fixture.Fixture) {
		work(labelledQueue{&agedQueue{Fixture: f, t: t, worker: newAgedWorker(f)}, f.OpenCosmos("support")})
	})
}

// store writes the claim of an account's task, and takes 10 ms.
func (q labelledQueue) store(key, account string) {
	c := claim.Claim{
		ID: key, TaskType: "order", Status: claim.StatusCancelled, Run: 1, Fence: 1, TTL: 86400, Version: 1,
		Origin: &claim.Origin{Consumer: "orders", Key: key}, Labels: map[string]string{"account": account},
	}
	_, err := q.db.Claims().Record(c.ID).Create(q.Context(), c)
	q.Must(err)
	time.Sleep(10 * time.Millisecond)
}

// list lists the tasks of the account 42, and calls visit with the number that it has got so far.
func (q labelledQueue) list(want int, visit func(n int)) {
	n := 0
	for _, err := range q.worker.List(q.Context(), oneeffect.TaskFilter{Labels: map[string]string{"account": "42"}}) {
		q.Must(err)
		n++
		visit(n)
	}
	if n != want {
		q.t.Errorf("listed %d tasks, want %d", n, want)
	}
}

// measureLabelSearch finds an account's tasks, which are spread among those of 2,000 other accounts, times scale.
func measureLabelSearch(t *testing.T, table *measure.Table, scale int) {
	withLabelledQueue(t, func(q labelledQueue) {
		others := 2000 * scale
		for i := range others {
			if q.store(fmt.Sprint("other", i), fmt.Sprint("a", i)); i%(others/labelledTasks) == 0 {
				q.store(fmt.Sprint("own", i), "42")
			}
		}
		add := func(work string, c searchCost) {
			row := fmt.Sprintf("%s by label, %d others: ", work, others)
			table.Row(row+"request units", "request units", measure.Goal{}, "").Add(c.units)
			table.Row(row+"claims loaded", "claims loaded", measure.Goal{}, "").Add(float64(c.loaded))
		}
		add("Worker.List", q.meter(func() { q.list(labelledTasks, func(int) {}) }))
		add("the newest", q.meter(func() {
			list, err := queues.Recent(q.Context(), q.db.Finder(), "orders", tasks.Filter{Labels: map[string]string{"account": "42"}, Limit: 50})
			if len(list.Tasks) != labelledTasks || list.More || err != nil {
				t.Errorf("%d tasks, more=%t: %v", len(list.Tasks), list.More, err)
			}
		}))
	})
}

// measureListMemory lists 10,000 matches, times scale. The emulator shares the heap and logs each request, so the
// measure is how far the live heap during the list exceeds that after it.
func measureListMemory(t *testing.T, table *measure.Table, scale int) {
	withLabelledQueue(t, func(q labelledQueue) {
		matches, most := 10_000*scale, 0.0
		for i := range matches {
			q.store(fmt.Sprint("own", i), "42")
		}
		q.list(matches, func(n int) {
			if n%(matches/4) == matches/4-50 { // in the middle of a page
				most = max(most, liveKilobytes())
			}
		})
		table.Row(fmt.Sprintf("Worker.List, %d matches: KB", matches), "KB", measure.Goal{}, "").Add(most - liveKilobytes())
	})
}

// measureEraseAll erases an account's 100 cancelled workflows, whose timers are behind those of 2,000 sleepers, times
// scale. With one search of the queue, that costs about as many credits as the erase of a single task.
func measureEraseAll(t *testing.T, table *measure.Table, scale int) {
	withAgedQueue(t, table, 2000*scale, 0, func(q *agedQueue) {
		const tasks = 100
		q.send("subscribe", tasks)
		time.Sleep(time.Minute)
		for i := range tasks {
			q.Must(q.worker.Cancel(q.Context(), oneeffect.Ref{Key: fmt.Sprint("subscribe", i), MessageType: "subscribe"}))
		}
		q.Must(q.worker.Cancel(q.Context(), q.sleeper(0)))
		one := q.meter(func() { q.Must(q.worker.Erase(q.Context(), q.sleeper(0))) })
		all := q.meter(func() {
			if erased, left, err := q.worker.EraseAll(q.Context(), map[string]string{"account": "42"}); erased != tasks || len(left) > 0 || err != nil {
				t.Errorf("erased %d tasks and left %d: %v", erased, len(left), err)
			}
		})
		q.addTime("EraseAll of 100", all)
		q.add("EraseAll of 100", "times the credits of one erase", float64(all.credits)/float64(one.credits))
		q.add("EraseAll of 100", "request units", all.units)
	})
}

func liveKilobytes() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its items for one more collection
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc) / 1024
}
