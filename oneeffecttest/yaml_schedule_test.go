package oneeffecttest

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"oneeffect/internal/core/cron"
)

// Virtual time starts in 2000, when Berlin skipped from 02:00 to 03:00 on Sunday 26 March.
func TestYAMLSchedule_CallsOnceAtEachTime(t *testing.T) {
	t.Parallel()
	cfg := onQueue
	cfg.HandlersYAML = []byte(`
- type: report.send
  schedule: { cron: "30 2 25-27 MAR *", zone: Europe/Berlin, missed: all }
  request: { url: "https://reports.example/daily", json: .payload.due }
  idempotency: { honoured: true }
`)
	Run(t, Options{Config: cfg, Downstream: &FakeAPI{}, Schedules: true}, func(t *testing.T, s *System) {
		s.Advance(100 * day)
		var got []string
		for _, c := range s.Calls() {
			got = append(got, c.At.UTC().Truncate(time.Minute).Format(time.DateTime)+" "+c.Body)
		}
		want := []string{
			`2000-03-25 01:30:00 "2000-03-25T01:30:00Z"`, `2000-03-26 01:00:00 "2000-03-26T01:00:00Z"`, `2000-03-27 00:30:00 "2000-03-27T00:30:00Z"`,
		}
		if !slices.Equal(got, want) {
			t.Errorf("calls = %q, want %q", got, want)
		}
	})
}

// In Berlin, 00:30 on Monday 3 January 2000 is still Sunday in UTC.
func TestYAMLSchedule_AdviceSelectsTheFirstMonday(t *testing.T) {
	t.Parallel()
	warning, err := cron.Review("30 0 1-7 * MON", "Europe/Berlin", cron.YAML)
	advice := regexp.MustCompile(`write (".*?").*(when: '.*')`).FindStringSubmatch(warning)
	if err != nil || advice == nil {
		t.Fatalf("got %q, %v; want an expression and a condition", warning, err)
	}
	cfg := onQueue
	cfg.HandlersYAML = []byte(`
- type: invoice
  schedule: { cron: ` + advice[1] + `, zone: Europe/Berlin, missed: all }
  steps:
    - name: send
      ` + advice[2] + `
      request: { url: "https://invoices.example/", json: .payload.due }
      idempotency: { honoured: true }
`)
	Run(t, Options{Config: cfg, Downstream: &FakeAPI{}, Schedules: true}, func(t *testing.T, s *System) {
		s.Advance(12 * day)
		if calls := s.Calls(); len(calls) != 1 || calls[0].Body != `"2000-01-02T23:30:00Z"` {
			t.Errorf("calls = %+v, want only that of the first Monday", calls)
		}
		if got := s.Results(); len(got) != 6 || slices.ContainsFunc(got, func(r Result) bool { return r.Status != Completed }) {
			t.Errorf("results = %+v, want completed tasks from 2 to 7 January", got)
		}
	})
}
