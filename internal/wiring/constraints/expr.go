package constraints

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

type unit int

const (
	unitDuration unit = iota
	unitCount
	unitBytes
	unitBool
)

// expr is one side of a comparison in a constraint: a setting, or arithmetic on settings. Besides its value it
// records how it was computed, so that a violation can name the settings to change.
type expr struct {
	value    int64
	unit     unit
	formula  string // the expression with a symbol for each setting
	text     string // the expression with each setting's name and value
	operands int    // 2 for "x + y"; with several operands, text may need parentheses and is printed with the value

	symbols   []symbol
	missing   []string // the symbols whose value is unknown
	raisedBy  []string // the settings that increase the value when raised
	loweredBy []string // the settings that decrease the value when raised
}

// symbol stands for a setting in formulas.
type symbol struct{ name, meaning string }

// setting returns the expression for one setting. name is its symbol in formulas. owner, such as "the worker",
// distinguishes settings that share a symbol.
func setting[T time.Duration | int | bool](name, meaning, owner string, s Setting[T]) expr {
	a := expr{formula: name, operands: 1, symbols: []symbol{{name, meaning}}}
	switch v := any(s.Value).(type) {
	case time.Duration:
		a.value = int64(v)
	case int:
		a.value, a.unit = int64(v), unitCount
	case bool:
		a.unit = unitBool
		if v {
			a.value = 1
		}
	}
	if s.Name == "" {
		a.missing = []string{name}
		if owner != "" {
			a.missing[0] += " of " + owner
		}
		return a
	}
	a.text = s.Name + " " + a.formatValue()
	if !s.constant {
		a.raisedBy = []string{s.Name}
	}
	return a
}

// sizeSetting is like setting, for a number of bytes.
func sizeSetting(name, meaning, owner string, s Count) expr {
	a := setting(name, meaning, owner, s)
	a.unit = unitBytes
	a.text = s.Name + " " + a.formatValue()
	return a
}

// literal returns a constant operand of a constraint, as opposed to a setting.
func literal(value int64, u unit) expr {
	a := expr{value: value, unit: u, operands: 1}
	a.formula, a.text = a.formatConstant(), a.formatValue()
	return a
}

func duration(d time.Duration) expr { return literal(int64(d), unitDuration) }
func number(n int) expr             { return literal(int64(n), unitCount) }
func size(n int) expr               { return literal(int64(n), unitBytes) }

// combine starts the result of an operation on a and b, by merging their lists of the settings that they depend on. The
// caller sets the value, formula and text.
func combine(a, b expr) expr {
	return expr{
		unit: a.unit, operands: a.operands + b.operands,
		symbols:   slices.Concat(a.symbols, b.symbols),
		missing:   slices.Concat(a.missing, b.missing),
		raisedBy:  slices.Concat(a.raisedBy, b.raisedBy),
		loweredBy: slices.Concat(a.loweredBy, b.loweredBy),
	}
}

func (a expr) plus(b expr) expr {
	sum := combine(a, b)
	sum.value = a.value + b.value
	sum.formula = a.formula + " + " + b.formula
	sum.text = a.text + " + " + b.text
	return sum
}

func (a expr) minus(b expr) expr {
	formula, text := b.formula, b.text
	if b.operands > 1 {
		formula, text = "("+formula+")", "("+text+")"
	}
	b.raisedBy, b.loweredBy = b.loweredBy, b.raisedBy
	rest := combine(a, b)
	rest.value = a.value - b.value
	rest.formula = a.formula + " − " + formula
	rest.text = a.text + " minus " + text
	return rest
}

// times returns the expression n × a, where n is a count.
func (a expr) times(n expr) expr {
	formula, text := a.formula, a.text
	if a.operands > 1 {
		formula, text = "("+formula+")", "("+text+")"
	}
	product := combine(n, a)
	product.unit = a.unit
	product.value = n.value * a.value
	product.formula = n.formula + "·" + formula
	product.text = n.text + " × " + text
	return product
}

func (a expr) half() expr  { return a.divide(2, "half of ") }
func (a expr) third() expr { return a.divide(3, "a third of ") }

func (a expr) divide(n int64, text string) expr {
	if a.operands > 1 {
		a.formula, a.text = "("+a.formula+")", "("+a.text+")"
	}
	a.value /= n
	a.formula += fmt.Sprintf("/%d", n)
	a.text = text + a.text
	a.operands++
	return a
}

// longer returns the maximum of two expressions. The advice for a violation names only the larger one, because
// changing the other has no effect.
func longer(a, b expr) expr {
	both := combine(a, b)
	larger := a
	if b.value > a.value {
		larger = b
	}
	both.value, both.raisedBy, both.loweredBy = larger.value, larger.raisedBy, larger.loweredBy
	both.formula = "max(" + a.formula + ", " + b.formula + ")"
	both.text = "the longer of " + a.text + " and " + b.text
	return both
}

// shorter returns the minimum of two expressions.
func shorter(a, b expr) expr {
	both := combine(a, b)
	both.value = min(a.value, b.value)
	both.formula = "min(" + a.formula + ", " + b.formula + ")"
	both.text = "(the shorter of " + a.text + " and " + b.text + ")"
	return both
}

// define gives a compound expression a name, which replaces it in formulas. The advice for a violated constraint then
// names only the settings passed as the last arguments, because a list of every operand would not help.
func (a expr) define(name, meaning, text string, adjustable ...expr) expr {
	a.symbols = append(a.symbols, symbol{name, meaning + ": " + a.formula})
	a.formula, a.text, a.operands = name, text+" "+a.formatValue(), 1
	return a.adjustedBy(adjustable...)
}

// adjustedBy limits the advice for a violated constraint: of this expression's settings, it names only the given ones.
// Use adjustedBy to leave out a setting that also changes the other side of the inequality.
func (a expr) adjustedBy(settings ...expr) expr {
	a.raisedBy, a.loweredBy = nil, nil
	for _, s := range settings {
		a.raisedBy = append(a.raisedBy, s.raisedBy...)
	}
	return a
}

// describe returns the expression as an error message shows it.
func (a expr) describe() string {
	if a.operands == 1 {
		return a.text
	}
	return a.text + " = " + a.formatValue()
}

func (a expr) formatValue() string {
	switch a.unit {
	case unitCount:
		return strconv.FormatInt(a.value, 10)
	case unitBytes:
		switch v := a.value; {
		case v != 0 && v%(1<<20) == 0:
			return fmt.Sprintf("%d MiB", v>>20)
		case v != 0 && v%(1<<10) == 0:
			return fmt.Sprintf("%d KiB", v>>10)
		}
		return fmt.Sprintf("%d B", a.value)
	case unitBool:
		if a.value != 0 {
			return "on"
		}
		return "off"
	}
	return formatDuration(time.Duration(a.value))
}

// formatConstant formats the value for a formula, where long durations are in days.
func (a expr) formatConstant() string {
	if a.unit == unitDuration {
		return formatDays(time.Duration(a.value))
	}
	return a.formatValue()
}

// formatDuration formats d as a flag value, without trailing zero units.
func formatDuration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// formatDays formats a duration, in days if it is at least two days. Flags do not accept that form.
func formatDays(d time.Duration) string {
	if d < 2*day {
		return formatDuration(d)
	}
	text := fmt.Sprintf("%dd", d/day)
	if rest := d % day; rest > 0 {
		text += formatDuration(rest)
	}
	return text
}
