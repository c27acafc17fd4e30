package message

import (
	"cmp"
	"strings"
)

// Schedule is when a handler's tasks start. Workers compare schedules, so a zone is never empty.
type Schedule struct {
	Cron string `json:"cron"` // an expression that release 0.8.0 parses; read it through Expression
	// Extended is the expression if it has # or L. Cron is then a placeholder.
	Extended string `json:"extendedCron,omitzero"`
	Zone     string `json:"zone"`   // an IANA name
	Missed   string `json:"missed"` // MissedAll or MissedLatest
}

// The values of Schedule.Missed.
const (
	MissedAll    = "all"    // run every missed time, in order
	MissedLatest = "latest" // run only the last
)

// placeholderCron has as few times as an expression can. A worker that does not know Schedule.Extended starts the times
// of Schedule.Cron while a newer worker is live, so a wider expression would run the job on other days.
const placeholderCron = "0 0 29 2 *"

// NewSchedule returns the stored form of a schedule. An empty zone is UTC.
func NewSchedule(expression, zone, missed string) Schedule {
	s := Schedule{Cron: expression, Zone: cmp.Or(zone, "UTC"), Missed: missed}
	if fields := strings.Fields(expression); len(fields) == 5 && strings.ContainsAny(fields[2]+fields[4], "#Ll") { // no weekday's name has an L
		s.Cron, s.Extended = placeholderCron, expression
	}
	return s
}

// Expression returns the cron expression as its handler declares it.
func (s Schedule) Expression() string { return cmp.Or(s.Extended, s.Cron) }
