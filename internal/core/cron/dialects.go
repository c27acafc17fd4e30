package cron

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The fields of an expression.
const (
	minuteField = iota
	hourField
	dayField
	monthField
	weekdayField
	fieldCount
)

const (
	eitherDay    = "Azure Functions requires both day fields to match, but here a day matches if either does"
	quartzSunday = "Quartz, where ? comes from, counts Sunday as 1, but here Monday is 1"
)

var (
	anyDay        = regexp.MustCompile(`(^|,)[*?](/1)?(,|$)`)
	numericDay    = regexp.MustCompile(`(^|,)\d`)
	zeroDay       = regexp.MustCompile(`(^|[,-])0+\b`)
	year          = regexp.MustCompile(`^\d{4}`)
	lastDay       = regexp.MustCompile(`^L(?:-(1?\d|2[0-7]))?$`)
	nthWeekday    = regexp.MustCompile(`^(\d|[A-Z]{3})#([1-5])$`)
	lastWeekday   = regexp.MustCompile(`^(\d|[A-Z]{3})#?L$`)
	otherDayRules = regexp.MustCompile(`#|(LW?|\dW)\b`)
)

// Review returns the error of [Parse] for an expression, or else a warning if the expression probably comes from a
// scheduler in which it means other days. Both advise a handler in the given language. An invalid zone counts as UTC.
func Review(expression, zone string, in Language) (warning string, _ error) {
	location, _ := time.LoadLocation(zone)
	h := handler{in, cmp.Or(location, time.UTC)}
	_, err := parseExpression(expression, h)
	if err != nil {
		return "", err
	}
	t := translate(strings.Fields(expression))
	if t.cause == "" {
		return "", nil
	}
	return fmt.Sprintf("cron expression %.80q %s: %s%s", expression, t.cause, t.advice(h), t.otherwise), nil
}

// translation is how to get the days that an expression means in another scheduler.
type translation struct {
	cause     string   // empty if nothing points to another scheduler
	fields    []string // an expression that matches at least those days
	check     check    // selects them, unless it is zero
	otherwise string   // what to do if the expression is meant as it is read here
}

// translate recognises the expressions of Azure Functions, Quartz and Amazon EventBridge.
func translate(fields []string) translation {
	switch n := len(fields); {
	case n == fieldCount:
		return translateDays(fields)
	case n == fieldCount+1 && (fields[dayField] == "?" || fields[weekdayField] == "?" || year.MatchString(fields[fieldCount])):
		return shortened(n, fields[:fieldCount], "drop the last, which is the year")
	case n == fieldCount+1:
		return shortened(n, fields[1:], "drop the first, because a schedule has no seconds")
	case n == fieldCount+2:
		return shortened(n, fields[1:n-1], "drop the first and the last, which are the seconds and the year")
	}
	return translation{}
}

// shortened translates the five fields that remain of an expression with more.
func shortened(found int, fields []string, drop string) translation {
	t := translateDays(fields)
	if !strings.Contains(t.cause, eitherDay) {
		drop += " (" + eitherDay + ")"
	}
	if t.cause != "" {
		drop += ". The rest " + t.cause
	}
	t.cause = fmt.Sprintf("must have 5 fields, found %d: %s", found, drop)
	return t
}

// translateDays translates five fields.
func translateDays(fields []string) translation {
	day, weekday := strings.ToUpper(fields[dayField]), strings.ToUpper(fields[weekdayField])
	with := func(day, weekday string) []string {
		return []string{fields[minuteField], fields[hourField], day, fields[monthField], weekday}
	}
	quartz := day == "?" && numericDay.MatchString(weekday) && !zeroDay.MatchString(weekday) // Quartz has no weekday 0
	unsupported := "has L, W or #, which is invalid here"
	if quartz {
		unsupported += " (" + quartzSunday + ")"
	}
	last, nth, final := lastDay.FindStringSubmatch(day), nthWeekday.FindStringSubmatch(weekday), lastWeekday.FindStringSubmatch(weekday)
	switch {
	case last != nil && anyDay.MatchString(weekday):
		before, _ := strconv.Atoi(last[1]) // 0 for a plain L
		return translation{cause: unsupported, fields: with(fmt.Sprintf("%d-%d", 28-before, 31-before), "*"), check: firstOfMonthIn(before + 1)}
	case nth != nil && anyDay.MatchString(day) && weekdays(nth[1], quartz) != nil:
		week, _ := strconv.Atoi(nth[2]) // one digit
		return translation{cause: unsupported, fields: with(fmt.Sprintf("%d-%d", 7*week-6, min(7*week, 31)), "*"), check: onWeekdays(weekdays(nth[1], quartz))}
	case final != nil && anyDay.MatchString(day):
		return translation{cause: unsupported, fields: with("*", names(weekdays(final[1], quartz))), check: inLastWeek}
	case otherDayRules.MatchString(day + " " + weekday):
		return translation{cause: unsupported, fields: with("*", "*"), check: ownCheck}
	case weekdays(weekday, quartz) == nil:
		// The field is invalid, which the library reports.
	case day == "?" && numericDay.MatchString(weekday):
		return translation{
			cause: "has ? and a numeric weekday. " + quartzSunday, fields: with("*", names(weekdays(weekday, quartz))),
			otherwise: ". If you do mean " + names(weekdays(weekday, false)) + ", replace ? with *",
		}
	case !anyDay.MatchString(day) && !anyDay.MatchString(weekday):
		return translation{
			cause: "restricts both day fields. " + eitherDay, fields: with(day, "*"), check: onWeekdays(weekdays(weekday, false)),
			otherwise: ". If you do mean either, there is nothing to do",
		}
	}
	return translation{fields: fields}
}

// advice returns what to write. It never suggests an invalid expression.
func (t translation) advice(h handler) string {
	expression := strings.Join(t.fields, " ")
	readings, err := parseFields(expression)
	if err != nil {
		return syntax
	}
	if t.check == (check{}) {
		return fmt.Sprintf("write %q", expression)
	}
	return fmt.Sprintf("write %q, and %s", expression, h.apply(t.check, readings.Hour))
}

// weekdays returns the days that a field matches, in order, or nil if it is invalid. With quartz, Sunday's number is 1.
func weekdays(field string, quartz bool) (days []time.Weekday) {
	for part := range strings.FieldsFuncSeq(field, func(r rune) bool { return r == ',' }) {
		readings, err := parseFields("0 0 * * " + part)
		if err != nil {
			return nil
		}
		for day := range time.Weekday(7) {
			number := day
			if quartz && numericDay.MatchString(part) {
				number = (day + 1) % 7
			}
			if readings.Dow&(1<<number) != 0 {
				days = append(days, day)
			}
		}
	}
	slices.Sort(days)
	return slices.Compact(days)
}

// names returns the field that matches the given days, which are in order.
func names(days []time.Weekday) string {
	var all []string
	for _, day := range days {
		all = append(all, strings.ToUpper(day.String()[:3]))
	}
	if last := len(days) - 1; last > 1 && int(days[last]-days[0]) == last {
		return all[0] + "-" + all[last]
	}
	return strings.Join(all, ",")
}
