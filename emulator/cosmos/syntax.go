package cosmos

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file defines the syntax tree of the query language. parser.go builds it, eval.go evaluates it, and
// plan.go decides whether the gateway can serve it.

// selection is one parsed SELECT: a query or a subquery.
type selection struct {
	distinct bool
	top      int // -1 without TOP
	star     bool
	value    bool // SELECT VALUE: one unnamed expression
	columns  []column
	from     []source   // empty: a query without FROM, which has one row
	where    expression // nil without WHERE
	groupBy  []grouping
	orderBy  []ordering
	offset   int // -1 without OFFSET
	limit    int

	aggregates []*aggregate // the aggregate calls in columns, ordered by aggregate.index
	size       int          // the number of tokens in the whole query; a longer query gets more evaluation steps
	fromAt     span         // the tokens after FROM
	whereAt    span
}

// span is a half-open range of token indexes. Query plans use spans to quote parts of the query.
type span struct{ start, end int }

// column is one entry of the select list, or one property of an object literal.
type column struct {
	name string
	of   expression
	at   span
}

// source is one input of FROM or JOIN. Its alias stands for the item, for the value at a property path, or for each
// result of a subquery. With IN, the alias stands for each element of that value instead.
type source struct {
	alias   string
	path    expression // may refer to earlier aliases; nil for the item itself or a subquery
	query   *selection // nil unless the source is a subquery
	iterate bool
}

// grouping is one key of GROUP BY.
type grouping struct {
	by expression
	at span
}

// ordering is one key of ORDER BY.
type ordering struct {
	by         expression
	descending bool
	at         span
}

type expression any

type (
	literal  struct{ v value }
	variable struct{ name string }

	// access is a property or element access, such as c.name or c.list[0].
	access struct{ of, key expression }

	unary struct {
		operator string // "-", "+", "~", "NOT"
		of       expression
	}
	infix struct {
		operator    string
		left, right expression
	}
	conditional struct{ test, yes, no expression }
	membership  struct {
		of   expression
		list []expression
	}
	between struct{ of, low, high expression }
	like    struct {
		of, pattern expression
		escape      string
	}
	invocation struct {
		name      string // upper case
		function  function
		arguments []expression
	}
	// aggregate is a call such as COUNT or SUM. index is the position of its result in row.totals.
	aggregate struct {
		name  string
		of    expression
		index int
		at    span // the argument's tokens
	}
	arrayOf  struct{ elements []expression }
	objectOf struct{ columns []column }

	// subquery is EXISTS(SELECT …), ARRAY(SELECT …) or a scalar (SELECT …). kind is the keyword, or "".
	subquery struct {
		kind string
		of   *selection
	}
)

// children returns the direct subexpressions of e. It does not descend into subqueries, which have their own
// scope.
func children(e expression) []expression {
	switch e := e.(type) {
	case access:
		return []expression{e.of, e.key}
	case unary:
		return []expression{e.of}
	case infix:
		return []expression{e.left, e.right}
	case conditional:
		return []expression{e.test, e.yes, e.no}
	case membership:
		return append([]expression{e.of}, e.list...)
	case between:
		return []expression{e.of, e.low, e.high}
	case like:
		return []expression{e.of, e.pattern}
	case invocation:
		return e.arguments
	case *aggregate:
		return []expression{e.of}
	case arrayOf:
		return e.elements
	case objectOf:
		list := make([]expression, 0, len(e.columns))
		for _, c := range e.columns {
			list = append(list, c.of)
		}
		return list
	}
	return nil
}

// walk visits e and its subexpressions depth-first. If visit returns false, that expression's children are
// skipped.
func walk(e expression, visit func(expression) bool) {
	if e == nil || !visit(e) {
		return
	}
	for _, c := range children(e) {
		walk(c, visit)
	}
}

// pathOf splits a property access into its alias and path: c.a["b"] gives "c" and [a b]. ok is false for any
// other expression.
func pathOf(e expression) (alias string, path []string, ok bool) {
	switch e := e.(type) {
	case variable:
		return e.name, nil, true
	case access:
		key, isLiteral := e.key.(literal)
		if !isLiteral {
			return "", nil, false
		}
		name, isText := key.v.(string)
		if !isText {
			return "", nil, false
		}
		alias, path, ok = pathOf(e.of)
		return alias, append(path, name), ok
	}
	return "", nil, false
}

// same reports whether two expressions are syntactically equal. It is used to match the select list against
// GROUP BY and ORDER BY.
func same(a, b expression) bool {
	switch x := a.(type) {
	case literal:
		y, ok := b.(literal)
		return ok && (equal(x.v, y.v) || isUndefined(x.v) && isUndefined(y.v))
	case variable:
		return a == b
	case subquery, *aggregate:
		return false
	}
	if kindOf(a) != kindOf(b) {
		return false
	}
	return slices.EqualFunc(children(a), children(b), same)
}

// kindOf returns a string that identifies an expression's type and attributes, excluding its children.
func kindOf(e expression) string {
	text := fmt.Sprintf("%T", e)
	switch e := e.(type) {
	case unary:
		return text + strings.Trim(e.operator, "()")
	case infix:
		return text + e.operator
	case like:
		return text + e.escape
	case invocation:
		return text + e.name
	case objectOf:
		for _, c := range e.columns {
			text += strconv.Quote(c.name)
		}
	}
	return text
}
