package library_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	"oneeffect/internal/core/schedule"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/decode/decoder"
	"oneeffect/test/support/prose"
)

// Virtual time begins at midnight on 1 January 2000.
var scheduleEpoch = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// tick is a scheduled job. Its call records the time since scheduleEpoch at which it was due, such as "2m".
type tick struct {
	cron   string
	missed oneeffect.Missed
	sleeps map[string]time.Duration // after its call, by that time
	fails  string
}

func (o *office) schedule(id string, job tick, changes ...func(*oneeffect.Config)) (_ *oneeffect.Worker, stop func()) {
	w := o.bare(id, changes...)
	oneeffect.HandleWorkflow(w, "tick", func(wf *oneeffect.Workflow[oneeffect.Occurrence]) (string, error) {
		due := strings.Replace(strings.TrimSuffix(wf.Payload.Due.Sub(scheduleEpoch).String(), "0s"), "h0m", "h", 1)
		_, err := oneeffect.RunStep(wf, "call", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[oneeffect.Occurrence]) (string, error) {
			if o.Hub.Now().Before(wf.Payload.Due) {
				o.t.Errorf("%s has started at %v", due, o.Hub.Now())
			}
			o.record(due)
			return due, nil
		})
		if d := job.sleeps[due]; d > 0 {
			wf.Sleep("nap", d)
		}
		if due == job.fails {
			err = errors.New("failed")
		}
		return due, err
	}, oneeffect.WithSchedule(job.cron, "", job.missed))
	stop = o.Go(w.Run)
	o.pass(300 * time.Millisecond)
	return w, stop
}

// until lets time pass up to the given offset from scheduleEpoch, by the emulators' clock.
func (o *office) until(offset string) {
	d, err := time.ParseDuration(offset)
	o.Must(err)
	o.pass(scheduleEpoch.Add(d).Sub(o.Hub.Now()))
}

func (o *office) wantSkipped(want int) {
	o.t.Helper()
	if item, err := o.OpenCosmos("reader").Schedules().Read(o.Context(), "tick"); item.Skipped != want || err != nil {
		o.t.Errorf("got %+v, %v; want %d skipped times", item, err, want)
	}
}

var everyMinute = tick{cron: "* * * * *", missed: oneeffect.MissedAll}

// One worker names each time, and a recorded time never starts again (schedule/T1).
func TestSchedule_StartsEachTimeOnceOnThreeWorkers(t *testing.T) {
	inOffice(t, func(o *office) {
		job := everyMinute
		job.fails = "2m"
		w, _ := o.schedule("a", job)
		o.pass(700 * time.Millisecond) // the workers then wake at the same instant
		o.schedule("b", job)
		o.pass(700 * time.Millisecond)
		o.schedule("c", job)
		o.until("3m2s")
		o.wantState(w, oneeffect.Ref{Key: "tick@2000-01-01T00:02:00Z", MessageType: "tick"}, "FAILED")
		o.deleteClaim(decoder.ClaimID("in", "tick", "tick@2000-01-01T00:03:00Z"))
		o.schedule("d", job)
		o.until("5m2s")
		if o.wantCalls("1m 2m 3m 4m 5m"); o.startsSent() != 5 {
			o.t.Errorf("%d messages, want 5", o.startsSent())
		}
	})
}

// The clock of Cosmos DB decides when a time is due (schedule/T2).
func TestSchedule_IgnoresTheWorkersClock(t *testing.T) {
	for _, skew := range []time.Duration{-90 * time.Second, 90 * time.Second} {
		inOffice(t, func(o *office) {
			o.pass(5 * time.Minute)
			o.Hub.Jump(skew)
			o.schedule("a", tick{cron: "10 * * * *", missed: oneeffect.MissedAll})
			o.until("9m59s")
			o.wantCalls("")
			o.until("10m2s")
			o.wantCalls("10m")
		})
	}
}

// Another worker finishes a named time, and no later time overtakes it (schedule/T1, schedule/T2).
func TestSchedule_AnotherWorkerFinishesAStart(t *testing.T) {
	inOffice(t, func(o *office) {
		o.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Client: "a"}, Do: "drop"})
		_, stop := o.schedule("a", everyMinute)
		o.until("1m5s")
		stop()
		o.schedule("b", everyMinute)
		o.until("1m55s")
		o.wantCalls("")
		o.until("3m2s")
		o.wantCalls("1m 2m 3m")
	})
}

// Missed times run in order or only the last, whatever made them wait (schedule/T3, schedule/T4).
func TestSchedule_CatchesUpOnMissedTimes(t *testing.T) {
	for missed, want := range map[oneeffect.Missed]string{oneeffect.MissedAll: "1m 2m 3m 4m 5m", oneeffect.MissedLatest: "1m 4m 5m"} {
		for _, cause := range []string{"no worker", "pause", "previous task"} {
			t.Run(string(missed)+"/"+cause, func(t *testing.T) {
				inOffice(t, func(o *office) {
					job := tick{cron: "* * * * *", missed: missed}
					if cause == "previous task" {
						job.sleeps = map[string]time.Duration{"1m": 3*time.Minute + 10*time.Second}
					}
					pause := func(paused bool) {
						o.Must(o.OpenCosmos("operator").Types().SetPause(o.Context(), typestate.Pause{Type: "tick", Paused: paused}))
					}
					_, stop := o.schedule("a", job)
					o.until("1m30s")
					switch cause {
					case "no worker":
						stop()
					case "pause":
						pause(true)
					}
					o.until("4m10s")
					if o.startsSent() != 1 {
						o.t.Fatalf("%d messages during the wait, want 1", o.startsSent())
					}
					if pause(false); cause == "no worker" {
						o.schedule("b", job)
					}
					o.until("5m30s")
					o.wantCalls(want)
					o.wantSkipped(5 - len(strings.Fields(want)))
				})
			})
		}
	}
}

// A task that never ends delays the next time by a day (schedule/T3).
func TestSchedule_WaitsADayForThePreviousTask(t *testing.T) {
	inOffice(t, func(o *office) {
		job := tick{cron: "1,2 0 1 * *", missed: oneeffect.MissedAll, sleeps: map[string]time.Duration{"1m": 100 * time.Hour}}
		_, stop := o.schedule("a", job)
		o.until("3m")
		stop()
		o.until("23h58m")
		o.schedule("b", job)
		o.until("24h1m")
		o.wantCalls("1m")
		o.until("24h4m")
		if o.wantCalls("1m 2m"); o.Log.Count("WARN", "tick@2000-01-01T00:01:00Z") != 1 {
			o.t.Errorf("want one warning that names the previous task:\n%s", o.Log)
		}
	})
}

// No time starts more than 21 days late, even if a worker had named it (schedule/T4).
func TestSchedule_SkipsTimesThatAreTooLate(t *testing.T) {
	inOffice(t, func(o *office) {
		job := tick{cron: "1 0 1,11,21 * *", missed: oneeffect.MissedAll}
		o.Arm(control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Client: "a"}, Do: "drop"})
		_, stop := o.schedule("a", job)
		o.until("1m5s")
		stop()
		o.pass(35 * 24 * time.Hour)
		o.schedule("b", job)
		o.pass(time.Minute)
		o.wantCalls("480h1m 744h1m")
		if o.wantSkipped(2); o.Log.Count("WARN", "tick@2000-01-01T00:01:00Z") != 1 || o.Log.Count("WARN", "tick@2000-01-11T00:01:00Z") != 1 {
			o.t.Errorf("want a warning for each skipped time:\n%s", o.Log)
		}
	})
}

// The live worker that started last decides, and its expression has no past (schedule/T5).
func TestSchedule_FollowsADeploymentAndItsRollback(t *testing.T) {
	inOffice(t, func(o *office) {
		even, odd := tick{cron: "*/2 * * * *", missed: oneeffect.MissedAll}, tick{cron: "1-59/2 * * * *", missed: oneeffect.MissedAll}
		o.schedule("old", even)
		o.until("4m0.05s") // the old worker has not yet named 4m
		_, stop := o.schedule("new", odd)
		o.until("9m10s")
		stop()
		o.until("14m5s")
		o.wantCalls("2m 4m 5m 7m 9m 10m 12m 14m")
	})
}

// A worker that wakes for a time, and finds that the newer worker has crashed, still starts that time (schedule/T5).
func TestSchedule_LosesNoTimeOfBothExpressionsInARollback(t *testing.T) {
	inOffice(t, func(o *office) {
		o.schedule("old", everyMinute)
		o.until("1m35s")
		o.schedule("new", tick{cron: "*/2 * * * *", missed: oneeffect.MissedAll})
		o.until("2m40s")
		o.Hub.Isolate("new") // it counts as live until 5m5s
		o.until("7m5s")
		o.wantCalls("1m 2m 4m 6m 7m")
		o.wantSkipped(0)
		o.Hub.Rejoin("new")
	})
}

// The times of an expression that no worker has any longer are skipped (schedule/T5).
func TestSchedule_NewExpressionRunsNoPastTime(t *testing.T) {
	inOffice(t, func(o *office) {
		_, stop := o.schedule("old", tick{cron: "*/2 * * * *", missed: oneeffect.MissedAll})
		stop()
		o.until("5m30s")
		o.schedule("new", everyMinute)
		o.until("6m5s")
		o.wantCalls("6m")
		o.wantSkipped(2)
	})
}

// Another consumer continues the schedule only once the first has no live worker (schedule/T6).
func TestSchedule_BelongsToOneConsumer(t *testing.T) {
	inOffice(t, func(o *office) {
		first, stop := o.schedule("a", everyMinute)
		second, _ := o.schedule("b", everyMinute, func(c *oneeffect.Config) { c.Queue = "retry" })
		o.until("3m30s")
		o.wantState(first, oneeffect.Ref{Key: schedule.Key("tick", scheduleEpoch.Add(3*time.Minute)), MessageType: "tick"}, "COMPLETED")
		if stop(); o.Log.Count("WARN", "consumer=in") != 1 {
			o.t.Errorf("want one warning that names the other consumer:\n%s", o.Log)
		}
		o.until("5m30s")
		o.wantCalls("1m 2m 3m 4m 5m")
		o.wantState(second, oneeffect.Ref{Key: schedule.Key("tick", scheduleEpoch.Add(4*time.Minute)), MessageType: "tick"}, "COMPLETED")
	})
}

func TestSchedule_RunsUnderAnyMessageTypeSetting(t *testing.T) {
	for typeFrom, messageType := range map[string]string{"": "tick", decoder.NoType: "", ".body.type": "tick"} {
		inOffice(t, func(o *office) {
			w, _ := o.schedule("a", everyMinute, func(c *oneeffect.Config) { c.Type, c.TypeFrom = "tick", typeFrom })
			o.until("1m2s")
			o.wantState(w, oneeffect.Ref{Key: "tick@2000-01-01T00:01:00Z", MessageType: messageType}, "COMPLETED")
		})
	}
}

func TestSchedule_StartsNothingUnderFinishOnly(t *testing.T) {
	inOffice(t, func(o *office) {
		o.configure = func(c *oneeffect.Config) { c.RetryQueue = "retry" }
		o.schedule("ordinary", everyMinute)
		_, stop := o.schedule("finishing", everyMinute, finishOnly)
		o.until("2m30s")
		o.wantCalls("")
		stop()
		o.until("4m5s")
		o.wantCalls("1m 2m 3m 4m")
	})
}

func TestSchedule_RunRejectsAnInvalidOne(t *testing.T) {
	daily := oneeffect.WithSchedule("@daily", "", oneeffect.MissedAll)
	for cause, c := range map[string]struct {
		option    oneeffect.Option
		configure func(*oneeffect.Config)
	}{
		"61":           {oneeffect.WithSchedule("61 * * * *", "", oneeffect.MissedAll), asDeployed},
		"30 2":         {oneeffect.WithSchedule("0 0 30 2 *", "", oneeffect.MissedAll), asDeployed},
		"either":       {oneeffect.WithSchedule("0 9 1-7 * MON", "", oneeffect.MissedAll), asDeployed},
		"TUE-SAT":      {oneeffect.WithSchedule("0 9 ? * 2-6", "", oneeffect.MissedAll), asDeployed},
		"Europe/Bonn":  {oneeffect.WithSchedule("@daily", "Europe/Bonn", oneeffect.MissedAll), asDeployed},
		"MissedLatest": {oneeffect.WithSchedule("@daily", "", ""), asDeployed},
		"-format":      {daily, func(c *oneeffect.Config) { c.Format, c.Key = "", "" }},
		"-retry-queue": {daily, func(c *oneeffect.Config) { c.Queue, c.Topic, c.Subscription = "", "shop", "orders" }},
		"sessions":     {daily, func(c *oneeffect.Config) { c.Queue = "ordered" }},
		"Occurrence":   {daily, nil},
	} {
		inOffice(t, func(o *office) {
			var w *oneeffect.Worker
			if c.configure == nil {
				w = o.bare("a")
				oneeffect.Handle(w, "tick", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[string]) (int, error) { return 0, nil }, c.option)
			} else {
				w = o.bare("a", c.configure)
				oneeffect.Handle(w, "tick", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[oneeffect.Occurrence]) (int, error) { return 0, nil }, c.option)
			}
			ctx, cancel := context.WithTimeout(o.Context(), time.Minute)
			defer cancel()
			if err := w.Run(ctx); err == nil || !prose.Names(err.Error(), "tick & WithSchedule & "+cause) {
				o.t.Errorf("got %v, want an error that names the handler, the option and %q", err, cause)
			}
		})
	}
}
