package cron

import (
	"fmt"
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
type check struct{ inGo, inJQ string }

var ownCheck = check{inGo: "due is a day that you mean", inJQ: "a condition on .due"}

func onWeekdays(days []time.Weekday) check {
	var inGo, inJQ []string
	for _, day := range days {
		inGo, inJQ = append(inGo, "due.Weekday() == time."+day.String()), append(inJQ, strconv.Quote(day.String()))
	}
	return check{strings.Join(inGo, " || "), `.due[:10] | strptime("%Y-%m-%d") | strftime("%A") | IN(` + strings.Join(inJQ, ", ") + ")"}
}

// orOnDays returns a check that also passes on some days of the month. days has a bit for each.
func (c check) orOnDays(days uint64) check {
	var numbers []string
	for day := 1; day <= 31; day++ {
		if days&(1<<day) != 0 {
			numbers = append(numbers, strconv.Itoa(day))
		}
	}
	list := strings.Join(numbers, ", ")
	return check{fmt.Sprintf("%s || slices.Contains([]int{%s}, due.Day())", c.inGo, list), fmt.Sprintf("(%s) or (.due[8:10] | tonumber | IN(%s))", c.inJQ, list)}
}

// advice returns how a handler applies the check. It must run every missed time, or one that fails the check could
// replace one that passes.
func (c check) advice(in Language) string {
	if in == Go {
		return "pass MissedAll, and let the handler set due := Payload.Local() and return at once unless " + c.inGo
	}
	return "set missed: all, and put the handler's requests under steps, each with when: '" + c.inJQ + "'" +
		" (first let a running occurrence end on the release and handler that started it, or the new steps strand it)"
}
