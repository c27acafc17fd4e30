package library_test

import (
	"log/slog"
	"testing"

	"oneeffect"
)

// Virtual time starts on Saturday 1 January 2000.
func TestSchedule_AStartingWorkerLogsTheNextTimesAndWarnsOnce(t *testing.T) {
	inOffice(t, func(o *office) {
		o.schedule("a", tick{cron: "0 9 1 * MON", missed: oneeffect.MissedAll}, func(c *oneeffect.Config) {
			c.Logger = o.Log.Logger(slog.LevelInfo)
			c.HandlersYAML = []byte(`- {type: report, request: {url: "http://h/x"}, idempotency: {honoured: true}, schedule: {cron: "0 7 ? * 2-6", missed: all}}`)
		})
		for level, facts := range map[string][]string{
			"WARN": {"time.Monday", "MON-FRI"},
			"INFO": {"Sat 2000-01-01 09:00 UTC, Mon 2000-01-03 09:00 UTC, Mon 2000-01-10 09:00 UTC", "Tue 2000-01-04 07:00 UTC"},
		} {
			for _, fact := range facts {
				if n := o.Log.Count(level, fact); n != 1 {
					o.t.Errorf("%d lines of level %s name %s, want 1", n, level, fact)
				}
			}
		}
	})
}
