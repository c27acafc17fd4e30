package message

import (
	"strings"
	"testing"
	"time"
)

func TestParseTime_AcceptsRFC3339(t *testing.T) {
	want := time.Date(2030, 1, 31, 9, 0, 0, 0, time.UTC)
	for _, text := range []string{
		"2030-01-31T09:00:00Z", "2030-01-31 09:00:00.000Z", "2030-01-31t09:00:00z", "2030-01-31T10:00:00.0000000+01:00", "2030-01-31 04:00:00-05:00",
	} {
		if got, err := ParseTime(text); err != nil || !got.Equal(want) {
			t.Errorf("ParseTime(%q) = %v, %v", text, got, err)
		}
	}
}

func TestParseTime_RejectsOtherForms(t *testing.T) {
	for _, text := range []string{
		"", "2030-01-31", "2030-01-31 09:00:00", "2030-01-31 09:00 CST", "01/02/2030 09:00Z", "2030-02-31T09:00:00Z",
		"2030-01-31 09:00 PM UTC", "1896080400", "Thu, 31 Jan 2030 09:00:00 EST",
		"2030-01-31T09:00Z", "2030-01-31T10:00:00+0100", "2030-01-31T10:00:00 01:00", "Thu, 31 Jan 2030 09:00:00 GMT",
	} {
		if got, err := ParseTime(text); err == nil || !strings.Contains(err.Error(), "2030-01-31T09:00:00Z") {
			t.Errorf("ParseTime(%q) = %v, %v; want an error with an example", text, got, err)
		}
	}
}

func FuzzParseTime(f *testing.F) {
	f.Add("2030-01-31T09:00:00.5+01:00")
	f.Add("2030-01-31 09:00 UTC")
	f.Fuzz(func(t *testing.T, text string) {
		got, err := ParseTime(text)
		if want, strictErr := time.Parse(time.RFC3339, text); strictErr == nil && (err != nil || !got.Equal(want)) {
			t.Fatalf("ParseTime(%q) = %v, %v; want %v", text, got, err, want)
		}
	})
}
