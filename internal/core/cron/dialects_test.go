package cron_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/cron"
	"oneeffect/internal/queue/jq"
	"oneeffect/test/support/prose"
)

// review returns the warning or the error for an expression, after a word that tells which.
func review(expression, zone string, in cron.Language) string {
	warning, err := cron.Review(expression, zone, in)
	switch {
	case err != nil:
		return "error: " + err.Error()
	case warning != "":
		return "warning: " + warning
	}
	return ""
}

func TestReview_NamesTheCause(t *testing.T) {
	for expression, want := range map[string]string{
		"0 9 1-7 * Mon":        "warning & both day fields & Azure Functions & MissedAll & UTC",
		"0 9 */2 * 1":          "warning & both day fields",
		"0 9 1-31 * 1":         "warning & both day fields",
		"0 7 ? * 2-6":          "warning & Quartz & MON-FRI & TUE-SAT",
		"0 7 ? * 0-4":          `warning & "0 7 * * SUN-THU"`,
		"0 0 9 * * *":          `error & first & seconds & Azure Functions & both day fields & "0 9 * * *"`,
		"0 0 9 1-7 * Mon":      "error & first & seconds & Azure Functions & both day fields",
		"0 9 * * ? *":          "error & last & year",
		"0 9 * * * 2027":       "error & last & year",
		"0 0 9 * * ? *":        "error & first & last & year",
		"0 9 ? * 2#1":          "error & Quartz & Monday",
		"0 9 LW * ?":           `error & "0 9 * * *" & Due`,
		"0 9 ? * MON#1,FRI#3":  `error & "0 9 * * *" & Due`,
		"61 9 1-7 * Mon":       "error & 61 & maximum",
		"0 9 1-7 * Moon":       "error & Moon & @daily",
		"0 9 * * * /bin/clean": "error & found 6 & @daily",
	} {
		if got := review(expression, "", cron.Go); !prose.Names(got, want) {
			t.Errorf("%q: got %q, want it to name %s", expression, got, want)
		}
	}
}

func TestReview_AcceptsWhatMeansTheSameEverywhere(t *testing.T) {
	for _, expression := range []string{"@weekly", "0 9 * * 1-5", "0 9 1-7 * *", "0 9 ? JUL MON-WED", "0 9 1 * ?", "0 9 */1 * 1", "0 9 ? * */2"} {
		if got := review(expression, "", cron.Go); got != "" {
			t.Errorf("%q: %s", expression, got)
		}
	}
}

func TestReview_SendsAYAMLHandlerToGoIfJQCannotTellTheDay(t *testing.T) {
	for _, expression := range []string{"0 * L * ?", "0 9 LW * ?"} {
		got := review(expression, "Europe/Berlin", cron.YAML)
		if !prose.Names(got, "Go") || suggestedJQ.MatchString(got) {
			t.Errorf("%q: %s", expression, got)
		}
	}
}

var (
	suggestedExpression = regexp.MustCompile(`write ("[^"]+")`)
	suggestedGo         = regexp.MustCompile(`unless (due\..*?)(\. |$)`)
	suggestedJQ         = regexp.MustCompile(`when: '(.*)'`)
)

func daysLeft(t time.Time) int {
	return time.Date(t.Year(), t.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day() - t.Day()
}

func on(t time.Time, days ...time.Weekday) bool { return slices.Contains(days, t.Weekday()) }

// meant has the days of expressions in the scheduler that they come from. H stands for the hour.
var meant = map[string]func(time.Time) bool{
	"30 H 1-7 * Mon":      func(t time.Time) bool { return t.Day() <= 7 && on(t, time.Monday) },
	"0 30 H 13 * 5-7":     func(t time.Time) bool { return t.Day() == 13 && on(t, time.Friday, time.Saturday, time.Sunday) },
	"0 30 H ? * 2-6":      func(t time.Time) bool { return !on(t, time.Saturday, time.Sunday) },
	"30 H ? * 7,1,wed":    func(t time.Time) bool { return on(t, time.Saturday, time.Sunday, time.Wednesday) },
	"30 H ? * 2/2 *":      func(t time.Time) bool { return on(t, time.Monday, time.Wednesday, time.Friday) },
	"30 H L * *":          func(t time.Time) bool { return daysLeft(t) == 0 },
	"0 30 H L-3 * ? 2028": func(t time.Time) bool { return daysLeft(t) == 3 },
	"30 H L-27 * ?":       func(t time.Time) bool { return daysLeft(t) == 27 },
	"30 H ? * 6L":         func(t time.Time) bool { return daysLeft(t) < 7 && on(t, time.Friday) },
	"30 H * * sun#L":      func(t time.Time) bool { return daysLeft(t) < 7 && on(t, time.Sunday) },
	"30 H ? * 6#3":        func(t time.Time) bool { return (t.Day()+6)/7 == 3 && on(t, time.Friday) },
	"30 H * * 1#1":        func(t time.Time) bool { return t.Day() <= 7 && on(t, time.Monday) },
	"30 H ? * WED#5":      func(t time.Time) bool { return t.Day() > 28 && on(t, time.Wednesday) },
}

// The suggested expression and check select the days of a leap year that were meant, also where the date in UTC is another.
func TestReview_AdviceYieldsTheDaysThatWereMeant(t *testing.T) {
	for form, isMeant := range meant {
		for _, at := range []struct{ zone, hour string }{{"UTC", "9"}, {"Europe/Berlin", "0"}, {"America/New_York", "23"}, {"America/Santiago", "0"}} {
			zone, err := time.LoadLocation(at.zone)
			if err != nil {
				t.Fatal(err)
			}
			var want []string
			for day := time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC); day.Year() == 2028; day = day.AddDate(0, 0, 1) {
				if isMeant(day) {
					want = append(want, day.Format(time.DateOnly))
				}
			}
			for _, in := range []cron.Language{cron.Go, cron.YAML} {
				advice := review(strings.Replace(form, "H", at.hour, 1), at.zone, in)
				got := follow(t, advice, zone, in)
				if len(want) == 0 || !slices.Equal(got, want) {
					t.Errorf("in %s, after %s\n got %v\nwant %v", zone, advice, got, want)
				}
			}
		}
	}
}

// follow returns the local dates in 2028 on which a handler that follows the advice does its work.
func follow(t *testing.T, advice string, zone *time.Location, in cron.Language) (dates []string) {
	t.Helper()
	quoted := suggestedExpression.FindStringSubmatch(advice)
	if quoted == nil {
		t.Fatalf("no expression in %q", advice)
	}
	expression := strings.Trim(quoted[1], `"`)
	if again := review(expression, zone.String(), in); again != "" {
		t.Fatalf("after %s\n%s", advice, again)
	}
	times, passes := parse(t, expression, zone.String()), suggestedCheck(t, advice, zone, in)
	for due := times.Next(time.Date(2027, 12, 31, 23, 59, 0, 0, zone)); due.In(zone).Year() == 2028; due = times.Next(due) {
		if passes(due) {
			dates = append(dates, due.In(zone).Format(time.DateOnly))
		}
	}
	return dates
}

// suggestedCheck compiles the condition that the advice has for the language, if any.
func suggestedCheck(t *testing.T, advice string, zone *time.Location, in cron.Language) func(due time.Time) bool {
	if source := suggestedGo.FindStringSubmatch(advice); source != nil && in == cron.Go {
		condition, err := parser.ParseExpr(source[1])
		if err != nil {
			t.Fatalf("%s: %v", advice, err)
		}
		return func(due time.Time) bool { return evaluate(condition, due.In(zone)).Bool() }
	}
	if source := suggestedJQ.FindStringSubmatch(advice); source != nil && in == cron.YAML {
		condition, err := jq.Compile(source[1])
		if err != nil {
			t.Fatalf("%s: %v", advice, err)
		}
		return func(due time.Time) bool {
			result, err := condition.Eval(t.Context(), map[string]any{"payload": map[string]any{"due": due.Format(time.RFC3339)}})
			if err != nil {
				t.Fatalf("%s: %v", advice, err)
			}
			return result == true
		}
	}
	return func(time.Time) bool { return true }
}

// evaluate computes a Go expression about due. It panics at syntax that no advice has.
func evaluate(e ast.Expr, due time.Time) reflect.Value {
	switch e := e.(type) {
	case *ast.Ident:
		return map[string]reflect.Value{"due": reflect.ValueOf(due)}[e.Name]
	case *ast.BasicLit:
		n, _ := strconv.Atoi(e.Value)
		return reflect.ValueOf(n)
	case *ast.SelectorExpr:
		for day := range time.Weekday(7) {
			if e.Sel.Name == day.String() {
				return reflect.ValueOf(day)
			}
		}
		return evaluate(e.X, due).MethodByName(e.Sel.Name)
	case *ast.CallExpr:
		var arguments []reflect.Value
		for _, argument := range e.Args {
			arguments = append(arguments, evaluate(argument, due))
		}
		return evaluate(e.Fun, due).Call(arguments)[0]
	case *ast.BinaryExpr:
		x, y := evaluate(e.X, due), evaluate(e.Y, due)
		switch e.Op {
		case token.LOR:
			return reflect.ValueOf(x.Bool() || y.Bool())
		case token.EQL, token.NEQ:
			return reflect.ValueOf(x.Equal(y) == (e.Op == token.EQL))
		}
	}
	panic("unsupported Go")
}

// Review rejects what Parse rejects, and suggests only expressions that need no further advice.
func FuzzReview(f *testing.F) {
	for form := range meant {
		f.Add(strings.Replace(form, "H", "9", 1))
	}
	f.Add("0 9 ? * 9L")
	f.Add("0 9 30 2 ,MON,")
	f.Fuzz(func(t *testing.T, expression string) {
		advice := review(expression, "Europe/Berlin", cron.YAML)
		_, err := cron.Parse(expression, "")
		if strings.HasPrefix(advice, "error") != (err != nil) {
			t.Errorf("%q: Parse returns %v, and Review %s", expression, err, advice)
		}
		quoted := suggestedExpression.FindStringSubmatch(advice)
		if quoted != nil && !strings.Contains(expression, "write") && !strings.Contains(quoted[1], `\`) {
			if again := review(strings.Trim(quoted[1], `"`), "", cron.Go); again != "" {
				t.Errorf("after %s\n%s", advice, again)
			}
		}
	})
}
