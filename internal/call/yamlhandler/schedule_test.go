package yamlhandler

import (
	"strings"
	"testing"

	"oneeffect/internal/core/handler"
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
		`{ cron: "@daily", missed: latest }`:                      {Cron: "@daily", Zone: "UTC", Missed: message.MissedLatest},
		`{ cron: 0 2 * * *, missed: latest }`:                     {Cron: "0 2 * * *", Zone: "UTC", Missed: message.MissedLatest},
		"\n    cron: 0,30 * * * *\n    missed: latest":            {Cron: "0,30 * * * *", Zone: "UTC", Missed: message.MissedLatest},
		`{ cron: "${CRON}", zone: "${ZONE}", missed: latest }`:    {Cron: "*/5 * * * *", Zone: "Asia/Tokyo", Missed: message.MissedLatest},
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
		``:                                       {"line 4", "cron:"},
		`{ zone: UTC }`:                          {"line 4", "cron:"},
		`"0 2 * * *"`:                            {"line 4", "mapping", "cron:"},
		`{ cron: "@daily" }`:                     {"line 4", "missed: all", "missed: latest"},
		`{ cron: "@daily", missed: }`:            {"line 4", "missed: all", "missed: latest"},
		`{ cron: "0 9 1-7 * MON", missed: all }`: {"line 4", `"0 9 * * MON#1"`, "when:"},
		`{ cron: "0 9 ? * 2-6", missed: all }`:   {"line 4", "MON-FRI", "TUE-SAT"},
		`{ cron: "" }`:                           {"line 4", "0 2 1 * *"},
		`{ cron: "0 0 30 2 *" }`:                 {"line 4", "never"},
		`{ cron: */15 * * * * }`:                 {"L4", "quotes"},
		`{ cron: 0 1,*/2 * * * }`:                {"L4", "quotes"},
		`{ cron: 0,30 * * * * }`:                 {"line 4", "quotes"},
		`{ cron: 0 2 * * 1,5, zone: UTC }`:       {"line 4", "quotes"},
		`{ cron: "@daily", timeZone: UTC }`:      {"line 4", "write zone"},
		"\n    cron: * * * * *":                  {"L5", "quotes"},
		"\n    cron: @daily":                     {"L5", "quotes"},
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

const monthly = `schedule: { cron: "@monthly", zone: Europe/Berlin, missed: all }`

// Midnight on 1 February in Berlin.
var february = handler.Call{Task: "a", Payload: []byte(`{"due":"2027-01-31T23:00:00Z"}`)}

func declare(t *testing.T, fields string) Declared {
	t.Helper()
	declared, errs := parse(strings.NewReader("- {type: t, idempotency: {honoured: true}, "+fields+"}"), func(string) string { return "" })
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	return declared[0]
}

func TestDue_IsInTheSchedulesZone(t *testing.T) {
	d := declare(t, monthly+`, request: {url: "http://h/{{ .due[:7] }}", json: "[.due, .payload.due]"}, limits: {exclusive: ".due[:10]"}, labels: {month: ".due[:7]"}`)
	r, err := d.Requests[0].Render(t.Context(), february)
	if err != nil || r.URL != "http://h/2027-02" || r.Body != `["2027-02-01T00:00:00+01:00","2027-01-31T23:00:00Z"]` {
		t.Errorf("got the request %+v, %v", r, err)
	}
	if key, err := d.Exclusive(t.Context(), february); key != "2027-02-01" || err != nil {
		t.Errorf("got the exclusive key %q, %v", key, err)
	}
	if labels, err := d.Labels(t.Context(), february.Payload); labels["month"] != "2027-02" || err != nil {
		t.Errorf("got the labels %v, %v", labels, err)
	}
	if r, err := d.Requests[0].Render(t.Context(), handler.Call{Task: "a", Payload: []byte(`{}`)}); err == nil {
		t.Errorf("a payload without a time gave %+v", r)
	}
}

func TestDue_IsNoPartOfAnInputThatDoesNotNameIt(t *testing.T) {
	r, err := declare(t, monthly+`, request: {url: "http://h", json: "[keys, .payload.due]"}`).Requests[0].Render(t.Context(), february)
	if err != nil || strings.Contains(r.Body, `"due"`) {
		t.Errorf("got %+v, %v", r, err)
	}
}

func TestDue_RequiresASchedule(t *testing.T) {
	const call = `idempotency: {honoured: true}, request: {url: "http://h", json: .due}`
	_, err := Load("handlers.yaml", strings.NewReader("- {type: a, "+call+", "+monthly+"}\n- {type: b, "+call+"}"), Options{})
	if err == nil || !strings.Contains(err.Error(), "line 2: .due") || strings.Contains(err.Error(), "line 1") {
		t.Errorf("got %v, want an error for the second handler only", err)
	}
}
