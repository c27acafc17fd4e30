package sweeper

import (
	"testing"
	"time"
)

// Tasks and a sweep share 400 RU a second. The sweep takes what the tasks leave, and gives it up when they need it (S2).
func TestPace_LeavesTheTasksTheirThroughput(t *testing.T) {
	const provisioned, perWrite, seconds = 400, 11, 600
	for taskUnits, want := range map[float64]struct{ least, most float64 }{0: {20, 37}, 200: {9, 19}, 400: {minRate, 1.1 * minRate}} {
		var throttles int64
		p := pace{throttles: func() int64 { return throttles }}
		start := time.Now()
		now, writes := start, 0
		for second := range seconds {
			units := taskUnits
			for ; now.Sub(start) < time.Duration(second+1)*time.Second; now = now.Add(p.reserve(now)) {
				if writes, units = writes+1, units+perWrite; units > provisioned {
					throttles++
				}
			}
		}
		if rate := float64(writes) / seconds; rate < want.least || rate > want.most {
			t.Errorf("beside %v RU of tasks, the sweep makes %.1f writes a second, want %v", taskUnits, rate, want)
		}
	}
}
