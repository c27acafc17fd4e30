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
	MaxSteps        = 500_000_000 // within instructions: a step visits a value or copies 16 bytes
	MaxMemory       = 48 << 20    // bytes in use, besides the decoded input
	MaxWithInput    = 144 << 20   // bytes in use, including it
	MaxOutput       = 4 << 20     // bytes

	// Each decoded value adds to MaxInstructions and MaxMemory, so that a pass over a long
	// list fits, while a runaway expression on a small input still ends early.
	instructionsPerValue = 50
	memoryPerValue       = 64

	maxEncoded = 3 * MaxOutput // the output with escapes and the longest form of each number
	maxDepth   = 10_000
)

var (
	// ErrLimit is wrapped by the error of an evaluation that exceeded a limit.
	ErrLimit = errors.New("expression limit exceeded")
	// ErrInterrupted is wrapped by the error of an evaluation whose context was done. It
	// implies nothing about the input.
	ErrInterrupted = errors.New("the evaluation was interrupted")

	errInstructions = fmt.Errorf("%w: more than %d instructions plus %d per input value", ErrLimit, MaxInstructions, instructionsPerValue)
	errSteps        = fmt.Errorf("%w: more than %d steps of copying, comparing or searching", ErrLimit, MaxSteps)
	errMemory       = fmt.Errorf("%w: more than %d MiB of memory, %d MiB with the decoded input, or %d levels", ErrLimit, MaxMemory>>20, MaxWithInput>>20, maxDepth)
)

// lanes limit the memory of all evaluations in the process. An evaluation starts in the
// first lane and starts again in the next if it needs more, so it holds no memory while
// it waits. A lane is never held around I/O, so waiting cannot stop virtual time.
var lanes = []struct {
	memory, steps int
	running       chan struct{}
}{
	{512 << 10, MaxSteps / 100, make(chan struct{}, 16)},
	{6 << 20, MaxSteps, make(chan struct{}, 2)},
	{MaxWithInput, MaxSteps, make(chan struct{}, 1)},
}

// metered calls evaluate in each lane until one is large enough.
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
					runtime.GC() // or the next large input would be decoded on top of this one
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

// meter enforces the limits of one evaluation. It is the context that gojq receives.
type meter struct {
	context.Context
	err          error
	instructions int
	stepsLeft    int

	limit     int // bytes
	fixed     int // bytes in use until the end: the input and regular expressions
	live      int // other bytes in use at the last measurement
	allocated int // estimated bytes since then

	input     Value
	values    int  // decoded for input
	inputHeap heap // left out of measurements, because fixed includes it
	machine   gojq.Iter
	sliced    []block // the strings and arrays of which a slice may exist
	text      strings.Builder
}

// instructionBytes is an allowance for the stack frames, variables and literals that
// instructions allocate.
const instructionBytes = 64

// Done counts instructions: gojq calls it before each one.
func (m *meter) Done() <-chan struct{} {
	const batch = 64
	switch m.instructions++; {
	case m.err != nil || m.instructions%batch != 0:
	case m.instructions >= MaxInstructions+m.values*instructionsPerValue:
		m.err = errInstructions
	case m.charge(cost{memory: batch * instructionBytes}):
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

// charge reports whether an operation may run. Most of what an expression allocates is
// garbage at once, so reaching the limit only triggers a measurement.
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
	m.sliced = slices.DeleteFunc(h.sliced, func(b block) bool { return !b.used })
	m.live, m.text = h.bytes, strings.Builder{}
	m.stepsLeft -= h.steps
}

// concatenate returns left + right, or nil beyond a limit. It appends in place if left
// is its previous result, so that folding a list into a text is not quadratic.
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
