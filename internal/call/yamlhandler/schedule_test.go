package yamlhandler

import (
	"strings"
	"testing"

	"oneeffect/internal/message"
)

// loadWithSchedule loads a handler whose field schedule starts on line 4.
func loadWithSchedule(schedule string) (Loaded, error) {
	const start = "- type: t\n  request: {url: 'http://h'}\n  idempotency: {honoured: true}\n  schedule: "
	getenv := func(name string) string { return map[string]string{"CRON": "*/5 * * * *", "ZONE": "Asia/Tokyo"}[name] }
	return Load("handlers.yaml", strings.NewReader(start+schedule+"\n"), Options{Getenv: getenv})
}

func TestSchedule_ReachesTheHandler(t *testing.T) {
	for text, want := range map[string]message.Schedule{
		`{ cron: "0 2 1 * *", zone: Europe/Berlin, missed: all }`: {Cron: "0 2 1 * *", Zone: "Europe/Berlin", Missed: message.MissedAll},
		`{ cron: "@daily" }`:                   {Cron: "@daily", Zone: "UTC", Missed: message.MissedLatest},
		`{ cron: 0 2 * * *, missed: latest }`:  {Cron: "0 2 * * *", Zone: "UTC", Missed: message.MissedLatest},
		"\n    cron: 0,30 * * * *":             {Cron: "0,30 * * * *", Zone: "UTC", Missed: message.MissedLatest},
		`{ cron: "${CRON}", zone: "${ZONE}" }`: {Cron: "*/5 * * * *", Zone: "Asia/Tokyo", Missed: message.MissedLatest},
	} {
		l, err := loadWithSchedule(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if got := l.Handlers[0].Schedule; got == nil || *got != want {
			t.Errorf("%s: %+v, want %+v", text, got, want)
		}
	}
}

func TestSchedule_ErrorsNameTheLineAndTheFix(t *testing.T) {
	for text, want := range map[string][]string{
		``:                                  {"line 4", "cron:"},
		`{ zone: UTC }`:                     {"line 4", "cron:"},
		`"0 2 * * *"`:                       {"line 4", "mapping", "cron:"},
		`{ cron: "" }`:                      {"line 4", "0 2 1 * *"},
		`{ cron: "0 0 30 2 *" }`:            {"line 4", "never"},
		`{ cron: */15 * * * * }`:            {"L4", "quotes"},
		`{ cron: 0 1,*/2 * * * }`:           {"L4", "quotes"},
		`{ cron: 0,30 * * * * }`:            {"line 4", "quotes"},
		`{ cron: 0 2 * * 1,5, zone: UTC }`:  {"line 4", "quotes"},
		`{ cron: "@daily", timeZone: UTC }`: {"line 4", "write zone"},
		"\n    cron: * * * * *":             {"L5", "quotes"},
		"\n    cron: @daily":                {"L5", "quotes"},
		"\n    cron: 0 0 2 * * *\n    zone: Berlin\n    missed: skip": {"line 5: cron", "found 6", "line 6: time zone", "line 7: schedule.missed"},
	} {
		_, err := loadWithSchedule(text)
		for _, part := range want {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%q: %v, want an error that names %q", text, err, part)
			}
		}
	}
}
