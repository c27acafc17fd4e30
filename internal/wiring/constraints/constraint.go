package constraints

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

// Constraint is one rule that the settings must satisfy. The function [All] returns every constraint.
type Constraint struct {
	ID    string // such as "H1"
	Rule  string // one sentence for the documentation and taskctl doctor
	check func(*check, terms)
}

// All returns the constraints in order of ID.
func All() []Constraint {
	return slices.Concat(leaseConstraints(), lifetimeConstraints(), dispatchConstraints(), hostingConstraints())
}

// Violation is a clause of a constraint that the settings do not satisfy.
type Violation struct {
	ID          string
	Left, Right string // the two sides, as setting names with their values
	Must        string // the comparison, such as "must be at most"
	Consequence string
	Remedy      string // which settings to raise or lower
	Advisory    bool   // the settings are safe, but may cause delays or needless dead letters
}

func (v Violation) Error() string {
	text := fmt.Sprintf("%s: %s %s %s; otherwise %s", v.ID, v.Left, v.Must, v.Right, v.Consequence)
	if v.Remedy != "" {
		text += ": " + v.Remedy
	}
	return text
}

// Errors joins violations into one error. It returns nil if there are none.
func Errors(violations []Violation) error {
	errs := make([]error, len(violations))
	for i, v := range violations {
		errs[i] = v
	}
	return errors.Join(errs...)
}

// Split separates the violations that must stop a service from the advisory ones.
func Split(violations []Violation) (unsafe, advisory []Violation) {
	for _, v := range violations {
		if v.Advisory {
			advisory = append(advisory, v)
		} else {
			unsafe = append(unsafe, v)
		}
	}
	return unsafe, advisory
}

// Unchecked is a clause that was not evaluated because some of its values are unknown.
type Unchecked struct {
	ID      string
	Formula string
	Missing []string // the variables in Formula whose values are unknown
}

func (u Unchecked) String() string {
	return fmt.Sprintf("%s: %s (unknown: %s)", u.ID, u.Formula, strings.Join(u.Missing, ", "))
}

// Log logs the IDs of the constraints that could not be checked. At debug level, it also logs which values are missing.
func Log(ctx context.Context, log *slog.Logger, unchecked []Unchecked) {
	var ids []string
	for _, u := range unchecked {
		ids = append(ids, u.ID)
		log.LogAttrs(ctx, slog.LevelDebug, "configuration constraint not checked", slog.String("relation", u.String()))
	}
	if len(ids) > 0 {
		log.LogAttrs(ctx, slog.LevelInfo, "configuration constraints not fully checked by this process: run taskctl doctor", slog.Any("relations", distinct(ids)))
	}
}

// Check evaluates every constraint.
func Check(s Settings) (violations []Violation, unchecked []Unchecked) {
	for _, c := range clauses(s) {
		switch {
		case !c.applies:
		case len(c.missing) > 0:
			u := Unchecked{ID: c.id, Formula: c.formula(), Missing: c.missing}
			same := func(other Unchecked) bool {
				return other.ID == u.ID && other.Formula == u.Formula && slices.Equal(other.Missing, u.Missing)
			}
			if !slices.ContainsFunc(unchecked, same) { // a constraint is evaluated per handler; list it only once
				unchecked = append(unchecked, u)
			}
		case !c.holds():
			violations = append(violations, Violation{
				ID: c.id, Left: c.left.describe(), Must: c.op.must(), Right: c.right.describe(),
				Consequence: c.consequence, Remedy: c.remedy(), Advisory: c.advisory,
			})
		}
	}
	return violations, unchecked
}

// clauses returns the individual conditions of every constraint, filled in with the values of s.
func clauses(s Settings) []clause {
	t := termsOf(s)
	var all []clause
	for _, constraint := range All() {
		c := check{id: constraint.ID, applies: true}
		constraint.check(&c, t)
		all = append(all, c.clauses...)
	}
	return all
}

// check collects the inequalities (clauses) that one configuration constraint consists of.
type check struct {
	id      string
	clauses []clause

	condition string // describes when the constraint applies; printed before its formula
	applies   bool
	missing   []string // the settings that the condition depends on, but whose values are not known

	advisory bool
}

// clause is one inequality between settings that a configuration constraint requires.
type clause struct {
	id          string
	condition   string
	applies     bool
	left, right expr
	op          operator
	consequence string
	advisory    bool
	missing     []string
}

type operator int

const (
	atMost operator = iota
	below
	atLeast
	equal
)

func (o operator) sign() string { return [...]string{"≤", "<", "≥", "="}[o] }

func (o operator) must() string {
	return [...]string{"must be at most", "must be less than", "must be at least", "must be"}[o]
}

func (c *check) add(left expr, op operator, right expr, consequence string) {
	c.clauses = append(c.clauses, clause{
		id: c.id, condition: c.condition, applies: c.applies,
		left: left, right: right, op: op, consequence: consequence, advisory: c.advisory,
		missing: distinct(slices.Concat(c.missing, left.missing, right.missing)),
	})
}

func (c *check) atMost(left, right expr, consequence string) { c.add(left, atMost, right, consequence) }
func (c *check) below(left, right expr, consequence string)  { c.add(left, below, right, consequence) }
func (c *check) atLeast(left, right expr, consequence string) {
	c.add(left, atLeast, right, consequence)
}

// advise makes the clauses that are added after this call advisory: violating one causes only a warning.
func (c *check) advise() { c.advisory = true }

// is adds a clause that requires the boolean setting s to have the given value.
func (c *check) is(s expr, on bool, consequence string) {
	want := literal(0, unitBool)
	if on {
		want = literal(1, unitBool)
	}
	c.add(s, equal, want, consequence)
}

// when adds clauses that apply only if the boolean setting s has the given value.
func (c *check) when(condition string, s expr, on bool, clauses func()) {
	c.condition, c.missing, c.applies = condition+": ", s.missing, len(s.missing) > 0 || (s.value != 0) == on
	clauses()
	c.condition, c.missing, c.applies = "", nil, true
}

func (c clause) holds() bool {
	switch l, r := c.left.value, c.right.value; c.op {
	case atMost:
		return l <= r
	case below:
		return l < r
	case atLeast:
		return l >= r
	default:
		return l == r
	}
}

func (c clause) formula() string {
	return c.condition + c.left.formula + " " + c.op.sign() + " " + c.right.formula
}

// remedy lists the settings to change, and in which direction.
func (c clause) remedy() string {
	if c.op == equal {
		return suggest("switch "+c.right.formatValue(), c.left.raisedBy)
	}
	small, large := c.left, c.right
	if c.op == atLeast {
		small, large = large, small
	}
	lower := suggest("lower", slices.Concat(small.raisedBy, large.loweredBy))
	raise := suggest("raise", slices.Concat(large.raisedBy, small.loweredBy))
	if lower != "" && raise != "" {
		return lower + "; or " + raise
	}
	return lower + raise
}

// suggest returns "verb a, b or c", or "" if there are no names.
func suggest(verb string, names []string) string {
	names = distinct(names)
	switch n := len(names); n {
	case 0:
		return ""
	case 1:
		return verb + " " + names[0]
	default:
		return verb + " " + strings.Join(names[:n-1], ", ") + " or " + names[n-1]
	}
}

// distinct removes duplicates and preserves the order.
func distinct(all []string) []string {
	var unique []string
	for _, s := range all {
		if !slices.Contains(unique, s) {
			unique = append(unique, s)
		}
	}
	return unique
}
