package jq

import (
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"
)

const maxPattern = 32 << 10 // the maximum length of a regular expression, in bytes

// patterns tracks the regular expressions that a jq program has compiled, and their memory. gojq holds the same ones in
// a cache that it never empties.
type patterns struct {
	compiled map[string]*pattern
	bytes    int
}

type pattern struct {
	*regexp.Regexp
	states    int
	groups    int
	chargedTo int // the number of the last evaluation that counted this pattern against its memory limit
}

// stateBytes is the memory for one state of a compiled pattern. It covers three copies of the
// pattern: one in this package and two in gojq.
const stateBytes = 512

// reusable reports whether the cache of regular expressions is small enough to keep the jq program for another
// evaluation. Patterns may come from payloads, so the cache could otherwise grow without limit.
func (c *patterns) reusable() bool { return c.bytes < 1<<20 }

// matchCost estimates the cost of a regular expression search by the jq builtins test, match, capture, scan,
// splits and sub. args holds the pattern, the flags, and whether the builtin is test, which builds no match
// objects.
func (p *program) matchCost(v Value, args []Value) cost {
	text, _ := v.(string)
	source, _ := args[0].(string)
	flags, _ := args[1].(string)
	if len(source)+len(flags) > maxPattern {
		p.meter.err = fmt.Errorf("%w: a regular expression is longer than %d bytes", ErrLimit, maxPattern)
		return cost{}
	}
	re := p.pattern(source, flags)
	// If re is nil, no search will run: gojq rejects an invalid pattern, and the meter rejects one that is too large.
	if re == nil {
		return cost{memory: len(source) * stateBytes}
	}
	c := cost{steps: times(len(text)/4+1, re.states)}
	if args[2] == true || !p.meter.charge(c) {
		return c
	}
	groups, matches := re.NumSubexp()+1, 1
	each := groups * (objectBytes + 2*arrayBytes)
	if strings.Contains(flags, "g") {
		matches += len(re.FindAllStringIndex(text, p.meter.limit/each))
	}
	// The cost includes extra work: gojq counts the characters that precede every capture group, and may add an empty
	// match after each match.
	return c.plus(p.sliceCost(v)).plus(cost{times(matches, each), times(matches*groups, len(text)/stepBytes)})
}

// splitsCost estimates the cost of _splits, with which gojq 0.12.21 implements splits and sub.
func (p *program) splitsCost(v Value, args []Value) cost {
	return p.matchCost(v, []Value{args[0], args[1], false})
}

// pattern returns a compiled regular expression, or nil if it is invalid or too large. The pattern counts once
// against each evaluation's limits even if it is cached, so that the cache cannot change a result.
func (p *program) pattern(source, flags string) *pattern {
	key := flags + "/" + source
	if strings.Contains(flags, "i") {
		source = "(?i)" + source
	}
	if strings.Contains(flags, "m") {
		source = "(?s)" + source
	}
	re := p.patterns.compiled[key]
	if re == nil {
		tree, err := syntax.Parse(source, syntax.Perl)
		if err != nil {
			return nil
		}
		re = &pattern{states: states(tree) + 2, groups: tree.MaxCap()}
	}
	size := times(re.states, stateBytes+re.groups*16) // each regexp state may hold the start and end of every capture group
	if m := p.meter; re.chargedTo != p.runs {
		if !m.charge(cost{memory: size}) {
			return nil
		}
		re.chargedTo, m.fixed = p.runs, m.fixed+size
	}
	if re.Regexp == nil {
		compiled, err := regexp.Compile(source)
		if err != nil {
			return nil
		}
		if p.patterns.compiled == nil {
			p.patterns.compiled = map[string]*pattern{}
		}
		re.Regexp, p.patterns.compiled[key] = compiled, re
		p.patterns.bytes += size
	}
	return re
}

// states estimates the number of states that a regular expression compiles to.
func states(re *syntax.Regexp) int {
	n := 1 + len(re.Rune)/32
	if re.Op == syntax.OpLiteral {
		n = len(re.Rune)
	}
	for _, sub := range re.Sub {
		n = min(n+states(sub), tooMuch)
	}
	if re.Op == syntax.OpRepeat {
		return times(n, max(re.Min, re.Max, 1))
	}
	return n
}
