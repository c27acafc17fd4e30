package library_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/message"
)

// Virtual time starts on Saturday 1 January 2000.
func TestSchedule_AStartingWorkerLogsTheNextTimes(t *testing.T) {
	inOffice(t, func(o *office) {
		o.schedule("a", tick{cron: "0 9 * * MON#1", missed: oneeffect.MissedAll}, func(c *oneeffect.Config) {
			c.Logger = o.Log.Logger(slog.LevelInfo)
			c.HandlersYAML = []byte(`- {type: report, request: {url: "http://h/x"}, idempotency: {honoured: true}, schedule: {cron: "0 7 L * *", missed: all}}`)
		})
		for _, fact := range []string{"Mon 2000-01-03 09:00 UTC, Mon 2000-02-07 09:00 UTC, Mon 2000-03-06 09:00 UTC", "Tue 2000-02-29 07:00 UTC"} {
			if n := o.Log.Count("INFO", fact); n != 1 {
				o.t.Errorf("%d lines name %s, want 1", n, fact)
			}
		}
	})
}

// The stored cron has neither # nor L, which release 0.8.0 does not parse (schedule/T5).
func TestSchedule_StoresAnExtendedExpressionInAnotherField(t *testing.T) {
	for _, expression := range []string{"1 0 * * SAT#1", "1 0 l-30 * *"} {
		inOffice(t, func(o *office) {
			o.schedule("a", tick{cron: expression, missed: oneeffect.MissedAll})
			o.until("1m5s")
			o.wantCalls("1m")
			if item := o.scheduleItem("tick"); strings.ContainsAny(item.Cron, "#Ll") || item.Expression() != expression {
				o.t.Errorf("got %+v", item)
			}
		})
	}
}

// The stored expression is ambiguous, and its rewrite still runs its missed times (schedule/T5).
func TestSchedule_RewriteWithTheSameTimesIsNoChange(t *testing.T) {
	inOffice(t, func(o *office) {
		item := schedule.Item{Owner: schedule.Owner{Consumer: "in", Schedule: message.NewSchedule("*/2 * ? * 6", "", message.MissedAll)}, Through: scheduleEpoch}
		_, err := o.OpenCosmos("earlier").Schedules().Write(o.Context(), "tick", schedule.Stored{Item: item})
		o.Must(err)
		o.until("5m")
		o.schedule("a", tick{cron: "0-58/2 * * * SAT", missed: oneeffect.MissedAll})
		o.pass(30 * time.Second)
		o.wantCalls("2m 4m")
		o.wantSkipped(0)
	})
}
