package library_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/core/typestate"
)

// version is a program that schedules some handlers, whose names it separates by spaces. Each call records the name and
// the minute that is due, such as "a2".
type version struct {
	names, cron, zone string
	missed            oneeffect.Missed
	queue             string // empty for the usual one
	unscheduled       string // another handler, or empty
}

func named(names string) version {
	return version{names: names, cron: "* * * * *", missed: oneeffect.MissedAll}
}

// deploy starts a worker at the given time.
func (o *office) deploy(at string, v version) (stop func()) {
	o.until(at)
	w := o.bare(fmt.Sprint("worker-", o.Hub.Last()), func(c *oneeffect.Config) {
		if v.queue != "" {
			c.Queue, c.Consumer = v.queue, v.queue
		}
	})
	for name := range strings.FieldsSeq(v.names) {
		oneeffect.Handle(w, name, oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (int, error) {
			o.record(fmt.Sprint(name, t.Payload.Due.Sub(scheduleEpoch).Minutes()))
			return 0, nil
		}, oneeffect.WithSchedule(v.cron, v.zone, v.missed))
	}
	if v.unscheduled != "" {
		oneeffect.Handle(w, v.unscheduled, oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[oneeffect.Occurrence]) (int, error) { return 0, nil })
	}
	stop = o.Go(w.Run)
	o.pass(300 * time.Millisecond)
	return stop
}

// runs runs one worker between two times.
func (o *office) runs(from, to string, v version) {
	stop := o.deploy(from, v)
	o.until(to)
	stop()
}

func (o *office) scheduleItem(name string) schedule.Item {
	stored, err := o.OpenCosmos("reader").Schedules().Read(o.Context(), name)
	o.Must(err)
	return stored.Item
}

// wantRenamed checks the keys that an item lists as started under another name, and the number of its other skipped times.
// Only the latter may have caused a warning.
func (o *office) wantRenamed(name string, notRun int, keys ...string) {
	o.t.Helper()
	item := o.scheduleItem(name)
	var got []string
	for _, s := range item.Renamed {
		got = append(got, s.Key)
	}
	if !slices.Equal(got, keys) || len(item.Skips) != notRun || item.Skipped != notRun+len(keys) {
		o.t.Errorf("got %+v, want the keys %q and %d other skipped times", item, keys, notRun)
	}
	if warnings := o.Log.Count("WARN", "scheduled times skipped"); (warnings > 0) != (notRun > 0) {
		o.t.Errorf("%d warnings for %d times that have not run:\n%s", warnings, notRun, o.Log)
	}
}

func keyAt(name string, minute time.Duration) string {
	return schedule.Key(name, scheduleEpoch.Add(minute*time.Minute))
}

func (o *office) pauseType(name string, paused bool) {
	o.Must(o.OpenCosmos("operator").Types().SetPause(o.Context(), typestate.Pause{Type: name, Paused: paused}))
}

// eraseField removes a field from an item of the claims container.
func (o *office) eraseField(id, path string) {
	claims, err := o.CosmosSDK("test").NewContainer("oneeffect", "claims")
	o.Must(err)
	var patch azcosmos.PatchOperations
	patch.AppendRemove(path)
	_, err = claims.PatchItem(o.Context(), azcosmos.NewPartitionKeyString(id), id, patch, nil)
	o.Must(err)
}

// The times that ran under the other name are skipped, in either direction and any number of times (schedule/T7).
func TestScheduleRename_RollbackRepeatsNoTime(t *testing.T) {
	for _, missed := range []oneeffect.Missed{oneeffect.MissedAll, oneeffect.MissedLatest} {
		t.Run(string(missed), func(t *testing.T) {
			inOffice(t, func(o *office) {
				a, b := named("a"), named("b")
				a.missed, b.missed = missed, missed
				o.runs("0s", "1m20s", a)
				stop := o.deploy("1m30s", b)
				o.runs("3m5s", "3m20s", a) // beside the renamed worker
				stop()
				o.runs("3m30s", "4m20s", a)
				o.runs("4m30s", "5m20s", b)
				o.runs("5m30s", "6m20s", a)
				o.wantCalls("a1 b2 b3 a4 b5 a6")
				o.wantRenamed("a", 0, keyAt("b", 2), keyAt("b", 3), keyAt("b", 5))
				o.wantRenamed("b", 0, keyAt("a", 4))
			})
		})
	}
}

// The new name has never run a time, but has an item from its first deployment (schedule/T7).
func TestScheduleRename_SecondAttemptRepeatsNoTime(t *testing.T) {
	inOffice(t, func(o *office) {
		o.runs("0s", "1m10s", named("a"))
		o.runs("1m20s", "1m30s", named("b"))
		o.runs("1m40s", "3m20s", named("a"))
		o.runs("3m30s", "4m20s", named("b"))
		o.wantCalls("a1 a2 a3 b4")
	})
}

// The first attempt fails while the old worker keeps running, as in a rolling deployment (schedule/T7).
func TestScheduleRename_AbandonedAttemptRepeatsNoTime(t *testing.T) {
	inOffice(t, func(o *office) {
		b := named("b")
		b.unscheduled = "a"
		stop := o.deploy("0s", named("a"))
		o.runs("1m20s", "1m30s", b)
		o.until("3m20s")
		stop()
		o.runs("3m30s", "4m20s", b)
		o.wantCalls("a1 a2 a3 b4")
		o.wantRenamed("b", 0, keyAt("a", 2), keyAt("a", 3))
	})
}

// Minutes 2, 4 and 6 run under the new name. Minutes 3 and 5 pass without a worker, and MissedLatest skips them there.
func TestScheduleRename_OtherTimesStayMissed(t *testing.T) {
	for _, c := range []struct {
		missed   oneeffect.Missed
		rollback string
		want     string
		skipped  int
	}{
		{oneeffect.MissedAll, "6m30s", "a1 b2 b4 b6 a3 a5 a7", 0},
		{oneeffect.MissedLatest, "6m30s", "a1 b2 b4 b6 a7", 2},
		{oneeffect.MissedLatest, "7m10s", "a1 b2 b4 b6 a7", 2},
	} {
		inOffice(t, func(o *office) {
			a, b := named("a"), named("b")
			a.missed, b.missed = c.missed, oneeffect.MissedLatest
			o.runs("0s", "1m20s", a)
			o.runs("1m30s", "2m20s", b)
			o.runs("4m10s", "4m20s", b)
			o.runs("6m10s", "6m20s", b)
			o.runs(c.rollback, "7m30s", a)
			o.wantCalls(c.want)
			item := o.scheduleItem("a")
			if len(item.Renamed) != 3 || len(item.Skips) != c.skipped || o.Log.Count("WARN", "scheduled times skipped", "type=a") != min(c.skipped, 1) {
				t.Errorf("%+v: got %+v and the log\n%s", c, item, o.Log)
			}
		})
	}
}

// Each condition keeps the missed time of an unrelated schedule (schedule/T7).
func TestScheduleRename_IsNotInferredForAnotherJob(t *testing.T) {
	changed := func(change func(*version)) version {
		b := named("b")
		change(&b)
		return b
	}
	for name, c := range map[string]struct{ other, back version }{
		"expression":        {changed(func(v *version) { v.cron = "*/2 * * * *" }), named("a")},
		"zone":              {changed(func(v *version) { v.zone = "Europe/Berlin" }), named("a")},
		"consumer":          {changed(func(v *version) { v.queue = "retry" }), named("a")},
		"worker has both":   {named("b"), named("a b")},
		"deployed together": {named("a b"), named("a")},
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.runs("0s", "1m20s", named("a"))
				o.pauseType("a", true)
				o.runs("1m30s", "2m20s", c.other)
				o.pauseType("a", false)
				o.runs("2m30s", "2m40s", c.back)
				o.wantCalls("a1 b2 a2")
			})
		})
	}
}

// Either the other schedule's item or its registration shows that it is the older one (schedule/T7).
func TestScheduleRename_IsNotInferredForAnOlderSchedule(t *testing.T) {
	for _, lost := range []string{"field", "registration"} {
		t.Run(lost, func(t *testing.T) {
			inOffice(t, func(o *office) {
				stop := o.deploy("0s", named("b"))
				o.runs("20s", "30s", named("a"))
				if lost == "registration" {
					stop()
					o.deleteClaim("~workers")
					stop = o.deploy("40s", named("b"))
				}
				o.until("2m20s")
				stop()
				if lost == "field" {
					o.eraseField("~schedule:b", "/since")
				}
				o.runs("2m30s", "2m50s", named("a"))
				o.wantCalls("b1 b2 a1 a2")
			})
		})
	}
}

// The items are as a 0.7.0 worker writes them (schedule/T7).
func TestScheduleRename_IsInferredFromRegistrationsAlone(t *testing.T) {
	inOffice(t, func(o *office) {
		o.runs("0s", "1m20s", named("a"))
		o.runs("1m30s", "2m20s", named("b"))
		o.eraseField("~schedule:a", "/since")
		o.eraseField("~schedule:b", "/since")
		o.runs("2m30s", "3m20s", named("a"))
		o.wantCalls("a1 b2 a3")
	})
}

// A new job of other workers starts the time first. That time is not missed, so both run it (schedule/T7).
func TestScheduleRename_PunctualTimeAlwaysRuns(t *testing.T) {
	inOffice(t, func(o *office) {
		o.deploy("0s", named("a"))
		o.deploy("1m30s", named("b"))
		o.until("1m59s")
		o.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "read", Key: "~schedule:a"}, Do: "delay", Delay: control.Duration(2 * time.Second), Times: 1})
		o.until("2m50s")
		o.wantCalls("a1 b2 a2")
	})
}

// The old workers keep running, with their type paused (schedule/T7).
func TestScheduleRename_CoversTimesMissedInAPause(t *testing.T) {
	inOffice(t, func(o *office) {
		o.deploy("0s", named("a"))
		o.until("1m20s")
		o.pauseType("a", true)
		o.runs("1m30s", "4m20s", named("b"))
		o.pauseType("a", false)
		o.until("5m20s")
		o.wantCalls("a1 b2 b3 b4 a5")
	})
}

// The worker that comes back has another expression, which skips the missed times of the stored one (schedule/T5, schedule/T7).
func TestScheduleRename_ChangedExpressionListsNoStartedTimeAsNotRun(t *testing.T) {
	inOffice(t, func(o *office) {
		o.runs("0s", "1m20s", named("a"))
		o.runs("1m30s", "2m20s", named("b"))
		o.runs("2m30s", "2m40s", version{names: "a", cron: "@hourly", missed: oneeffect.MissedAll})
		o.wantRenamed("a", 0, keyAt("b", 2))
	})
}
