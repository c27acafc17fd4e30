package infra_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// row is one row of a Kusto table. Its values are strings, booleans and numbers; times and timespans are in
// seconds.
type row map[string]any

type expression func(row) any

// kusto evaluates the part of the Kusto Query Language that the alerts use, and fails the test on any other.
type kusto struct {
	t      *testing.T
	tokens []string
	tables map[string][]row
}

var kustoToken = regexp.MustCompile(`'[^']*'|"[^"]*"|\w+|[=!<>]=|\S`)

func evaluate(t *testing.T, query string, tables map[string][]row) []row {
	k := &kusto{t, append(kustoToken.FindAllString(query, -1), ""), tables}
	rows := k.query()
	k.expect("")
	return rows
}

func (k *kusto) next() (token string) {
	if len(k.tokens) == 0 {
		k.t.Fatal("the query is incomplete")
	}
	token, k.tokens = k.tokens[0], k.tokens[1:]
	return token
}

func (k *kusto) accept(token string) bool { return k.tokens[0] == token && k.next() == token }

func (k *kusto) expect(tokens ...string) {
	for _, want := range tokens {
		if got := k.next(); got != want {
			k.t.Fatalf("unsupported Kusto: want %q, got %q before %q", want, got, k.tokens)
		}
	}
}

// list parses items that commas separate.
func (k *kusto) list(item func()) {
	for item(); k.accept(","); {
		item()
	}
}

func (k *kusto) query() (rows []row) {
	if k.accept("datatable") {
		k.expect("(")
		column := k.next()
		k.expect(":", "string", ")", "[")
		k.list(func() { rows = append(rows, row{column: k.operand()(nil)}) })
		k.expect("]")
	} else {
		name := k.next()
		table, found := k.tables[name]
		if !found {
			k.t.Fatalf("unsupported Kusto: the table %s", name)
		}
		rows = slices.Clone(table)
	}
	for k.accept("|") {
		switch {
		case k.accept("where"):
			condition := k.or()
			rows = slices.DeleteFunc(rows, func(r row) bool { return !condition(r).(bool) })
		case k.accept("summarize"):
			rows = k.summarize(rows)
		case k.accept("distinct"):
			rows, _ = k.group(rows)
		default:
			k.expect("join", "kind", "=", "leftanti", "(")
			right := k.query()
			k.expect(")", "on")
			key := k.operand()
			rows = slices.DeleteFunc(rows, func(l row) bool { return slices.ContainsFunc(right, func(r row) bool { return key(l) == key(r) }) })
		}
	}
	return rows
}

var aggregates = map[string]func([]any) float64{
	"sum": func(values []any) (sum float64) {
		for _, v := range values {
			sum += v.(float64)
		}
		return sum
	},
	"max": func(values []any) (most float64) { // starting at 0 is safe, because no metric is negative
		for _, v := range values {
			most = max(most, v.(float64))
		}
		return most
	},
	"dcount": func(values []any) float64 {
		distinct := map[any]bool{}
		for _, v := range values {
			distinct[v] = true
		}
		return float64(len(distinct))
	},
}

// summarize evaluates the Kusto operator "summarize", with at most one aggregate.
func (k *kusto) summarize(rows []row) []row {
	if k.accept("by") {
		keys, _ := k.group(rows)
		return keys
	}
	name := k.next()
	k.expect("=")
	function := k.next()
	if aggregates[function] == nil {
		k.t.Fatalf("unsupported Kusto: the aggregate %s", function)
	}
	argument := k.operand()
	results, groups := []row{{}}, [][]row{rows}
	if k.accept("by") {
		results, groups = k.group(rows)
	}
	for i, group := range groups {
		var values []any
		for _, r := range group {
			values = append(values, argument(r))
		}
		results[i][name] = aggregates[function](values)
	}
	return results
}

// group parses a list of columns and groups the rows by them. groups[i] has the rows whose values are keys[i].
func (k *kusto) group(rows []row) (keys []row, groups [][]row) {
	columns := map[string]expression{}
	k.list(func() {
		name := k.tokens[0]
		if k.tokens[1] == "=" {
			k.expect(name, "=")
		}
		columns[name] = k.operand()
	})
	for _, r := range rows {
		key := row{}
		for name, value := range columns {
			key[name] = value(r)
		}
		i := slices.IndexFunc(keys, func(other row) bool { return fmt.Sprint(other) == fmt.Sprint(key) })
		if i < 0 {
			i, keys, groups = len(keys), append(keys, key), append(groups, nil)
		}
		groups[i] = append(groups[i], r)
	}
	return keys, groups
}

func (k *kusto) or() expression {
	left := k.and()
	if !k.accept("or") {
		return left
	}
	right := k.or()
	return func(r row) any { return left(r).(bool) || right(r).(bool) }
}

func (k *kusto) and() expression {
	left := k.comparison()
	if !k.accept("and") {
		return left
	}
	right := k.and()
	return func(r row) any { return left(r).(bool) && right(r).(bool) }
}

func (k *kusto) comparison() expression {
	left := k.operand()
	if k.accept("in") {
		var values []any
		k.expect("(")
		k.list(func() { values = append(values, k.operand()(nil)) })
		k.expect(")")
		return func(r row) any { return slices.Contains(values, left(r)) }
	}
	operator, right := k.next(), k.operand()
	switch operator {
	case "==":
		return func(r row) any { return left(r) == right(r) }
	case ">":
		return func(r row) any { return left(r).(float64) > right(r).(float64) }
	case ">=":
		return func(r row) any { return left(r).(float64) >= right(r).(float64) }
	}
	k.t.Fatalf("unsupported Kusto: the operator %s", operator)
	return nil
}

func (k *kusto) operand() expression {
	constant := func(v any) expression { return func(row) any { return v } }
	token := k.next()
	if n, err := strconv.ParseFloat(token, 64); err == nil {
		return constant(n)
	}
	if span, err := time.ParseDuration(token); err == nil {
		return constant(span.Seconds())
	}
	if strings.ContainsAny(token, `'"`) {
		return constant(token[1 : len(token)-1])
	}
	return k.term(token)
}

// term parses a function call, a column name or an operand in parentheses. The caller has consumed its first token.
func (k *kusto) term(token string) expression {
	switch token {
	case "(":
		defer k.expect(")")
		return k.operand()
	case "tostring":
		k.expect("(", "Properties", "[")
		key := k.operand()(nil).(string)
		k.expect("]", ")")
		return func(r row) any { return r["Properties"].(map[string]string)[key] }
	case "ago":
		span := k.operand()(nil).(float64)
		return func(row) any { return float64(time.Now().Unix()) - span }
	case "bin":
		k.expect("(")
		value := k.operand()
		k.expect(",")
		size := k.operand()(nil).(float64)
		k.expect(")")
		return func(r row) any { return float64(int64(value(r).(float64)/size)) * size }
	}
	return func(r row) any {
		if r[token] == nil {
			k.t.Fatalf("%v has no column %s", r, token)
		}
		return r[token]
	}
}
