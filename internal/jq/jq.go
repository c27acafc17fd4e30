// Package jq evaluates the jq expressions that users write in flags and in
// handlers.yaml.
//
// An expression is a pure function of its input, so that every attempt of a task
// derives the same key and request. It cannot read the clock, the time zone or the
// environment. Numbers keep their digits unless the expression computes with them.
package jq

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/itchyny/gojq"
)

// Limits of one evaluation. The instruction limit gives the same result on every
// machine. The time limit covers expressions whose instructions are slow.
const (
	MaxInstructions = 5_000_000
	MaxDuration     = 5 * time.Second
	MaxOutput       = 4 << 20 // bytes
	maxDepth        = 10_000
)

// ErrLimit is wrapped by the error of an evaluation that exceeded a limit.
var ErrLimit = errors.New("expression limit exceeded")

// Expr is a compiled expression. It is safe for concurrent use.
type Expr struct {
	source string
	code   *gojq.Code
}

// Compile parses and compiles an expression.
func Compile(source string) (*Expr, error) { return compile(source, false) }

// CompileStrict is like Compile, but a plain path such as .a.b must exist where it
// is the whole expression, an object's value or part of a string. jq would silently
// produce null. An explicit null in the input exists, and .a.b? is optional.
func CompileStrict(source string) (*Expr, error) { return compile(source, true) }

func compile(source string, strict bool) (*Expr, error) {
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
	if strict {
		requirePaths(query)
	}
	code, err := gojq.Compile(query, gojq.WithFunction(requiredFunc, 1, 1, required))
	if err != nil {
		return nil, fmt.Errorf("invalid jq expression: %w", err)
	}
	return &Expr{source: source, code: code}, nil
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

// Eval returns the expression's output, or nil if it has none. More than one output
// is an error. Errors may quote the input, so keep them out of logs and spans.
func (e *Expr) Eval(ctx context.Context, input Value) (output Value, err error) {
	defer func() {
		if p := recover(); p != nil { // gojq panics on a Go type that is not a Value
			output, err = nil, fmt.Errorf("evaluate jq expression: %v", p)
		}
	}()
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	outputs := e.code.RunWithContext(&budget{Context: ctx, started: time.Now()}, input)
	for n := 0; ; n++ {
		next, ok := outputs.Next()
		if !ok {
			break
		}
		if err, failed := next.(error); failed {
			return nil, err
		}
		if n > 0 {
			return nil, errors.New("the expression has more than one output: wrap it in first(…), any(…) or […]")
		}
		output = next
	}
	if remaining(output, MaxOutput, maxDepth) < 0 {
		return nil, fmt.Errorf("%w: the output is larger than %d bytes or nested too deeply", ErrLimit, MaxOutput)
	}
	return output, nil
}

// budget counts instructions: gojq calls Done before each one.
type budget struct {
	context.Context
	started      time.Time
	instructions int
	err          error
}

func (b *budget) Done() <-chan struct{} {
	b.instructions++
	switch {
	case b.instructions%64 != 0:
	case b.instructions >= MaxInstructions:
		b.err = fmt.Errorf("%w: more than %d instructions", ErrLimit, MaxInstructions)
	case time.Since(b.started) > MaxDuration:
		b.err = fmt.Errorf("%w: longer than %v", ErrLimit, MaxDuration)
	default:
		b.err = b.Context.Err()
	}
	if b.err == nil {
		return nil
	}
	done := make(chan struct{})
	close(done)
	return done
}

func (b *budget) Err() error { return b.err }
