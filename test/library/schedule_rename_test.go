package library_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
	"oneeffect/test/support/prose"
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
	for name := range strings.FieldsSeq(v.names + " " + v.unscheduled) {
		var options []oneeffect.Option
		if name != v.unscheduled {
			options = append(options, oneeffect.WithSchedule(v.cron, v.zone, v.missed))
		}
		oneeffect.Handle(w, name, oneeffect.AtMostOnce(), func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (int, error) {
			o.record(fmt.Sprint(name, t.Payload.Due.Sub(scheduleEpoch).Minutes()))
			return 0, nil
		}, options...)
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

func keyAt(name string, minute time.Duration) string {
	return schedule.Key(name, scheduleEpoch.Add(minute*time.Minute))
}

func (o *office) scheduleOperator() *queues.Source {
	db := o.OpenCosmos("operator")
	fleet, err := db.Fleet(o.Context())
	o.Must(err)
	return &queues.Source{From: decoder.Source{Queue: "in"}, Claims: db.Claims(), Records: db.Finder(), Fleet: fleet, Timeout: time.Minute}
}

func (o *office) tryAccept(name, replaces string) error {
	_, err := o.scheduleOperator().AcceptSchedule(o.Context(), queues.AcceptScheduleRequest{Type: name, Replaces: replaces, Reason: "test"})
	return err
}

func (o *office) accept(name, replaces string) {
	o.t.Helper()
	o.Must(o.tryAccept(name, replaces))
}

func (o *office) wantNotAccepted(name, replaces, cause string) {
	o.t.Helper()
	if err := o.tryAccept(name, replaces); tasks.KindOf(err) == 0 || !prose.Names(err.Error(), cause) {
		o.t.Fatalf("accept %s for %s: got %v, want a rejection that names %q", name, replaces, err, cause)
	}
}

// storeItem stores a schedule of every minute as release 0.8.0 does. In fields, @2 stands for minute 2.
func (o *office) storeItem(name, fields string) {
	claims, err := o.CosmosSDK("test").NewContainer("oneeffect", "claims")
	o.Must(err)
	fields = regexp.MustCompile(`@(\d)(:\d\d)?`).ReplaceAllStringFunc(fields, func(at string) string { return `"2000-01-01T00:0` + (at[1:] + ":00")[:4] + `Z"` })
	item := fmt.Appendf(nil, `{"id":"~schedule:%s","consumer":"in","cron":"* * * * *","zone":"UTC","missed":"all","ttl":-1,%s}`, name, fields)
	_, err = claims.UpsertItem(o.Context(), azcosmos.NewPartitionKeyString("~schedule:"+name), item, nil)
	o.Must(err)
}

func ranThrough(minute int) string {
	return fmt.Sprintf(`"through":@%d,"last":{"due":@%[1]d,"namedAt":@%[1]d,"claim":"gone"}`, minute)
}

// Each time runs once: beside the old name, in the gap before the acceptance, and after each rollback (schedule/T7, schedule/T10).
func TestScheduleRename_RunsEachTimeOnce(t *testing.T) {
	inOffice(t, func(o *office) {
		stopA := o.deploy("0s", named("a"))
		stopB := o.deploy("1m30s", named("b"))
		o.until("2m20s")
		o.wantNotAccepted("b", "a", "live worker")
		stopA()
		o.until("6m40s")
		o.wantCalls("a1 a2")
		if n := o.Log.Count("WARN", "schedule cannot start its tasks yet", "taskctl accept --queue in", "--schedule b --replaces a"); n < 5 {
			t.Errorf("%d warnings, and the alert needs five:\n%s", n, o.Log)
		}
		o.accept("b", "a")
		o.until("7m50s")
		o.wantCalls("a1 a2 b3 b4 b5 b6 b7")

		stopA = o.deploy("7m55s", named("a"))
		o.until("8m20s")
		o.accept("b", "a") // a repeat
		stopB()
		o.until("9m20s")
		o.wantCalls("a1 a2 b3 b4 b5 b6 b7 b8")
		o.accept("a", "b")
		o.until("10m20s")
		stopA()
		o.deploy("10m30s", named("b"))
		o.accept("b", "a")
		o.until("11m50s")
		o.wantCalls("a1 a2 b3 b4 b5 b6 b7 b8 a9 a10 b11")
	})
}

// An attempt that is rolled back before its acceptance needs no command, and holds no later job (schedule/T7).
func TestScheduleRename_AbandonedAttemptChangesNothing(t *testing.T) {
	inOffice(t, func(o *office) {
		o.runs("0s", "1m10s", named("a"))
		o.runs("1m20s", "2m10s", named("b"))
		o.runs("2m20s", "2m50s", named("a"))
		o.runs("2m55s", "2m58s", named("a c"))
		o.runs("2m59s", "3m20s", named("c"))
		o.wantCalls("a1 a2 c3")
	})
}

// The new expression applies as in a change: the day has one run (schedule/T8, schedule/T10).
func TestScheduleRename_WithAnotherTimeGivesTheDayOneRun(t *testing.T) {
	inOffice(t, func(o *office) {
		o.runs("0s", "1m20s", version{names: "a", cron: "1 0 * * *", missed: oneeffect.MissedAll})
		b := version{names: "b", cron: "5 0 * * *", missed: oneeffect.MissedAll}
		stop := o.deploy("1m30s", b)
		o.accept("b", "a")
		o.until("6m")
		stop()
		o.runs("24h", "24h6m", b)
		o.wantCalls("a1 b1445")
	})
}

// The old schedule is stopped first, and still holds the new one. Either can then be accepted (schedule/T10).
func TestScheduleRename_InterruptedAcceptanceLosesNoTime(t *testing.T) {
	for final, other := range map[string]string{"a": "b", "b": "a"} {
		inOffice(t, func(o *office) {
			o.runs("0s", "1m20s", named("a"))
			stop := o.deploy("2m10s", named("b"))
			rule := o.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "replace", Key: "~schedule:b", Client: "operator"}, Do: "answer", Status: 403})
			if o.tryAccept("b", "a") == nil {
				t.Fatal("the acceptance has succeeded")
			}
			o.Disarm(rule)
			o.until("3m20s")
			stop()
			o.deploy("3m30s", named(final))
			o.until("4m20s")
			o.wantCalls("a1")
			o.accept(final, other)
			o.until("4m50s")
			o.wantCalls(fmt.Sprintf("a1 %s2 %[1]s3 %[1]s4", final))
		})
	}
}

// A time that the old schedule has named may have a message, so it keeps its key (schedule/T10).
func TestScheduleRename_FinishesAnInterruptedStartUnderTheOldName(t *testing.T) {
	inOffice(t, func(o *office) {
		o.until("1m10s")
		o.storeItem("a", `"through":@1,"last":{"due":@1,"namedAt":@1}`)
		o.deploy("1m20s", version{names: "b", cron: "* * * * *", missed: oneeffect.MissedAll, unscheduled: "a"})
		o.accept("b", "a")
		o.until("2m50s")
		o.wantCalls("a1 b2")
	})
}

// Only the name that has the job's last time can be replaced (schedule/T10).
func TestScheduleRename_RejectsAnOutdatedName(t *testing.T) {
	inOffice(t, func(o *office) {
		o.runs("0s", "1m10s", named("a"))
		o.runs("1m20s", "1m30s", named("b"))
		o.runs("1m40s", "1m50s", named("c"))
		o.wantNotAccepted("c", "b", `never been accepted & "a"`)
		o.accept("b", "a")
		o.runs("1m55s", "2m10s", named("b"))
		o.wantNotAccepted("c", "a", "--replaces b")
		o.wantNotAccepted("a", "c", "--replaces b")
		o.accept("c", "b")
		o.runs("2m20s", "3m10s", named("c"))
		o.wantNotAccepted("b", "a", "--replaces c")
		o.wantNotAccepted("a", "b", "--replaces c")
		o.accept("a", "c")
		o.runs("3m20s", "4m10s", named("a"))
		o.wantCalls("a1 b2 c3 a4")
	})
}

// A new job runs the times of its hold, and neither job is held when it has later missed a time (schedule/T7).
func TestScheduleHold_EndsForANewJob(t *testing.T) {
	inOffice(t, func(o *office) {
		o.runs("0s", "1m10s", named("a"))
		stop := o.deploy("1m20s", named("b"))
		o.until("2m10s")
		o.accept("b", "")
		o.until("3m10s")
		stop()
		o.runs("3m20s", "4m10s", named("a"))
		o.runs("4m20s", "4m30s", named("b"))
		o.wantCalls("a1 b2 b3 a2 a3 a4 b4")
	})
}

// A replaced name that returns as another job runs none of its successor's earlier times (schedule/T10).
func TestScheduleHold_ReusedNameStartsWithItsWorker(t *testing.T) {
	inOffice(t, func(o *office) {
		o.runs("0s", "1m10s", named("a"))
		o.runs("1m20s", "1m30s", named("b"))
		o.accept("b", "a")
		o.runs("1m40s", "2m10s", named("b"))
		o.deploy("2m30s", named("a"))
		o.until("3m10s")
		o.accept("a", "")
		o.until("3m50s")
		o.wantCalls("a1 b2 a3")
	})
}

// A schedule of the same worker, or of another consumer, holds none (schedule/T7).
func TestScheduleHold_NeedsALackedScheduleOfTheConsumer(t *testing.T) {
	inOffice(t, func(o *office) {
		elsewhere := named("c")
		elsewhere.queue = "retry"
		o.runs("0s", "10s", elsewhere)
		o.runs("15s", "20s", named("a"))
		o.runs("25s", "30s", named("a b"))
		o.runs("40s", "1m10s", named("b"))
		o.wantCalls("b1")
	})
}

// A removed schedule stops counting after 30 days, but only if other workers ran (schedule/T7).
func TestScheduleHold_LapsesWhileOthersRun(t *testing.T) {
	for _, c := range []struct {
		days      int
		othersRan bool
		want      int
	}{{28, true, 0}, {32, true, 1}, {32, false, 0}} {
		inOffice(t, func(o *office) {
			o.runs("0s", "10s", named("a"))
			for range 2 {
				if c.othersRan {
					_, stop := o.workAs(fmt.Sprint("other-", o.Hub.Last()), []string{"seats"})
					stop()
				}
				o.pass(time.Duration(c.days) * 12 * time.Hour)
			}
			o.deploy(fmt.Sprint(c.days*24, "h20s"), named("b"))
			o.pass(time.Minute)
			if o.startsSent() != c.want {
				t.Errorf("%+v: %d times have started:\n%s", c, o.startsSent(), o.Log)
			}
		})
	}
}

// Release 0.8.0 has run minute 4 as "b". Its items must not let "a" repeat that, nor hold "b" (schedule/T7).
func TestScheduleRename_BegunByTheLastReleaseRepeatsNoTime(t *testing.T) {
	for name, c := range map[string]struct {
		a, b   string
		notRun int
	}{
		"rename":            {ranThrough(1) + `,"since":@0`, `"since":@1:30`, 0},
		"rename with a gap": {ranThrough(1) + `,"since":@0`, `"since":@2:30`, 1},
		"abandoned attempt": {`"through":@1:30,"since":@1:30`, `"since":@0`, 0},
		"rollback":          {ranThrough(2) + `,"since":@1:30`, `"since":@0,"tookOver":{"a":@2:30}`, 0},
		"half a rollback": {
			`"through":@2,"last":{"due":@1,"namedAt":@1,"claim":"gone"},"since":@0,"skipped":1,"tookOver":{"b":@4:10},"renamed":[{"due":@2,"at":@4:10,"key":"b"}]`, `"since":@0`, 0,
		},
	} {
		t.Run(name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.until("4m20s")
				o.storeItem("a", c.a)
				o.storeItem("b", ranThrough(4)+","+c.b)
				o.runs("4m30s", "5m10s", named("a"))
				o.runs("5m20s", "5m30s", named("b"))
				o.wantCalls("b5")
				o.accept("a", "b")
				o.runs("5m40s", "6m10s", named("a"))
				o.wantCalls("b5 a6")
				if views, err := o.scheduleOperator().Schedules(o.Context()); err != nil || len(views[0].NotRun) != c.notRun {
					t.Errorf("got %+v, %v; want %d times that have not run", views, err, c.notRun)
				}
			})
		})
	}
}

// Two programs of release 0.8.0 upgrade with no command, although one has missed a time (schedule/T7).
func TestScheduleHold_SparesJobsThatRanSideBySide(t *testing.T) {
	inOffice(t, func(o *office) {
		o.until("3m10s")
		o.storeItem("a", ranThrough(2)+`,"since":@0`)
		o.storeItem("b", ranThrough(3)+`,"since":@1:30`)
		o.runs("3m20s", "3m30s", named("a"))
		o.wantCalls("a3")
	})
}

// A schedule that is on time makes no request for the other schedules (schedule/T7).
func TestScheduleHold_CostsAnUnchangedWorkerNothing(t *testing.T) {
	inOffice(t, func(o *office) {
		o.runs("0s", "1m10s", named("a"))
		o.Arm(control.Rule{Match: control.Match{Service: "cosmos", Operation: "query"}, Do: "answer", Status: 403})
		o.runs("1m20s", "3m10s", named("a"))
		o.wantCalls("a1 a2 a3")
	})
}
