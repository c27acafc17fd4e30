package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/oneeffecttest"
)

// Virtual time starts in 2000, when Berlin changed its clocks on 26 March and 29 October.
func TestNightly_RunsEachNightOnce(t *testing.T) {
	for name, test := range map[string]struct {
		now time.Time
		// days lists four nights. The first night's report is already overdue when the job starts. The second night's
		// report is rejected by the API. The job stops before the fourth night.
		days     []string
		timesUTC []string
	}{
		"spring": {time.Date(2000, 3, 24, 12, 0, 0, 0, time.UTC), []string{"2000-03-24", "2000-03-25", "2000-03-26", "2000-03-27"}, []string{"24 12:00", "25 02:30", "26 01:30"}},
		"autumn": {time.Date(2000, 10, 27, 12, 0, 0, 0, time.UTC), []string{"2000-10-27", "2000-10-28", "2000-10-29", "2000-10-30"}, []string{"27 12:00", "28 01:30", "29 02:30"}},
	} {
		t.Run(name, func(t *testing.T) {
			var times []string
			api := &oneeffecttest.FakeAPI{Rejects: func(_, body string) bool {
				times = append(times, time.Now().UTC().Format("02 15:04"))
				return strings.Contains(body, test.days[1])
			}}
			oneeffecttest.Run(t, oneeffecttest.Options{Register: register, Downstream: api}, func(t *testing.T, sys *oneeffecttest.System) {
				sys.Advance(time.Until(test.now))
				id := sys.Submit("report.nightly", night{Day: test.days[0]})
				sys.Advance(48 * time.Hour)
				sys.Signal(id, "stop", nil)
				if r := sys.Wait(id); r.Ref != "stopped before "+test.days[3] || api.Effects() != 2 || !slices.Equal(times, test.timesUTC) {
					t.Errorf("result = %+v with %d reports from calls at %q, want 2 from %q", r, api.Effects(), times, test.timesUTC)
				}
				if sent := sys.Sent("rejected-reports"); len(sent) != 1 || sent[0].Body != test.days[1] {
					t.Errorf("rejected reports = %+v, want %s", sent, test.days[1])
				}
			})
		})
	}
}

func TestNightly_StopsWhileItMakesUpMissedNights(t *testing.T) {
	api, config := &oneeffecttest.FakeAPI{}, oneeffect.Config{Format: oneeffect.FormatJSON, Key: ".messageId"}
	oneeffecttest.Run(t, oneeffecttest.Options{Register: register, Config: config, Downstream: api}, func(t *testing.T, sys *oneeffecttest.System) {
		sys.Send(oneeffecttest.Message{MessageID: "reports", Subject: "report.nightly", Body: `{"day":"1999-01-01"}`})
		sys.Advance(5 * time.Second)
		sys.Signal("reports", "stop", nil)
		if r, n := sys.Wait("reports"), api.Effects(); r.Status != oneeffecttest.Completed || n != r.Round-1 || n < 2 || n > 6 {
			t.Errorf("result = %+v after %d reports, want one for each round, and at most one a second", r, n)
		}
	})
}
