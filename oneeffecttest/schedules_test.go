package oneeffecttest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"oneeffect"
)

const runLayout = "01-02 15:04"

// job is a scheduled workflow that records when it ran for which time.
type job struct {
	cron   string
	missed oneeffect.Missed
	sleeps func(due time.Time) time.Duration // after its step
	work   func(due time.Time) error
	runs   list[string]
}

func (j *job) register(w *oneeffect.Worker) {
	oneeffect.HandleWorkflow(w, "job", func(wf *oneeffect.Workflow[oneeffect.Occurrence]) (int, error) {
		n, err := oneeffect.RunStep(wf, "work", idempotent, func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (int, error) {
			run := t.Payload.Due.Format(runLayout)
			if late := time.Since(t.Payload.Due); late < 0 || late > 2*time.Second {
				run += fmt.Sprint(" +", late.Round(time.Hour).Hours(), "h")
			}
			if j.runs.add(run); j.work != nil {
				return 0, j.work(t.Payload.Due)
			}
			return 1, nil
		})
		if j.sleeps != nil && j.sleeps(wf.Payload.Due) > 0 {
			wf.Sleep("nap", j.sleeps(wf.Payload.Due))
		}
		return n, err
	}, oneeffect.WithSchedule(j.cron, "UTC", j.missed))
}

func (j *job) run(t *testing.T, test func(*testing.T, *System)) {
	t.Helper()
	Run(t, Options{Register: j.register, Config: onQueue, Schedules: true}, test)
}

func (j *job) expect(t *testing.T, want ...string) {
	t.Helper()
	if got := j.runs.all(); !slices.Equal(got, want) {
		t.Errorf("runs = %q, want %q", got, want)
	}
}

func TestSchedule_RunsAYearWithAFailedMonth(t *testing.T) {
	t.Parallel()
	for _, missed := range []oneeffect.Missed{oneeffect.MissedAll, oneeffect.MissedLatest} {
		t.Run(string(missed), func(t *testing.T) {
			j := &job{cron: "0 2 1 * *", missed: missed, work: func(due time.Time) error {
				if due.Month() == time.March {
					return oneeffect.Permanent(errors.New("no prices"))
				}
				return nil
			}}
			j.run(t, func(t *testing.T, s *System) {
				s.Advance(365 * day)
				var want []string
				for month := range 12 {
					want = append(want, fmt.Sprintf("%02d-01 02:00", month+1))
				}
				j.expect(t, want...)
				march, april := s.Wait("job@2000-03-01T02:00:00Z"), s.Wait("job@2000-04-01T02:00:00Z")
				if march.Status != Failed || april.Status != Completed || len(s.Results()) != 12 || len(s.DeadLetters()) != 1 {
					t.Errorf("results = %+v, and the dead letters %v", s.Results(), s.DeadLetters())
				}
				if events := s.hub.Last(); events > 5000 {
					t.Errorf("the emulators recorded %d events, so the schedule polled while it was idle", events)
				}
			})
		})
	}
}

func TestSchedule_TimesThatPassDuringASleep(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		cron   string
		missed oneeffect.Missed
		sleep  time.Duration
		want   []string
	}{
		"all":    {"0 */6 * * *", oneeffect.MissedAll, 14 * time.Hour, []string{"01-01 06:00", "01-01 12:00 +8h", "01-01 18:00 +2h", "01-02 00:00"}},
		"latest": {"0 */6 * * *", oneeffect.MissedLatest, 14 * time.Hour, []string{"01-01 06:00", "01-01 18:00 +2h", "01-02 00:00"}},
		"a day":  {"0 6 1,3,9 * *", oneeffect.MissedAll, 30 * day, []string{"01-01 06:00", "01-03 06:00 +24h", "01-09 06:00"}},
	} {
		t.Run(name, func(t *testing.T) {
			j := &job{cron: c.cron, missed: c.missed, sleeps: func(due time.Time) time.Duration {
				if due.Format(runLayout) == c.want[0] {
					return c.sleep
				}
				return 0
			}}
			j.run(t, func(t *testing.T, s *System) {
				last, _ := time.Parse("2006 "+runLayout, "2000 "+c.want[len(c.want)-1])
				s.Advance(time.Until(last)) // a time that is due at the very end starts too
				j.expect(t, c.want...)
				if events := s.hub.Last(); events > 2000 {
					t.Errorf("the emulators recorded %d events, so the schedule polled during the sleep", events)
				}
			})
		})
	}
}

func TestSchedule_ContinuesAfterTheWorkerWasStopped(t *testing.T) {
	t.Parallel()
	for missed, want := range map[oneeffect.Missed][]string{
		oneeffect.MissedAll:    {"01-02 00:00", "01-03 00:00 +25h", "01-04 00:00 +1h", "01-05 00:00"},
		oneeffect.MissedLatest: {"01-02 00:00", "01-04 00:00 +1h", "01-05 00:00"},
	} {
		t.Run(string(missed), func(t *testing.T) {
			j := &job{cron: "@daily", missed: missed}
			j.run(t, func(t *testing.T, s *System) {
				s.Advance(day + time.Hour)
				s.suspend()
				time.Sleep(2 * day)
				s.resume()
				s.Advance(day)
				j.expect(t, want...)
			})
		})
	}
}

func TestSchedule_SkipsTheTimeOfAPause(t *testing.T) {
	t.Parallel()
	j := &job{cron: "@daily", missed: oneeffect.MissedAll}
	j.run(t, func(t *testing.T, s *System) {
		s.post("pause", "/v1/types/job/pause", []byte(`{"reason":"test"}`), http.StatusOK)
		s.Advance(2*day + time.Hour)
		j.expect(t)
		s.post("resume", "/v1/types/job/resume", []byte(`{}`), http.StatusOK)
		s.Advance(day)
		j.expect(t, "01-02 00:00 +25h", "01-03 00:00 +1h", "01-04 00:00")
	})
}

func TestSchedule_ContinuesPastAParentWithADeadLetteredChild(t *testing.T) {
	t.Parallel()
	register := func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, "job", func(wf *oneeffect.Workflow[oneeffect.Occurrence]) (int, error) {
			return 0, oneeffect.RunChildren[int](wf, "all", []oneeffect.Child{{Name: "a", Type: "child", Payload: wf.Payload.Due.Month().String()}})[0].Err
		}, oneeffect.WithSchedule("@monthly", "UTC", oneeffect.MissedAll))
		oneeffect.Handle(w, "child", atMostOnce, func(_ context.Context, t task) (int, error) {
			if t.Payload == "February" {
				return 0, errors.New("no response")
			}
			return 1, nil
		})
	}
	Run(t, Options{Register: register, Config: onQueue, Schedules: true}, func(t *testing.T, s *System) {
		s.Advance(100 * day)
		for month, completes := range map[string]bool{"02": false, "03": true, "04": true} {
			if r := s.Wait("job@2000-" + month + "-01T00:00:00Z"); (r.Status == Completed) != completes {
				t.Errorf("month %s: %+v", month, r)
			}
		}
	})
}

// The job is busy for longer than Options.Timeout in all, and runs more than maxRounds times.
func TestSchedule_RunsEveryMinute(t *testing.T) {
	t.Parallel()
	const minutes = 210
	j := &job{cron: "* * * * *", missed: oneeffect.MissedLatest, work: func(time.Time) error { time.Sleep(2 * time.Second); return nil }}
	Run(t, Options{Register: j.register, Config: onQueue, Schedules: true, Timeout: time.Minute}, func(t *testing.T, s *System) {
		var want []string
		for i := range time.Duration(minutes) {
			want = append(want, time.Now().UTC().Add((i+1)*time.Minute).Format(runLayout))
		}
		s.Advance(minutes * time.Minute)
		s.Drain()
		j.expect(t, want...)
	})
}

func TestSchedule_WaitStopsAtTimesToo(t *testing.T) {
	t.Parallel()
	j := &job{cron: "@daily", missed: oneeffect.MissedLatest}
	register := func(w *oneeffect.Worker) { j.register(w); sleeps(2*day + time.Hour)(w) }
	Run(t, Options{Register: register, Config: onQueue, Schedules: true, Downstream: &FakeAPI{}}, func(t *testing.T, s *System) {
		s.Send(Message{Subject: "t", Body: `"a"`})
		s.Wait("a")
		j.expect(t, "01-02 00:00", "01-03 00:00")
	})
}

func TestSchedule_GivesUpOnWorkThatNeverDrains(t *testing.T) {
	t.Parallel()
	j := &job{cron: "* * * * *", missed: oneeffect.MissedLatest}
	register := func(w *oneeffect.Worker) { j.register(w); sleeps(100 * day)(w) }
	Run(t, Options{Register: register, Config: onQueue, Schedules: true, Downstream: &FakeAPI{}}, func(t *testing.T, s *System) {
		s.Send(Message{Subject: "t", Body: `"a"`})
		drained := s.await(s.drained)
		s.pause(time.Second) // the last task has been started, but may not have run yet
		if drained || !s.endless || len(j.runs.all()) != maxRounds {
			t.Errorf("endless = %t after %d runs", s.endless, len(j.runs.all()))
		}
	})
}

const scheduledYAML = "- {type: job, request: {url: 'https://api.example/y', json: .payload}, idempotency: {honoured: true}, schedule: {cron: '* * * * *', missed: latest}}"

func TestSchedule_InYAML(t *testing.T) {
	t.Parallel()
	api, config := &FakeAPI{}, onSubscription
	config.HandlersYAML, config.RetryQueue = []byte(scheduledYAML), "retries"
	Run(t, Options{Config: config, Downstream: api, Schedules: true}, func(t *testing.T, s *System) {
		if s.Advance(3 * time.Minute); api.Effects() != 3 {
			t.Errorf("%d effects, want 3", api.Effects())
		}
	})
}

func TestSchedule_IsIgnoredByDefaultOnEverySource(t *testing.T) {
	t.Parallel()
	const body = `{"due":"2000-01-01T00:00:00Z"}`
	send := func(session string) func(*System) {
		return func(s *System) { s.Send(Message{Subject: "job", Body: body, SessionID: session}) }
	}
	for name, c := range map[string]struct {
		config oneeffect.Config
		send   func(*System)
	}{
		"orchestrator": {send: func(s *System) { s.Submit("job", oneeffect.Occurrence{}) }},
		"queue":        {onQueue, send("")},
		"sessions":     {onQueue, send("a")},
		"subscription": {onSubscription, send("")},
	} {
		for _, inYAML := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " YAML ", inYAML), func(t *testing.T) {
				o := Options{Config: c.config, Downstream: &FakeAPI{}, Register: (&job{cron: "* * * * *", missed: oneeffect.MissedAll}).register}
				if o.Config.Key != "" {
					o.Config.Key = ".body.due"
				}
				if inYAML {
					o.Register, o.Config.HandlersYAML = nil, []byte(scheduledYAML)
				}
				Run(t, o, func(t *testing.T, s *System) {
					c.send(s)
					s.Advance(2 * time.Minute)
					if r := s.Results(); len(r) != 1 || r[0].Status != Completed {
						t.Errorf("results = %+v, want only the task that was sent", r)
					}
				})
			})
		}
	}
}

// Midnight on 1 February in Berlin is still January in UTC.
func TestOccurrence_LocalIsInTheSchedulesZone(t *testing.T) {
	t.Parallel()
	type embedded struct{ oneeffect.Occurrence }
	var seen list[string]
	note := func(place string, o oneeffect.Occurrence) string {
		seen.add(place + " " + o.Due.Format(time.RFC3339) + " " + o.Local().Format(time.RFC3339))
		return place
	}
	monthly := oneeffect.WithSchedule("@monthly", "Europe/Berlin", oneeffect.MissedAll)
	register := func(w *oneeffect.Worker) {
		oneeffect.HandleWorkflow(w, "workflow", func(wf *oneeffect.Workflow[oneeffect.Occurrence]) (string, error) {
			note("workflow", wf.Payload)
			return oneeffect.RunStep(wf, "step", idempotent, func(_ context.Context, t oneeffect.Task[oneeffect.Occurrence]) (string, error) {
				return note("step", t.Payload), nil
			})
		}, oneeffect.WithExclusive(func(o oneeffect.Occurrence) string { return note("exclusive", o) }), monthly,
			oneeffect.WithTenant(func(o oneeffect.Occurrence) string { return note("tenant", o) }, 0),
			oneeffect.WithLabels(func(o oneeffect.Occurrence) map[string]string { return map[string]string{"a": note("labels", o)} }))
		oneeffect.Handle(w, "pointer", idempotent, func(_ context.Context, t oneeffect.Task[*oneeffect.Occurrence]) (string, error) {
			return note("pointer", *t.Payload), nil
		}, monthly)
		oneeffect.Handle(w, "embedded", idempotent, func(_ context.Context, t oneeffect.Task[embedded]) (string, error) {
			return note("embedded", t.Payload.Occurrence), nil
		}, monthly)
	}
	Run(t, Options{Register: register, Config: onQueue, Schedules: true}, func(t *testing.T, s *System) {
		s.Advance(32 * day)
		var want []string
		for _, place := range []string{"embedded", "exclusive", "labels", "pointer", "step", "tenant", "workflow"} {
			want = append(want, place+" 2000-01-31T23:00:00Z 2000-02-01T00:00:00+01:00")
		}
		if got := slices.Compact(slices.Sorted(slices.Values(seen.all()))); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
