package rule_test

import (
	"errors"
	"strings"
	"testing"

	"oneeffect/emulator/servicebus/rule"
)

// A missing property is unknown (rule/R1), and NOT, AND and OR use three-valued logic (rule/R2). Names ignore
// case, but values do not (rule/R3). A null property satisfies both IS NULL and EXISTS (rule/R4).
func TestSQLFilter_Match(t *testing.T) {
	for expression, want := range map[string]bool{
		"1=1": true, "1=0": false, "1 <> 2": true, "1 != 1": false, "TRUE = true": true, "true = FALSE": false,

		// Property names are case-insensitive and values are case-sensitive. A name without a prefix means user.NAME.
		"color = 'blue'": true, "COLOR = 'blue'": true, "Color = 'Blue'": false, "user.color = 'blue'": true, "USER.Color = 'blue'": true,
		"sys.Label = 'order'": true, "SYS.label = 'order'": true, "Label = 'order'": false, "[color] = 'blue'": true, `"color" = 'blue'`: true,
		"[50% off] = 'yes'": true, "[a.b] = 'dotted'": true, "user.[a.b] = 'dotted'": true, "sys.CorrelationId = 'c''1'": true,
		"property('COLOR') = 'blue'": true, "p('co' + 'lor') = 'blue'": true, "p(missing) = 'blue'": false,

		// A missing property is unknown, and so is any expression that uses it.
		"missing = 1": false, "missing <> 1": false, "NOT missing = 1": false, "missing + 1 > 0": false, "-missing < 0": false,
		"missing LIKE '%'": false, "missing NOT LIKE '%'": false, "missing IN (1)": false, "missing NOT IN (1)": false,
		"color LIKE missing": false, "color LIKE 'b%' ESCAPE missing": false, "nothing = NULL": false, "nothing <> 1": false,

		// Three-valued logic.
		"missing = 1 OR 1=1": true, "1=1 OR missing = 1": true, "missing = 1 OR 1=0": false, "1=0 OR missing = 1": false,
		"NOT (missing = 1 AND 1=0)": true, "NOT (1=0 AND missing = 1)": true, "NOT (missing = 1 AND 1=1)": false, "NOT (1=1 AND missing = 1)": false,
		"NOT (missing = 1 OR missing = 2)": false, "NOT NOT 1=1": true, "NOT 1=1 OR 1=1": true, "NOT (1=1 OR 1=1)": false,
		"1=0 AND 1=0 OR 1=1": true, "1=1 OR 1=0 AND 1=0": true, "(1=1 OR 1=0) AND 1=0": false,

		// IS NULL and EXISTS.
		"missing IS NULL": true, "nothing IS NULL": true, "color IS NULL": false, "missing IS NOT NULL": false, "nothing IS NOT NULL": false,
		"color IS NOT NULL": true, "EXISTS(color)": true, "exists(missing)": false, "EXISTS(nothing)": true, "EXISTS(sys.ReplyTo)": false,
		"sys.ReplyTo IS NULL": true, "EXISTS(other)": true, "EXISTS(user.[50% off])": true,

		// Numbers are compared by value, whatever their type.
		"quantity = 10": true, "quantity = 10.0": true, "price > 12": true, "price >= 12.5": true, "price < 12.5": false, "price <= 12.5": true,
		"big > 1": true, "small = -3": true, "small < +0": true, "ratio = 0.5": true, "ratio = 5E-1": true, "quantity > 9 AND quantity < 11": true,
		"text = 5": false, "text <> 5": true, "urgent = true": true, "urgent <> TRUE": false, "urgent = 1": false,
		"due = @noon": true, "due > @noon": false, "due >= @noon": true, "id = @guid": true, "wait = @minute": true, "wait > @minute": false, "id <> id": false,
		"other = other": false, "'a' < 'b'": true, "'a' >= 'b'": false, "newid() <> newid()": true, "'Z' < 'a'": true,

		// Arithmetic follows C#.
		"1 + 2 * 3 = 7": true, "(1 + 2) * 3 = 9": true, "7 / 2 = 3": true, "7 / 2.0 = 3.5": true, "-7 / 2 = -3": true, "7 % 3 = 1": true, "7.5 % 2 = 1.5": true,
		"10 - 4 - 3 = 3": true, "quantity * price = 125": true, "'a' + 'b' = 'ab'": true, "'a' + 1 = 'a1'": true, "1 + 'a' = '1a'": true, "'x' + TRUE = 'xTrue'": true,
		"- - 1 = 1": true, "9223372036854775807 + 1 < 0": true, "1.5 + 1 = 2.5": true, "3.5 - 1 = 2.5": true, "quantity+1=11": true,

		// LIKE.
		"color LIKE 'b%'": true, "color LIKE '%ue'": true, "color LIKE 'b_ue'": true, "color LIKE 'blue'": true, "color LIKE 'b'": false, "color LIKE '%'": true,
		"color LIKE '____'": true, "color LIKE '_____'": false, "color LIKE '%l%e%'": true, "color LIKE ''": false, "color NOT LIKE 'r%'": true, "color LIKE 'B%'": false,
		"color LIKE pattern": true, "'ABC%' LIKE 'ABC\\%' ESCAPE '\\'": true, "'ABCD' LIKE 'ABC\\%' ESCAPE '\\'": false, "'a_b' LIKE 'a!_b' ESCAPE '!'": true,
		"'a!' LIKE 'a!!' ESCAPE '!'": true, "'a' LIKE 'a!' ESCAPE '!'": false, "'aXb' LIKE 'a!_b' ESCAPE '!'": false, "line LIKE 'one%two'": true, "'aab' LIKE '%ab'": true,
		"'%' LIKE '%%' ESCAPE '%'": true, "'x' LIKE '%%' ESCAPE '%'": false, "'' LIKE '%'": true, "'ä' LIKE '_'": true,

		// The IN operator.
		"color IN ('red', 'blue')": true, "color NOT IN ('red', 'blue')": false, "color IN ('red')": false, "color NOT IN ('red')": true, "quantity IN (1, 5+5)": true,
		"color IN ('red', missing)": false, "color NOT IN ('red', missing)": false, "color IN ('blue', missing)": true, "color IN (1, @text)": true,

		// Parameters.
		"color = @text": true, "color = @TEXT": true, "quantity = @int": true, "price = @float": true, "urgent = @yes": true, "sys.Label = @bare": true, "@null = 1": false,
	} {
		if got, err := match(t, expression); err != nil || got != want {
			t.Errorf("%s: %v, %v; want %v", expression, got, err, want)
		}
	}
}

// A rule that cannot be evaluated for a message yields an error, not a mismatch (rule/R7).
func TestSQLFilter_EvaluationErrors(t *testing.T) {
	for expression, want := range map[string]string{
		"quantity / 0 = 1":            "division by zero",
		"quantity % (1 - 1) = 1":      "division by zero",
		"text > 4":                    "cannot order a string and an integer",
		"urgent < true":               "cannot order a boolean and a boolean",
		"due > 'noon'":                "cannot order a time and a string",
		"color - 1 = 0":               "a string - an integer",
		"-color = 0":                  "an integer - a string",
		"due + due = 1":               "a time + a time",
		"quantity LIKE '1%'":          "LIKE needs strings, not an integer",
		"color LIKE 'b%' ESCAPE 'xx'": "ESCAPE needs one character",
		"color LIKE 'b%' ESCAPE ''":   "ESCAPE needs one character",
		"p(quantity) = 1":             "property() needs a string, not an integer",
		"1=1 AND quantity / 0 = 1":    "division by zero",
		"NOT quantity / 0 = 1":        "division by zero",
		"quantity IN (1, 1/0)":        "division by zero",
		"wait > 1":                    "cannot order a duration and an integer",
		"other + 'x' = 'x'":           "a []uint8 + a string",
		"id > id":                     "cannot order a GUID and a GUID",
	} {
		got, err := match(t, expression)
		if got || !errors.Is(err, rule.ErrEvaluation) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, %v; want an error with %q", expression, got, err, want)
		}
	}
	// OR, AND and IN short-circuit, so the division by zero is never evaluated.
	for _, expression := range []string{"1=1 OR quantity / 0 = 1", "NOT (1=0 AND quantity / 0 = 1)", "quantity IN (10, 1/0)"} {
		if got, err := match(t, expression); err != nil || !got {
			t.Errorf("%s: %v, %v; want true", expression, got, err)
		}
	}
}

// An invalid expression is rejected when the rule is created, with the position of the error (rule/R6).
func TestParseFilter_ReportsErrorPosition(t *testing.T) {
	for expression, want := range map[string]string{
		"":                         "character 1: found the end, expected a value",
		"color":                    "character 1: a filter must be a condition, such as a comparison, not a value",
		"color =":                  "character 8: found the end, expected a value",
		"color = 'blue":            "character 9: the string that starts here is unterminated",
		"color = blue'":            "character 13: the string that starts here is unterminated",
		"[color = 1":               "character 1: the name that starts here is unterminated",
		"[] = 1":                   "character 1: a name must not be empty",
		"color == 1":               `character 8: found "=", expected a value`,
		"(color = 1":               `character 11: found the end, expected ")"`,
		"color = 1)":               `character 10: found ")", expected the end of the filter`,
		"color = 1 color = 2":      `character 11: found "color", expected the end of the filter`,
		"sys.Colour = 1":           "character 5: unknown system property Colour; valid properties are ContentType, CorrelationId, Label",
		"sys.Subject = 1":          "character 5: there is no system property Subject: a message's subject is sys.Label",
		"sys.DeliveryCount=1":      "character 5: the system property DeliveryCount is not supported by this emulator",
		"sys. = 1":                 `character 6: found "=", expected a property name`,
		"my.color = 1":             `character 1: unknown scope "my"`,
		"color = @missing":         "character 9: the parameter @missing has no value",
		"color = @":                "character 9: a parameter needs a name after @",
		"color IS blue":            `character 10: found "blue", expected NULL after IS`,
		"1 IS NULL":                "character 1: IS NULL requires a property",
		"color NOT = 1":            `character 11: found "=", expected IN or LIKE after NOT`,
		"color IN 1":               `character 10: found the constant 1, expected "("`,
		"color IN ()":              `character 11: found ")", expected a value`,
		"color IN (1 2)":           `character 13: found the constant 2, expected ")"`,
		"EXISTS(1)":                "character 8: found the constant 1, expected a value",
		"color AND 1=1":            "character 1: AND requires a condition, not a value",
		"1=1 AND color":            "character 9: AND requires a condition, not a value",
		"NOT color":                "character 5: NOT requires a condition, not a value",
		"(1=1) = 1":                "character 1: = requires a value, not a condition",
		"1 = (1=1)":                "character 5: = requires a value, not a condition",
		"1 + (1=1) = 2":            "character 5: + requires a value, not a condition",
		"-(1=1) = 1":               "character 2: - requires a value, not a condition",
		"(1=1) LIKE 'a'":           "character 1: LIKE requires a value, not a condition",
		"upper(color) = 1":         "character 1: unknown function upper",
		"99999999999999999999 = 1": "character 1: the integer 99999999999999999999 does not fit in 64 bits",
		"1E999 = 1":                "character 1: the number 1E999 is invalid",
		"1E = 1":                   "character 1: the number 1E is invalid",
		"1abc = 1":                 `character 1: a number cannot be followed by "a"`,
		"color ! 1":                `character 7: unexpected character "!"`,
		"color = 1;":               `character 10: found ";", expected the end of the filter`,
		"SET = 1":                  `character 1: found "SET", expected a value`,
		"_color = 1":               `character 1: unexpected character "_"`,
		"1 = 1 OR '" + strings.Repeat("ä", 1024) + "' = 'x'": "character 1025: an expression can have at most 1024 characters, got 1041",
	} {
		_, err := rule.ParseFilter(expression, nil)
		syntax, ok := errors.AsType[*rule.SyntaxError](err)
		if !ok || !strings.HasPrefix(syntax.Error(), want) {
			t.Errorf("%s: %v; want %q", expression, err, want)
		}
	}
	longest := "'" + strings.Repeat("ä", 1017) + "' = ''"
	if n := len([]rune(longest)); n != rule.MaxExpression {
		t.Fatalf("the longest expression has %d characters", n)
	}
	if _, err := rule.ParseFilter(longest, nil); err != nil {
		t.Errorf("an expression of %d characters: %v", rule.MaxExpression, err)
	}
}

func TestBooleanFilter_Match(t *testing.T) {
	if ok, err := (rule.True{}).Match(order()); !ok || err != nil {
		t.Errorf("true: %v, %v", ok, err)
	}
	if ok, err := (rule.False{}).Match(order()); ok || err != nil {
		t.Errorf("false: %v, %v", ok, err)
	}
}

// A correlation filter matches only if the message has all its properties, with equal values (rule/R5).
func TestCorrelationFilter_RequiresAllProperties(t *testing.T) {
	type system = map[string]string
	type user = map[string]any
	for name, c := range map[string]struct {
		filter rule.Correlation
		want   bool
	}{
		"one of the system's":       {rule.Correlation{System: system{"Label": "order"}}, true},
		"with case":                 {rule.Correlation{System: system{"Label": "Order"}}, false},
		"not there":                 {rule.Correlation{System: system{"ReplyTo": ""}}, false},
		"all":                       {rule.Correlation{System: system{"Label": "order", "SessionId": "s"}, User: user{"COLOR": "blue", "quantity": int64(10)}}, true},
		"all but one":               {rule.Correlation{System: system{"Label": "order"}, User: user{"color": "blue", "quantity": int64(11)}}, false},
		"a number of another type":  {rule.Correlation{User: user{"quantity": 10.0, "small": int64(-3), "ratio": 0.5}}, true},
		"a number as a string":      {rule.Correlation{User: user{"text": int64(5)}}, false},
		"a boolean":                 {rule.Correlation{User: user{"urgent": true}}, true},
		"a time":                    {rule.Correlation{User: user{"due": noon}}, true},
		"null equals nothing":       {rule.Correlation{User: user{"nothing": nil}}, false},
		"a user property not there": {rule.Correlation{User: user{"missing": "x"}}, false},
	} {
		if got, err := c.filter.Match(order()); err != nil || got != c.want {
			t.Errorf("%s: %v, %v; want %v", name, got, err, c.want)
		}
	}
}
