package jq

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
)

// Limits of one evaluation.
const (
	MaxInstructions = 10_000_000
	MaxSteps        = 500_000_000 // work inside builtins and operators: a step visits a value or copies 16 bytes
	MaxMemory       = 48 << 20    // bytes in use, besides the decoded input
	MaxWithInput    = 144 << 20   // bytes in use, including the decoded input
	MaxOutput       = 4 << 20     // bytes of output

	// Each JSON value that is decoded from the input raises MaxInstructions and MaxMemory by these amounts. So an
	// expression can iterate over a long list, while a runaway expression on a small input still ends early.
	instructionsPerValue = 50
	memoryPerValue       = 64

	maxEncoded = 3 * MaxOutput // bytes of output, counting escapes and the longest form of each number
	maxDepth   = 10_000
)

var (
	// ErrLimit is wrapped by the error of an evaluation that exceeded a limit.
	ErrLimit = errors.New("expression limit exceeded")
	// ErrInterrupted is wrapped by the error of an evaluation whose context was done. It does not mean that the input
	// is invalid.
	ErrInterrupted = errors.New("the evaluation was interrupted")
	// ErrInternal is wrapped by the error for a fault in this package or in gojq. It implies
	// nothing about the input or the expression.
	ErrInternal = errors.New("internal error in the jq evaluator: build with the version of github.com/itchyny/gojq in oneeffect's go.mod, and report this error")

	errInstructions = fmt.Errorf("%w: more than %d instructions plus %d per input value", ErrLimit, MaxInstructions, instructionsPerValue)
	errSteps        = fmt.Errorf("%w: more than %d steps of copying, comparing or searching", ErrLimit, MaxSteps)
	errMemory       = fmt.Errorf("%w: more than %d MiB of memory, %d MiB with the decoded input, or %d levels", ErrLimit, MaxMemory>>20, MaxWithInput>>20, maxDepth)
)

// lanes limit the total memory of all evaluations in the process. Each lane runs a fixed number of
// evaluations at once, with its own limits. An evaluation that exceeds them restarts in the next lane,
// so it uses no memory while it waits. No evaluation does I/O while it is in a lane, so waiting
// for a lane cannot stall the virtual clock of a test.
var lanes = []struct {
	memory, steps int
	running       chan struct{}
}{
	{512 << 10, MaxSteps / 100, make(chan struct{}, 16)},
	{6 << 20, MaxSteps, make(chan struct{}, 2)},
	{MaxWithInput, MaxSteps, make(chan struct{}, 1)},
}

// metered calls evaluate under the smallest limits on memory and steps in lanes. Whenever the evaluation exceeds
// its limits, metered restarts it under the next larger ones.
func metered(ctx context.Context, evaluate func(*meter) error) (err error) {
	for _, lane := range lanes {
		select {
		case lane.running <- struct{}{}:
		case <-ctx.Done():
			return interrupted(ctx)
		}
		func() {
			defer func() { <-lane.running }()
			if err = interrupted(ctx); err == nil {
				m := &meter{Context: ctx, limit: lane.memory, stepsLeft: lane.steps, regions: make([]region, 1, 4)}
				if err = evaluate(m); m.fixed > MaxMemory/2 {
					runtime.GC() // frees this large input before the next evaluation decodes another
				}
			}
		}()
		if !errors.Is(err, errMemory) && (!errors.Is(err, errSteps) || lane.steps == MaxSteps) {
			break
		}
	}
	return err
}

func interrupted(ctx context.Context) error {
	if ctx.Err() == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrInterrupted, context.Cause(ctx))
}

// meter enforces the resource limits of one jq evaluation. It is also the context that gojq receives.
type meter struct {
	context.Context
	err          error
	instructions int
	stepsLeft    int

	limit   int // the memory limit, in bytes
	fixed   int // bytes in use for the whole evaluation: the input and regular expressions
	used    int // the bytes currently counted in all elements of regions
	regions []region
	holders []int // the indexes of the regions whose memory use includes jq values, in ascending order
	trial   trial
	roots   []root
	older   olderValues
	sliced  bool // some value may be a slice of a larger string or array

	input  Value
	values int // the number of JSON values that were decoded for input
	text   strings.Builder
}

// rewriteFactor is how many executed instructions count as one towards the instruction limit. A jq query is
// rewritten to call the meter, and those added calls must not use up the limit.
const rewriteFactor = 5

// Done counts instructions: gojq calls it before each one.
func (m *meter) Done() <-chan struct{} {
	const batch = 64
	switch m.instructions++; {
	case m.err != nil || m.instructions%batch != 0:
	case m.instructions/rewriteFactor >= MaxInstructions+m.values*instructionsPerValue:
		m.err = errInstructions
	default:
		m.err = interrupted(m.Context)
	}
	if m.err == nil {
		return nil
	}
	done := make(chan struct{})
	close(done)
	return done
}

func (m *meter) Err() error { return m.err }

// allow reports whether an operation of cost c stays within the evaluation's limits on memory and on steps
// (units of work). It subtracts the operation's steps from m.stepsLeft.
func (m *meter) allow(c cost) bool {
	switch m.stepsLeft -= c.steps + c.memory/stepBytes; {
	case m.err != nil:
	case m.fixed+m.used+c.memory > m.limit:
		m.err = errMemory
	case m.stepsLeft < 0:
		m.err = errSteps
	}
	return m.err == nil
}

// charge reports whether an operation with cost c stays within the expression's step and memory limits. If so, it
// adds the operation's memory to the use of region r.
func (m *meter) charge(r int, c cost) bool {
	if m.allow(c) {
		m.add(r, c.memory, 0)
	}
	return m.err == nil
}

// concatenate returns left + right, or nil if the evaluation exceeds a resource limit. If left is the result of the
// previous call, it appends in place, so that building a string in a loop does not take quadratic time.
func (m *meter) concatenate(left, right string) Value {
	size := len(left) + len(right)
	if len(left) <= 1<<10 {
		if !m.charge(m.top(), cost{memory: scalarBytes + size}) {
			return nil
		}
		return left + right
	}
	if size > m.text.Cap() || m.text.String() != left {
		if size += size / 4; !m.charge(m.top(), cost{memory: size}) {
			return nil
		}
		m.text = strings.Builder{}
		m.text.Grow(size)
		m.text.WriteString(left)
	}
	m.text.WriteString(right)
	return m.text.String()
}
