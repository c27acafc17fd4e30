package cron

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	gocron "github.com/netresearch/go-cron"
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

var (
	anyDay         = regexp.MustCompile(`(^|,)[*?](/1)?(,|$)`)
	numericDay     = regexp.MustCompile(`(^|[,-])\d`)
	zeroDay        = regexp.MustCompile(`(^|[,-])0+(\D|$)`)
	year           = regexp.MustCompile(`^\d{4}`)
	weekdayOfMonth = regexp.MustCompile(`^(\d+|[A-Z]{3})(#\w+|L)$`)
	nearestWeekday = regexp.MustCompile(`[L\d]W\b`)
	valueRange     = regexp.MustCompile(`\b(\d+|[A-Z]{3})-(\d+|[A-Z]{3})\b`)
	openStep       = regexp.MustCompile(`(?:^|,)(\w+/\d+)`)
)

// Check returns an error unless a handler may declare the expression. It rejects what [Parse] rejects, and what means
// different days in different schedulers. The error tells a handler in the given language how to get each meaning.
func Check(expression string, in Language) error {
	_, err := parseExpression(expression)
	if len(expression) > gocron.MaxSpecLength || strings.Contains(expression, "TZ=") {
		return err
	}
	fields := strings.Fields(expression)
	t := translate(fields)
	advice := t.advice(in)
	switch {
	case t.cause == "", len(advice) == 0 && len(fields) == fieldCount && err != nil:
		return err
	case len(advice) == 0:
		advice = []string{"Instead, " + syntax}
	}
	return fmt.Errorf("cron expression %.80q %s", expression, strings.Join(slices.Concat([]string{t.cause}, advice, t.notes), ". "))
}

// translation is how to get the days that an expression means in other schedulers.
type translation struct {
	cause    string // empty if the expression means the same days everywhere
	meanings []meaning
	notes    []string
}

// meaning is the days on which some schedulers run an expression.
type meaning struct {
	description string
	fields      []string // an expression that matches at least those days
	check       check    // selects them, unless it is zero
}

// translate recognises the expressions of Azure Functions, Hangfire, Quartz and Amazon EventBridge.
func translate(fields []string) translation {
	switch n := len(fields); {
	case n == fieldCount:
		return translateFields(fields)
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
	t := translateFields(fields)
	if t.cause != "" {
		drop += ". The rest " + t.cause
	}
	t.cause = fmt.Sprintf("must have 5 fields, found %d: %s", found, drop)
	return t
}

// translateFields translates five fields.
func translateFields(fields []string) translation {
	day, weekday := strings.ToUpper(fields[dayField]), strings.ToUpper(fields[weekdayField])
	on := func(description, day, weekday string, c check) meaning {
		return meaning{description, []string{fields[minuteField], fields[hourField], day, fields[monthField], weekday}, c}
	}
	t := translation{notes: rangeNotes(fields)}
	days, err := parseFields("0 0 " + day + " * *")
	switch {
	case nearestWeekday.MatchString(day):
		t.cause, t.meanings = "has W, which is not supported", []meaning{on("To select such days", "*", "*", ownCheck)}
	case err != nil || weekdayNames(weekday, false) == "":
		// A day field is invalid, which the library reports.
	case day == "?" && numericDay.MatchString(weekday):
		t.cause = "has ? and a numeric weekday, which schedulers count differently"
		if !zeroDay.MatchString(weekday) { // Quartz has no weekday 0
			t.meanings = []meaning{on("In Quartz, Sunday is 1: for that", "*", weekdayNames(weekday, true), check{})}
		}
		t.meanings = append(t.meanings, on("In Hangfire and Kubernetes, Monday is 1: for that", "*", weekdayNames(weekday, false), check{}))
	case !anyDay.MatchString(day) && !anyDay.MatchString(weekday):
		both := on("Azure Functions and Hangfire require both to match: for that", day, "*", ownCheck)
		either := on("Kubernetes and crontab run on either day: for that", "*", "*", ownCheck)
		if plain := weekdays(weekday, false); !strings.ContainsAny(weekday, "#L") {
			both.check = onWeekdays(plain)
			if len(days.DomConstraints) == 0 {
				either.check = both.check.orOnDays(days.Dom)
			}
			if nth := inWeeks(plain, days); nth != "" {
				both = on(both.description, "*", nth, check{})
			}
		}
		t.cause, t.meanings = "restricts both day fields, which schedulers combine differently", []meaning{both, either}
		if day[0] == '*' || weekday[0] == '*' {
			t.notes = append(t.notes, "With a day field that starts with *, crontab requires both too")
		}
	default:
		t.meanings = []meaning{{description: "So", fields: fields}}
	}
	return t
}

// advice returns a sentence for each meaning. It never suggests an invalid expression.
func (t translation) advice(in Language) (sentences []string) {
	for _, m := range t.meanings {
		expression := strings.Join(m.fields, " ")
		if _, err := parseFields(expression); err != nil {
			continue
		}
		sentence := fmt.Sprintf("%s, write %q", m.description, expression)
		if m.check != (check{}) {
			sentence += ", " + m.check.advice(in)
		}
		sentences = append(sentences, sentence)
	}
	return sentences
}

// rangeNotes describes the ranges and steps of five fields that other schedulers read differently.
func rangeNotes(fields []string) (notes []string) {
	for _, r := range valueRange.FindAllStringSubmatch(strings.ToUpper(strings.Join(fields, " ")), -1) {
		if valueOf(r[1]) > valueOf(r[2]) {
			notes = append(notes, fmt.Sprintf("The range %s wraps around here, but Azure Functions reads it as %s-%s", r[0], r[2], r[1]))
		}
	}
	for _, step := range openStep.FindAllStringSubmatch(strings.ToUpper(fields[weekdayField]), -1) {
		if first, _, _ := strings.Cut(step[1], "/"); valueOf(first) > 0 && slices.Contains(weekdays(step[1], false), time.Sunday) {
			notes = append(notes, fmt.Sprintf("The weekdays %s include Sunday here, but not in Azure Functions or Kubernetes", step[1]))
		}
	}
	return notes
}

var (
	weekdayOrder = strings.Fields("SUN MON TUE WED THU FRI SAT")
	monthOrder   = strings.Fields("JAN FEB MAR APR MAY JUN JUL AUG SEP OCT NOV DEC")
)

// valueOf returns the value of a number, or of the name of a weekday or month.
func valueOf(text string) int {
	number, _ := strconv.Atoi(text) // 0 for a name
	return max(number, slices.Index(weekdayOrder, text), slices.Index(monthOrder, text)+1)
}

// inWeeks returns the weekday field for those weekdays that fall on the days, if these are whole weeks of a month
// such as 1-7. Otherwise it returns "".
func inWeeks(plain []time.Weekday, days *gocron.SpecSchedule) string {
	switch {
	case len(days.DomConstraints) > 0:
		return ""
	case days.Dom&everyDay == everyDay:
		return names(plain)
	}
	var parts []string
	for week := range 5 {
		whole := uint64(0b1111111) << (1 + 7*week) & everyDay
		switch days.Dom & whole {
		case 0:
		case whole:
			for _, day := range plain {
				parts = append(parts, fmt.Sprintf("%s#%d", weekdayOrder[day], week+1))
			}
		default:
			return ""
		}
	}
	return strings.Join(parts, ",")
}

// weekdayNames returns a weekday field with names instead of numbers, or "" if it is invalid. With quartz, Sunday's number is 1.
func weekdayNames(field string, quartz bool) string {
	if _, err := parseFields("0 0 * * " + field); err != nil {
		return ""
	}
	var plain, parts []string
	for part := range strings.SplitSeq(field, ",") {
		if m := weekdayOfMonth.FindStringSubmatch(part); m != nil {
			parts = append(parts, names(weekdays(m[1], quartz))+m[2])
		} else {
			plain = append(plain, part)
		}
	}
	if days := weekdays(strings.Join(plain, ","), quartz); days != nil {
		parts = slices.Insert(parts, 0, names(days))
	}
	return strings.Join(parts, ",")
}

// weekdays returns the days that a field matches in every week, in order, or nil if it is invalid. With quartz,
// Sunday's number is 1.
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
		all = append(all, weekdayOrder[day])
	}
	if last := len(days) - 1; last > 1 && int(days[last]-days[0]) == last {
		return all[0] + "-" + all[last]
	}
	return strings.Join(all, ",")
}
