package cron

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
	"time"
)

// Language is what a schedule's handler is written in.
type Language int

// The values of Language.
const (
	Go Language = iota
	YAML
)

// check is a condition with which a handler selects days that no expression can.
type check struct {
	inGo  string // about due, the scheduled time in the schedule's zone
	inJQ  string // about a number of seconds that has, in UTC, the date that is "ahead" days after due
	ahead int
}

var (
	inLastWeek = check{"due.AddDate(0, 0, 7).Month() != due.Month()", `strftime("%d") <= "07"`, 7}
	ownCheck   = check{inGo: "due is the day that you mean"}
)

func firstOfMonthIn(days int) check {
	return check{fmt.Sprintf("due.AddDate(0, 0, %d).Day() == 1", days), `strftime("%d") == "01"`, days}
}

func onWeekdays(days []time.Weekday) check {
	var inGo, inJQ []string
	for _, day := range days {
		inGo, inJQ = append(inGo, "due.Weekday() == time."+day.String()), append(inJQ, strconv.Quote(day.String()))
	}
	return check{inGo: strings.Join(inGo, " || "), inJQ: `strftime("%A") | IN(` + strings.Join(inJQ, ", ") + ")"}
}

// handler is what advice depends on. The zero value is a handler in Go.
type handler struct {
	language Language
	zone     *time.Location
}

// apply returns how the handler applies a check. hours has a bit for each hour of its expression. The handler must run
// every missed time, or one that fails the check could replace one that passes.
func (h handler) apply(c check, hours uint64) string {
	inGo := "pass MissedAll. Due is in UTC, so let the handler set due := Due.In(the schedule's zone), and return at once unless " + c.inGo
	if h.language == Go {
		return inGo
	}
	offset, found := dateOffset(h.zone, hours)
	if !found || c.inJQ == "" {
		return "move the handler to Go. There, " + inGo
	}
	seconds := "fromdate"
	if offset != 0 {
		seconds += fmt.Sprintf(" + %d", offset)
	}
	if c.ahead != 0 {
		seconds += fmt.Sprintf(" + %d * 86400", c.ahead)
	}
	return fmt.Sprintf("set missed: all. Put the handler's requests under steps, each with when: '.payload.due | %s | %s'", strings.Replace(seconds, "+ -", "- ", 1), c.inJQ)
}

// dateOffset returns seconds that, added to a time in one of the given hours of a zone, give its local date in UTC all year.
// jq needs that, because it has no zones. There is none if daylight saving moves both the first and the last hour past midnight.
func dateOffset(zone *time.Location, hours uint64) (seconds int, found bool) {
	now := time.Now().In(zone)
	_, least := now.Zone()
	most := least
	for week := range 53 {
		_, offset := now.AddDate(0, 0, 7*week).Zone()
		least, most = min(least, offset), max(most, offset)
	}
	hours &= everyHour
	if free := 24 - bits.Len64(hours); most-least <= free*3600 {
		return most, true
	}
	return least, most-least <= bits.TrailingZeros64(hours)*3600
}
