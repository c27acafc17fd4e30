package aging

import (
	"context"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/decode/decoder"
	"oneeffect/measure"
)

func TestProgress(t *testing.T) { run(t, "progress.json", fixedPart("writes", measureProgress)) }

// measureProgress counts the writes of a claim whose call reports ten times a second, or not at all.
func measureProgress(t *testing.T, table *measure.Table) {
	const long, short = 10 * time.Minute, 10 * time.Second
	writes := func(name string, length time.Duration, report func(task oneeffect.Task[int], row int)) (n float64) {
		withStartSite(t, func(s *startSite) {
			w := s.newWorker("worker")
			oneeffect.Handle(w, "job", oneeffect.Idempotent(24*time.Hour), func(_ context.Context, task oneeffect.Task[int]) (struct{}, error) {
				for row := range int(length / (100 * time.Millisecond)) {
					report(task, row)
					time.Sleep(100 * time.Millisecond)
				}
				s.effects.Add(1)
				return struct{}{}, nil
			}, oneeffect.WithTimeout(2*long))
			s.Go(w.Run)
			s.pass(5 * time.Second)
			server, id := s.connect("server"), decoder.ClaimID(backlogQueue, "", "1")
			cost := s.meter(func(e control.Event) bool { return e.Client == "worker" && e.Key == id }, func() {
				_, err := server.Start(s.Context(), oneeffect.Start{Type: "job", Key: "1", Payload: 0})
				s.Must(err)
				s.pass(length + time.Minute)
			})
			if n = cost.writes; s.effects.Load() != 1 || n == 0 {
				t.Fatalf("%s: %d effects and %v writes", name, s.effects.Load(), n)
			}
			table.Row(name+": reads", "per task", measure.Goal{}, "").Add(cost.reads)
			table.Row(name+": writes", "per task", measure.Goal{}, "").Add(n)
			table.Row(name+": request units", "per task", measure.Goal{}, "").Add(cost.units)
		})
		return n
	}
	never := func(oneeffect.Task[int], int) {}
	changing := func(task oneeffect.Task[int], row int) { task.SetProgress(row) }

	added := writes("10 s, changing progress", short, changing) - writes("10 s, no progress", short, never)
	table.Row("10 s, changing progress: added writes", "per task", measure.AtMost(0), "").Add(added)
	without := writes("10 min, no progress", long, never)
	added = writes("10 min, constant progress", long, func(task oneeffect.Task[int], _ int) { task.SetProgress("running") }) - without
	table.Row("10 min, constant progress: added writes", "per task", measure.AtMost(1), "").Add(added)
	added = writes("10 min, changing progress", long, changing) - without
	table.Row("10 min, changing progress: added writes", "per 15 s", measure.AtMost(1), "").Add(added / float64(long/(15*time.Second)))
}
