package oneeffecttest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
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
func TestYAMLSchedule_AdviceSelectsTheDaysOfEachScheduler(t *testing.T) {
	t.Parallel()
	rejection := fmt.Sprint(cron.Check("30 0 1-7 * MON", cron.YAML))
	advice := regexp.MustCompile(`write (".*?").*write (".*?").*(when: '.*')`).FindStringSubmatch(rejection)
	if advice == nil {
		t.Fatalf("got %q, want two expressions and a condition", rejection)
	}
	cfg := onQueue
	cfg.HandlersYAML = []byte(`
- type: both
  schedule: { cron: ` + advice[1] + `, zone: Europe/Berlin, missed: all }
  request: { url: "https://invoices.example/", json: '"both " + .due[5:10]' }
  idempotency: { honoured: true }
- type: either
  schedule: { cron: ` + advice[2] + `, zone: Europe/Berlin, missed: all }
  steps:
    - name: send
      ` + advice[3] + `
      request: { url: "https://invoices.example/", json: '.due[8:10]' }
      idempotency: { honoured: true }
`)
	Run(t, Options{Config: cfg, Downstream: &FakeAPI{}, Schedules: true}, func(t *testing.T, s *System) {
		s.Advance(12 * day)
		var got []string
		for _, c := range s.Calls() {
			got = append(got, strings.Trim(c.Body, `"`))
		}
		if slices.Sort(got); !slices.Equal(got, []string{"02", "03", "04", "05", "06", "07", "10", "both 01-03"}) {
			t.Errorf("calls = %q, want the first Monday for both, and days 2 to 7 and the second Monday for either", got)
		}
	})
}
