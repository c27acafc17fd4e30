package jq

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/itchyny/gojq"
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

	// maxEncoded limits the output's worst-case size as JSON: with escapes, and each number in its longest form.
	maxEncoded = 3 * MaxOutput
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

// metered calls evaluate in the first lane, which has the lowest limits. If the evaluation exceeds a lane's limit on
// memory or steps, metered restarts it in the next lane.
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
				m := &meter{Context: ctx, limit: lane.memory, stepsLeft: lane.steps}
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

	limit     int // the memory limit, in bytes
	fixed     int // bytes in use until the end: the input and regular expressions
	live      int // other bytes in use at the last measurement
	allocated int // the estimated bytes that were allocated since that measurement

	input     Value
	values    int       // the number of JSON values that were decoded for input
	inputHeap heap      // the input's memory; measure skips it, because m.fixed already includes it
	machine   gojq.Iter // the running program; nil if it could not be instrumented
	sliced    []block   // strings and arrays that may have been sliced; a slice keeps the whole value in memory
	text      strings.Builder
}

// instructionBytes is the memory that is charged for each instruction. It is an allowance for stack frames, variables
// and literals.
const instructionBytes = 64

// Done counts instructions: gojq calls it before each one.
func (m *meter) Done() <-chan struct{} {
	const batch = 64
	switch m.instructions++; {
	case m.err != nil || m.instructions%batch != 0:
	case m.instructions >= MaxInstructions+m.values*instructionsPerValue:
		m.err = errInstructions
	case m.machine == nil || m.charge(cost{memory: batch * instructionBytes}):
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

// charge adds an operation's estimated cost to the totals, and reports whether the operation may run. Most of what an
// expression allocates becomes garbage at once. So when the estimates reach the memory limit, charge measures the
// memory that is really in use, and compares that with the limit instead.
func (m *meter) charge(c cost) bool {
	m.allocated += c.memory
	if m.allocated > max(m.limit-m.fixed-m.live, m.limit/8) {
		if c.memory <= m.limit {
			m.measure()
		}
		if m.allocated = c.memory; m.fixed+m.live+c.memory > m.limit {
			m.err = errMemory
		}
	}
	if m.stepsLeft -= c.steps + c.memory/stepBytes; m.stepsLeft < 0 && m.err == nil {
		m.err = errSteps
	}
	return m.err == nil
}

func (m *meter) measure() {
	if m.inputHeap.steps == 0 {
		m.inputHeap.add(m.input)
	}
	h := heap{counted: &m.inputHeap, sliced: outermost(m.sliced)}
	h.addMachine(m.machine)
	h.releaseCopies()
	m.sliced = slices.DeleteFunc(h.sliced, func(b block) bool { return !b.used })
	m.live, m.text = h.bytes, strings.Builder{}
	m.stepsLeft -= h.steps
}

// concatenate returns left + right, or nil if that would exceed a limit of the evaluation. If left is the result of the
// previous call, it appends in place, so that building a string piece by piece does not take quadratic time.
func (m *meter) concatenate(left, right string) Value {
	size := len(left) + len(right)
	if size > m.text.Cap() || m.text.String() != left {
		if size += size / 4; !m.charge(cost{memory: size}) {
			return nil
		}
		m.text = strings.Builder{}
		m.text.Grow(size)
		m.text.WriteString(left)
	}
	m.text.WriteString(right)
	return m.text.String()
}
