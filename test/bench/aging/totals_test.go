package aging

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/overview"
	"oneeffect/internal/wiring/consolesvc"
	"oneeffect/internal/wiring/process"
	"oneeffect/measure"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

func TestTotals(t *testing.T) {
	run(t, "totals.json",
		func(t *testing.T, table *measure.Table, scale int) { measureTotals(t, table, 20_000*scale) },
		func(t *testing.T, table *measure.Table, scale int) { measureTotals(t, table, 500*scale) },
	)
}

// measureTotals measures the totals of a source whose tasks have completed evenly over the last day.
func measureTotals(t *testing.T, table *measure.Table, tasks int) {
	fixture.Run(t, fixture.Options{ServiceBus: fixture.Deployed(t)}, func(t *testing.T, f *fixture.Fixture) {
		q := &agedQueue{Fixture: f, t: t, console: &consolesvc.Queues{
			Connections: services.Open(f, "console"), Given: []consolesvc.Given{{Source: decoder.Source{Queue: "tasks"}}},
			StoreLimit: time.Minute, Log: services.Connect(f, new(process.Settings), "console").Log,
		}}
		add := func(name, unit string, goal measure.Goal, value float64) {
			table.Row(fmt.Sprintf("totals, %d tasks a day: %s", tasks, name), unit, goal, "").Add(value)
		}
		for i := range tasks {
			c := claim.Claim{
				ID: fmt.Sprint(i), TaskType: "order", Status: claim.StatusCompleted, Run: 1, Fence: 1, TTL: 7 * 86400, Version: 1,
				Origin: &claim.Origin{Consumer: "tasks", Key: fmt.Sprint(i)},
			}
			_, err := q.console.Cosmos.Claims().Record(c.ID).Create(q.Context(), c)
			q.Must(err)
			time.Sleep(overview.LongestPeriod / time.Duration(tasks))
		}
		time.Sleep(time.Second)
		add("request units", "request units", measure.AtMost(500), q.meter(func() {
			endings, err := q.console.Cosmos.Finder().Endings(q.Context(), "tasks", overview.LongestPeriod)
			q.Must(err)
			covered := endings.To.Sub(endings.From)
			if want := float64(tasks) * covered.Hours() / 24; float64(len(endings.Tasks)) < want-5 || float64(len(endings.Tasks)) > want+5 {
				t.Errorf("%d tasks in %v, want %.0f", len(endings.Tasks), covered, want)
			}
			add("hours covered", "hours", measure.Goal{}, covered.Hours())
		}).units)

		server, err := q.console.Dashboard()
		q.Must(err)
		defer q.Go(server.Run)()
		counts := map[time.Time]bool{}
		for i := range 180 { // ten viewers, half of each period, reload every ten seconds
			response := httptest.NewRecorder()
			server.Handler().ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/v1/tasks/overview?source=tasks&period="+[]string{"1h", "24h"}[i%2], nil))
			var shown overview.Overview
			if err := json.Unmarshal(response.Body.Bytes(), &shown); err != nil || shown.Totals == nil {
				t.Fatalf("%v: %s", err, response.Body)
			}
			totals := shown.Totals
			if whole := []time.Duration{time.Hour, overview.LongestPeriod}[i%2]; totals.Truncated != (totals.To.Sub(totals.From) < whole) {
				t.Errorf("from %v to %v: truncated is %t", totals.From, totals.To, totals.Truncated)
			}
			counts[totals.To] = true
			time.Sleep(time.Second)
		}
		add("counts for ten viewers in three minutes", "counts", measure.AtMost(3), float64(len(counts)))
		idle := q.meter(func() { time.Sleep(time.Hour) }).units
		add("request units in an hour without viewers", "request units", measure.AtMost(0), idle)
		if idle != 0 {
			t.Errorf("an hour without viewers cost %v request units", idle)
		}
	})
}
