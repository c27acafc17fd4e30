package aging

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/measure"
)

func TestSearches(t *testing.T) { run(t, "searches.json", measureSearches) }

// measureSearches measures an operator's work beside 2,000 sleeping workflows and 400 dead letters, times scale.
func measureSearches(t *testing.T, table *measure.Table, scale int) {
	withAgedQueue(t, table, 2000*scale, 400*scale, func(q *agedQueue) {
		q.measureLists()
		q.measureKeys()
		q.measureFirstPage()
		q.measureErases()
	})
}

func (q *agedQueue) measureLists() {
	source := q.source()
	q.addUnits("list the approvals", q.meter(func() {
		if waiting, err := source.Waiting(q.Context(), tasks.Filter{Limit: 50}); len(waiting.Tasks) != agedApprovals || waiting.More || err != nil {
			q.t.Errorf("%d approvals, more=%t: %v", len(waiting.Tasks), waiting.More, err)
		}
	}))
	q.addUnits("list one type", q.meter(func() {
		list, err := queues.Recent(q.Context(), q.console.Cosmos.Finder(), source.ConsumerName(), tasks.Filter{Types: []string{"approve"}, Limit: 50})
		if len(list.Tasks) != agedApprovals || list.More || err != nil {
			q.t.Errorf("%d tasks of the type, more=%t: %v", len(list.Tasks), list.More, err)
		}
	}))
}

func (q *agedQueue) measureKeys() {
	source := q.source()
	q.addUnits("early signal", q.meter(func() {
		_, err := source.Signal(q.Context(), tasks.Ref{Key: "soon", MessageType: "approve", Search: true}, tasks.SignalRequest{Name: "answer", Value: []byte("true"), Early: true})
		q.Must(err)
	}))
	q.addUnits("early cancel", q.meter(func() { q.Must(q.worker.Cancel(q.Context(), oneeffect.Ref{Key: "never", MessageType: "sleep"})) }))
	q.addTime("cancel a sleeper", q.meter(func() { q.Must(q.worker.Cancel(q.Context(), q.sleeper(0))) }))
}

// measureFirstPage has five viewers reload the page "Sources" every ten seconds, for a minute.
func (q *agedQueue) measureFirstPage() {
	server, err := q.console.Dashboard()
	q.Must(err)
	defer q.Go(server.Run)()
	var slowest time.Duration
	var page *httptest.ResponseRecorder
	cost := q.meter(func() {
		for range 30 {
			start := time.Now()
			page = httptest.NewRecorder()
			server.Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/sources", nil))
			slowest = max(slowest, time.Since(start))
			time.Sleep(2 * time.Second)
		}
	})
	if page.Code != http.StatusOK || strings.Contains(page.Body.String(), ">counting<") {
		q.t.Errorf("the last page is %d: %s", page.Code, page.Body)
	}
	q.add("the first page", "seconds", slowest.Seconds())
	q.add("the first page", "credits", float64(cost.credits)/30)
}

func (q *agedQueue) measureErases() {
	for i := range 12 {
		q.Must(q.worker.Cancel(q.Context(), q.sleeper(i)))
	}
	q.addTime("erase one task", q.meter(func() { q.Must(q.worker.Erase(q.Context(), q.sleeper(10))) }))
	q.addTime("erase in tries of 5 s", q.meter(func() {
		for range q.sleepers / 200 {
			ctx, cancel := context.WithTimeout(q.Context(), 5*time.Second)
			err := q.worker.Erase(ctx, q.sleeper(11))
			if cancel(); err == nil {
				return
			}
		}
		q.t.Error("no repeat finished the erase")
	}))
	q.addTime("erase ten at once", q.meter(func() {
		var all sync.WaitGroup
		for i := range 10 {
			all.Go(func() {
				if err := q.worker.Erase(q.Context(), q.sleeper(i)); err != nil {
					q.t.Error(err)
				}
			})
		}
		all.Wait()
	}))
}

// sleeper returns one of the newest sleeping workflows, whose timers a sweep reaches last.
func (q *agedQueue) sleeper(i int) oneeffect.Ref {
	return oneeffect.Ref{Key: fmt.Sprint("sleep", q.sleepers-1-i), MessageType: "sleep"}
}
