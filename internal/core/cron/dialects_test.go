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
	"oneeffect/internal/decode/jq"
	"oneeffect/test/support/prose"
)

// rejection returns the error for an expression, or "".
func rejection(expression string, in cron.Language) string {
	if err := cron.Check(expression, in); err != nil {
		return err.Error()
	}
	return ""
}

func TestCheck_NamesTheCause(t *testing.T) {
	for expression, want := range map[string]string{
		"0 9 1-7 * Mon":        `both day fields & Azure Functions & Hangfire & "0 9 * * MON#1" & Kubernetes & either & MissedAll & Local`,
		"0 9 */2 * 1":          "both day fields & starts with *",
		"0 9 1-31 * 1":         `both day fields & "0 9 * * MON"`,
		"0 9 L * FRI#4":        `both day fields & "0 9 L * *" & Local`,
		"0 9 1-7 * FRI-MON":    "both day fields & MON-FRI",
		"0 9 13 * 1/2":         "both day fields & 1/2 & include Sunday",
		"0 7 ? * 2-6":          "Quartz & MON-FRI & Hangfire & Kubernetes & TUE-SAT",
		"0 0 9 ? * 1-5":        "seconds & Quartz & SUN-THU & Hangfire & MON-FRI",
		"0 7 ? * 0-4":          `"0 7 * * SUN-THU"`,
		"0 0 9 * * *":          `first & seconds & "0 9 * * *"`,
		"0 0 22-2 * * *":       "seconds & Azure Functions & 2-22",
		"0 0 9 1-7 * Mon":      `first & seconds & both day fields & "0 9 * * MON#1"`,
		"0 9 * * ? *":          "last & year",
		"0 9 * * * 2027":       "last & year",
		"0 0 9 * * ? *":        "first & last & year",
		"0 9 ? * 2#1":          "Quartz & MON#1 & TUE#1",
		"0 9 LW * ?":           `"0 9 * * *" & Local`,
		"61 9 1-7 * Mon":       "61 & maximum",
		"0 9 1-7 * Moon":       "Moon & @daily",
		"0 9 * * * /bin/clean": "found 6 & @daily",
		"TZ=UTC 0 9 * * *":     "zone",
	} {
		plain := strings.NewReplacer("#", "_").Replace // to prose.Names, #1 is a dead letter
		if got := rejection(expression, cron.Go); !prose.Names(plain(got), plain(want)) {
			t.Errorf("%q: got %q, want it to name %s", expression, got, want)
		}
	}
}

func TestCheck_AcceptsWhatIsUnambiguous(t *testing.T) {
	for _, expression := range []string{
		"@weekly", "0 9 * * 1-5", "0 9 1-7 * *", "0 9 ? JUL MON-WED", "0 9 1 * ?", "0 9 */1 * 1", "0 9 ? * */2", "0 22-2 * * *",
		"0 9 L * ?", "0 9 L-3 * *", "0 9 * * 1#1", "0 9 ? * MON#1,FRI#3", "0 9 ? * FRIL",
	} {
		if got := rejection(expression, cron.Go); got != "" {
			t.Errorf("%q: %s", expression, got)
		}
	}
}

var (
	suggestedExpression = regexp.MustCompile(`write ("[^"]+")`)
	suggestedGo         = regexp.MustCompile(`unless (due\..*)`)
	suggestedJQ         = regexp.MustCompile(`when: '(.*)'`)
)

func daysLeft(t time.Time) int {
	return time.Date(t.Year(), t.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day() - t.Day()
}

func on(t time.Time, days ...time.Weekday) bool { return slices.Contains(days, t.Weekday()) }

type days = func(time.Time) bool

// meant has the days of expressions, by a word of the sentence that advises on them. H stands for the hour.
var meant = map[string]map[string]days{
	"30 H 1-7 * Mon": {
		"Azure Functions": func(t time.Time) bool { return t.Day() <= 7 && on(t, time.Monday) },
		"Kubernetes":      func(t time.Time) bool { return t.Day() <= 7 || on(t, time.Monday) },
	},
	"0 30 H 13 * 5-7": {
		"Hangfire": func(t time.Time) bool { return t.Day() == 13 && on(t, time.Friday, time.Saturday, time.Sunday) },
		"crontab":  func(t time.Time) bool { return t.Day() == 13 || on(t, time.Friday, time.Saturday, time.Sunday) },
	},
	"0 30 H ? * 2-6": {
		"Quartz":   func(t time.Time) bool { return !on(t, time.Saturday, time.Sunday) },
		"Hangfire": func(t time.Time) bool { return !on(t, time.Sunday, time.Monday) },
	},
	"30 H ? * 6L": {
		"Quartz":   func(t time.Time) bool { return daysLeft(t) < 7 && on(t, time.Friday) },
		"Hangfire": func(t time.Time) bool { return daysLeft(t) < 7 && on(t, time.Saturday) },
	},
	"30 H 8-14,29-31 * 1,3": {"Hangfire": func(t time.Time) bool {
		return ((t.Day()+6)/7 == 2 || t.Day() > 28) && on(t, time.Monday, time.Wednesday)
	}},
	"30 H L * FRI":        {"Hangfire": func(t time.Time) bool { return daysLeft(t) == 0 && on(t, time.Friday) }},
	"30 H ? * 7,1,wed":    {"Quartz": func(t time.Time) bool { return on(t, time.Saturday, time.Sunday, time.Wednesday) }},
	"30 H ? * 2/2 *":      {"Quartz": func(t time.Time) bool { return on(t, time.Monday, time.Wednesday, time.Friday) }},
	"30 H ? * 6#3,1":      {"Quartz": func(t time.Time) bool { return (t.Day()+6)/7 == 3 && on(t, time.Friday) || on(t, time.Sunday) }},
	"0 30 H L-3 * ? 2028": {"write": func(t time.Time) bool { return daysLeft(t) == 3 }},
	"0 30 H L-27 * ?":     {"write": func(t time.Time) bool { return daysLeft(t) == 27 }},
	"0 30 H * * sun#L":    {"write": func(t time.Time) bool { return daysLeft(t) < 7 && on(t, time.Sunday) }},
	"0 30 H ? * WED#5":    {"write": func(t time.Time) bool { return t.Day() > 28 && on(t, time.Wednesday) }},
}

// The suggested expression and check select the days of a leap year that were meant, also where the date in UTC is another.
func TestCheck_AdviceYieldsTheDaysThatWereMeant(t *testing.T) {
	for _, at := range []struct{ zone, hour string }{{"UTC", "9"}, {"Europe/Berlin", "0"}, {"America/New_York", "23"}, {"America/Santiago", "0"}} {
		zone, err := time.LoadLocation(at.zone)
		if err != nil {
			t.Fatal(err)
		}
		for form, meanings := range meant {
			for word, isMeant := range meanings {
				for _, in := range []cron.Language{cron.Go, cron.YAML} {
					sentences := strings.Split(rejection(strings.Replace(form, "H", at.hour, 1), in), ". ")
					advice := sentences[max(slices.IndexFunc(sentences, func(s string) bool { return strings.Contains(s, word) }), 0)]
					got, want := follow(t, advice, zone, in), datesOf2028(isMeant)
					if len(want) == 0 || !slices.Equal(got, want) {
						t.Errorf("%s in %s, after %s\n got %v\nwant %v", form, zone, advice, got, want)
					}
				}
			}
		}
	}
}

func datesOf2028(selected days) (dates []string) {
	for day := time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC); day.Year() == 2028; day = day.AddDate(0, 0, 1) {
		if selected(day) {
			dates = append(dates, day.Format(time.DateOnly))
		}
	}
	return dates
}

// follow returns the local dates in 2028 on which a handler that follows the advice does its work.
func follow(t *testing.T, advice string, zone *time.Location, in cron.Language) (dates []string) {
	t.Helper()
	quoted := suggestedExpression.FindStringSubmatch(advice)
	if quoted == nil {
		t.Fatalf("no expression in %q", advice)
	}
	expression := strings.Trim(quoted[1], `"`)
	if again := rejection(expression, in); again != "" {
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
			result, err := condition.Eval(t.Context(), map[string]any{"due": due.In(zone).Format(time.RFC3339)})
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
		if len(e.Args) == 2 { // slices.Contains
			list, _ := e.Args[0].(*ast.CompositeLit)
			return reflect.ValueOf(slices.ContainsFunc(list.Elts, func(item ast.Expr) bool { return evaluate(item, due).Equal(evaluate(e.Args[1], due)) }))
		}
		return evaluate(e.Fun, due).Call(nil)[0]
	case *ast.BinaryExpr:
		x, y := evaluate(e.X, due), evaluate(e.Y, due)
		switch e.Op {
		case token.LOR:
			return reflect.ValueOf(x.Bool() || y.Bool())
		case token.EQL:
			return reflect.ValueOf(x.Equal(y))
		}
	}
	panic("unsupported Go")
}

// Check rejects what Parse rejects, and suggests only expressions that it accepts.
func FuzzCheck(f *testing.F) {
	for form := range meant {
		f.Add(strings.Replace(form, "H", "9", 1))
	}
	f.Add("0 9 ? * 9L")
	f.Add("0 9 30 2 ,MON,")
	f.Fuzz(func(t *testing.T, expression string) {
		advice := rejection(expression, cron.YAML)
		if _, err := cron.Parse(expression, ""); err != nil && advice == "" {
			t.Errorf("%q: Check accepts it, and Parse returns %v", expression, err)
		}
		for _, quoted := range suggestedExpression.FindAllStringSubmatch(advice, -1) {
			again := rejection(strings.Trim(quoted[1], `"`), cron.Go)
			if again != "" && !strings.Contains(expression, "write") && !strings.Contains(quoted[1], `\`) {
				t.Errorf("after %s\n%s", advice, again)
			}
		}
	})
}
