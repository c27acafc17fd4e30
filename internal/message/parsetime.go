package message

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// isoTime matches the spellings of ISO 8601 that databases, shells and languages print. A
// zone's name may follow its offset, as in Go's "+0100 CET" and Java's "+01:00[Europe/Rome]".
var isoTime = regexp.MustCompile(`(?i)^(\d{4})[-/]?(\d\d)[-/]?(\d\d)[T ](\d\d):?(\d\d)(?::?(\d\d)([.,]\d+)?)? ?` +
	`(?:Z|UTC|GMT|(?:UTC|GMT)?([+-])(\d\d?)(?::?(\d\d))?(?: [A-Z]{2,5}|\[[\w/+-]+\])?)$`)

// namedMonthLayouts are the time formats of HTTP, email, JavaScript and the date command. Zone names other than
// UTC and GMT are not accepted, because they are ambiguous.
var namedMonthLayouts = []string{
	"Mon, 2 Jan 2006 15:04:05 GMT", "Mon, 2 Jan 2006 15:04:05 UTC", "Mon, 2 Jan 2006 15:04:05 -0700",
	"Mon Jan 2 2006 15:04:05 GMT-0700", "Mon Jan _2 15:04:05 UTC 2006",
}

// ParseTime reads a time in RFC 3339 or another common spelling. It requires a zone.
func ParseTime(text string) (time.Time, error) {
	spelled, _, _ := strings.Cut(strings.TrimSpace(text), " (") // drop a trailing zone name in parentheses
	if m := isoTime.FindStringSubmatch(spelled); m != nil {
		zone := "Z"
		if m[8] != "" {
			zone = fmt.Sprintf("%s%02s:%02s", m[8], m[9], m[10])
		}
		spelled = fmt.Sprintf("%s-%s-%sT%s:%s:%02s%s%s", m[1], m[2], m[3], m[4], m[5], m[6], m[7], zone)
	}
	for _, layout := range append([]string{time.RFC3339}, namedMonthLayouts...) {
		if t, err := time.Parse(layout, spelled); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%+.64q: give a time with its zone, such as 2030-01-31T09:00:00Z or 2030-01-31 10:00+01:00; names such as CST are ambiguous", text)
}
