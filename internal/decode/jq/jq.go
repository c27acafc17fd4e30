// Package jq evaluates the jq expressions that users write in flags and in
// handlers.yaml.
//
// An expression is a pure function of its input, so that every attempt of a task
// derives the same key and request. It cannot read the clock, the time zone or the
// environment. Numbers keep their digits unless the expression computes with them.
//
// The limits of an evaluation are counted, never timed, so load cannot change a result.
// try cannot catch them.
//
//   - Memory for computed values: 48 MiB, plus 64 bytes per input value read.
//   - Memory with the parts of the input that it reads: 144 MiB. An object takes about 400 bytes.
//   - Instructions: 10 million, plus 50 per input value read.
//   - Steps, each of which visits a value or copies 16 bytes: 500 million.
//   - Output: 4 MiB.
//
// That is enough to filter or map a 4 MiB list of up to 300,000 objects or a million numbers.
// On a long text, split("\n") | join("<br>") is far faster than gsub.
//
// gojq has no limits of its own. program.go makes it report each operation to a meter, cost.go estimates
// the operation before it runs, and heap.go measures what is still in use. That relies on gojq's internals, so
// selftest.go tests them first. need.go finds the parts of a large input that must be decoded at all.
package jq

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/itchyny/gojq"
)

// Expr is a compiled expression. It is safe for concurrent use.
type Expr struct {
	source   string
	query    *gojq.Query
	reads    *need
	programs sync.Pool // of *program
}

// Compile parses and compiles an expression.
func Compile(source string) (*Expr, error) { return compile(source, nil) }

// CompileStrict is like Compile, but makes a missing field an error, where jq would silently produce null. It checks
// plain paths, such as .a["b-c"][0], in three places: as the whole expression, as a value in {x: .a}, and within a
// string such as "id-\(.a)". An explicit null in the input is not an error, and neither is a missing optional path such
// as .a.b?.
func CompileStrict(source string) (*Expr, error) {
	return compile(source, func(*gojq.Query) bool { return true })
}

// CompileKey compiles an expression that identifies a message. It is like CompileStrict, except that some missing paths
// yield null instead of an error. They are the paths whose text, as gojq formats it, has a space, quote, parenthesis or
// minus sign. Examples are .a[-1] and .a1.b, into which gojq inserts a space. Never change these results: the keys of
// stored claims already contain that "null".
func CompileKey(source string) (*Expr, error) { return compile(source, requiredInKey) }

func requiredInKey(path *gojq.Query) bool { return !strings.ContainsAny(path.String(), ` "(-`) }

func compile(source string, requires func(path *gojq.Query) bool) (_ *Expr, err error) {
	defer recoverInternal(&err)
	if strings.TrimSpace(source) == "" {
		return nil, errors.New("invalid jq expression: it is empty")
	}
	query, err := parse(source)
	if err == nil {
		err = checkPure(query)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid jq expression: %w", err)
	}
	e := &Expr{source: source, query: query, reads: needOf(query)}
	requirePaths(query, requires)
	p, err := newProgram(query)
	if err != nil {
		return nil, err
	}
	e.programs.Put(p)
	return e, nil
}

// Normalize returns source without comments and with standard spacing, or
// unchanged if it does not parse.
func Normalize(source string) string {
	query, err := gojq.Parse(source)
	if err != nil {
		return source
	}
	return query.String()
}

// String returns the source of the expression.
func (e *Expr) String() string { return e.source }

// Eval returns the expression's output, or nil if it has none. More than one output is an error. Errors may quote the
// input, so keep them out of logs and spans.
//
// Eval waits while other evaluations use the memory that it needs. If ctx is done first, the error wraps
// ErrInterrupted. Apart from ErrInterrupted and ErrInternal, the same input always gives the same result.
func (e *Expr) Eval(ctx context.Context, input Value) (output Value, err error) {
	err = e.withProgram(func(p *program) (err error) {
		output, err = p.eval(ctx, input, e.reads)
		return err
	})
	return output, err
}

// withProgram lends use a compiled program that no other goroutine is running.
func (e *Expr) withProgram(use func(*program) error) (err error) {
	p, pooled := e.programs.Get().(*program)
	if !pooled {
		if p, err = newProgram(e.query); err != nil {
			return err
		}
	}
	err = use(p)
	if p.patterns.reusable() {
		e.programs.Put(p)
	}
	return err
}

func (p *program) eval(ctx context.Context, input Value, reads *need) (output Value, err error) {
	err = metered(ctx, func(m *meter) (err error) {
		if m.input, err = m.resolve(input, reads); err == nil {
			m.limit = min(m.limit, m.fixed+MaxMemory+m.values*memoryPerValue)
			output, err = p.run(m)
		}
		return err
	})
	return output, err
}

func (p *program) run(m *meter) (output Value, err error) {
	p.meter = m
	p.runs++
	defer func() { p.meter = nil }()
	defer recoverInternal(&err)
	outputs := p.code.RunWithContext(m, m.input)
	if p.instrumented {
		m.machine = outputs
	}
	for n := 0; ; n++ {
		next, ok := outputs.Next()
		if m.err != nil { // check for an exceeded limit first: a jq "try" may have caught that error
			return nil, m.err
		}
		if !ok {
			break
		}
		if err, failed := next.(error); failed {
			return nil, detach(err)
		}
		if n > 0 {
			return nil, errors.New("the expression has more than one output: wrap it in first(…), any(…) or […]")
		}
		output = next
	}
	encoded := expand(output).bytes
	if remaining(output, MaxOutput, maxDepth) < 0 || encoded > maxEncoded {
		return nil, fmt.Errorf("%w: the output is larger than %d bytes or nested too deeply", ErrLimit, MaxOutput)
	}
	// The caller will encode the output as JSON. That text must also fit in this evaluation's memory limit.
	if encoded > m.limit {
		return nil, errMemory
	}
	return output, nil
}

// recoverInternal turns a panic into an error. Call it with defer.
func recoverInternal(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("%w: %.200s", ErrInternal, fmt.Sprint(cause))
	}
}

// detach returns a copy of err with a message of limited length. The copy holds no jq value, so it does not keep the
// evaluation's memory alive.
func detach(err error) error {
	const maxQuoted = 64 << 10
	if missing, ok := errors.AsType[MissingError](err); ok {
		return missing
	}
	if raised, ok := errors.AsType[gojq.ValueError](err); ok && expand(raised.Value()).bytes > maxQuoted {
		return errors.New("error: " + gojq.Preview(raised.Value()))
	}
	return fmt.Errorf("%.*s", maxQuoted, err.Error())
}
