package main

import (
	"cmp"
	"errors"
	"strings"
	"testing"
	"time"
)

func TestParseFile_ReadsWhatASpreadsheetSaves(t *testing.T) {
	want := booking{ID: "b1", Patient: "ada", Phone: "+15550100", At: time.Date(2030, 1, 31, 9, 0, 0, 0, time.UTC)}
	for _, c := range []struct {
		file string
		line int
	}{
		{"b1,ada,+15550100,2030-01-31T09:00:00Z", 1},
		{"\ufeffID,Patient,Phone,Time\r\nb1,ada,+15550100,2030-01-31T09:00:00Z\r\n", 2},
		{";;;;\r\rb1;ada;+15550100;2030-01-31T09:00:00Z;\r;;;;\r", 3},
		{"time\tnote\tphone\tid\tpatient\n2030-01-31 10:00:00+01:00\t\t+15550100\tb1\tada\n", 2},
		{`"b1", "ada", +15550100 ,2030-01-31T09:00:00Z `, 1},
	} {
		rows, err := parseFile(c.file)
		if err != nil || len(rows) != 1 || rows[0].ID != want.ID || !rows[0].sameVisit(want) || rows[0].line != c.line {
			t.Errorf("%q: got %+v, %v; want %+v on line %d", c.file, rows, err, want, c.line)
		}
	}
}

func TestParseFile_NamesTheCause(t *testing.T) {
	at := time.Now().Add(day).Format(time.RFC3339)
	good := "b1,ada,+15550100," + at + "\n"
	for file, cause := range map[string]string{
		"id,patient,phone,time\n":             "1 to",
		strings.Repeat(good, maxRows+1):       "1 to",
		"Booking,Name,Phone,When\n" + good:    "header",
		"id,id,patient,phone,time\n" + good:   "header",
		"Visits in May\n" + good:              "title",
		"\xff\xfeb\x001\x00":                  "UTF-8",
		good + `b2,"bob`:                      "quotes",
		good + "b2,bob,," + at:                "no phone",
		"b2,bob,x,+15550100," + at:            "5 cells",
		good + "b2,bob,+15550100,1/2/30 9:00": "1/2/30 9:00",
		good + "b2,bob,1.55501E+07," + at:     "1.55501E+07",
	} {
		rows, err := parseFile(file)
		if err = cmp.Or(err, validateRows(rows)); !errors.Is(err, errInvalid) || !strings.Contains(err.Error(), cause) {
			t.Errorf("%.80q: got %v, want an error that names %q", file, err, cause)
		}
	}
}
