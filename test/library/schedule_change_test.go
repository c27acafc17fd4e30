package library_test

import (
	"testing"
	"time"

	"oneeffect"
	"oneeffect/internal/core/schedule"
)

func dailyAt(minute string) tick {
	return tick{cron: minute + " 0 * * *", missed: oneeffect.MissedAll}
}

func tickAt(minute time.Duration, key string) oneeffect.Start {
	due := scheduleEpoch.Add(minute * time.Minute)
	if key == "" {
		key = schedule.Key("tick", due)
	}
	return oneeffect.Start{Type: "tick", Key: key, Payload: oneeffect.Occurrence{Due: due}}
}

// The time is moved at 00:03 by a rolling deployment, and that day has one run (schedule/T8).
func TestSchedule_MovedTimeGivesTheDayOneRun(t *testing.T) {
	for name, c := range map[string]struct {
		old, next, want string
		byHand          bool // the old time, 00:04, is started early
		skipped         int
	}{
		"later":           {old: "2", next: "5", want: "2m 24h5m", skipped: 1},
		"earlier":         {old: "5", next: "2", want: "5m 24h2m"},
		"started by hand": {old: "4", next: "5", want: "4m 24h5m", byHand: true, skipped: 1},
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				w, stopOld := o.schedule("old", dailyAt(c.old))
				o.until("3m")
				if c.byHand {
					stopOld()
					o.until("4m10s")
					o.start(w, tickAt(4, ""))
				}
				_, stop := o.schedule("new", dailyAt(c.next))
				o.until("5m5s")
				o.wantSkipped(c.skipped)
				stopOld()
				stop()
				o.until("24h")
				o.schedule("next", dailyAt(c.next))
				o.until("24h6m")
				o.wantCalls(c.want)
				if skips := o.scheduleItem("tick").Skips; len(skips) != c.skipped || c.skipped > 0 && !skips[0].Due.Equal(scheduleEpoch.Add(5*time.Minute)) {
					o.t.Errorf("got the skipped times %+v", skips)
				}
			})
		})
	}
}

// Only a time whose task is certainly without effect starts under another key, unless the caller insists (schedule/T9).
func TestSchedule_TimeStartsUnderAnotherKeyOnlyAgain(t *testing.T) {
	inOffice(t, func(o *office) {
		job := tick{cron: "1-3 0 * * *", missed: oneeffect.MissedAll, fails: "2m", sleeps: map[string]time.Duration{"3m": time.Hour}}
		w, _ := o.schedule("a", job)
		o.Must(w.Cancel(o.Context(), oneeffect.Ref{Key: tickAt(-1, "").Key, MessageType: "tick"}))
		o.until("4m")
		quoted := oneeffect.Start{Type: "tick", Key: "other", Payload: `{"Due":"2000-01-01T01:01:00+01:00"}`}
		for _, caller := range []*oneeffect.Worker{w, o.bare("api")} {
			o.wantStartError(caller, tickAt(1, "other"), true, "tick@2000-01-01T00:01:00Z & COMPLETED & Start.Again")
			o.wantStartError(caller, tickAt(2, "other"), true, "tick@2000-01-01T00:02:00Z & FAILED & Start.Again")
			o.wantStartError(caller, tickAt(3, "other"), true, "tick@2000-01-01T00:03:00Z & Start.Again")
			o.wantStartError(caller, tickAt(1, "tick@2000-01-01T00:09:00Z"), true, "Start.Again")
			o.wantStartError(caller, quoted, true, "Start.Again")
		}
		again := tickAt(1, "other")
		again.Again = true
		for _, s := range []oneeffect.Start{tickAt(-1, "cancelled"), tickAt(-2, "never started"), again, tickAt(1, "other")} { // the last is a repeat
			o.start(w, s)
			o.pass(time.Second)
		}
		o.wantCalls("1m 2m 3m -1m -2m 1m")
	})
}
