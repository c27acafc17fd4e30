package jq

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/itchyny/gojq"
)

// The meter depends on gojq's internals, and a user's module may select a newer gojq with different ones. So the meter
// tests itself. If it does not work, expressions run on unmodified gojq. That fallback still limits the instructions,
// the decoded input and the output, but not the memory or the steps of what an expression computes.

// fallbackCause holds the first error that made an expression use the fallback.
var fallbackCause atomic.Pointer[error]

// Fallback returns nil unless expressions have to use the fallback described above. Its error states the cause and the
// fix. A service should log that error once it has compiled its expressions.
func Fallback() error {
	err := selfTest()
	if cause := fallbackCause.Load(); cause != nil {
		err = *cause
	}
	if err != nil {
		return fmt.Errorf("%w, so expressions run without a memory limit", err)
	}
	return nil
}

// newProgram compiles a query and instruments it. If that fails, or the self-test has, it returns the plain program.
func newProgram(query *gojq.Query) (*program, error) {
	cause := selfTest()
	if cause == nil {
		p, err := plainProgram(query)
		if err != nil {
			return nil, err
		}
		if cause = p.instrument(); cause == nil {
			return p, nil
		}
	}
	fallbackCause.CompareAndSwap(nil, &cause)
	return plainProgram(query) // compile again, because instrument may have changed part of the code
}

// probe is an expression that tests whether the meter enforces the memory limit. Even if the limit is not enforced, the
// expression needs at most a few megabytes.
type probe struct {
	source string
	want   string // the result as JSON, or "" if the expression must exceed probeMemory
}

const probeMemory = 64 << 10

var probes = []probe{
	{`{a: [1, 2, 3], b: 1} | .a[] |= . + 1 | .a[0] = 7 | del(.b) | map_values(.[:2])`, `{"a":[7,3]}`},
	{`reduce range(20) as $i (0; "x" * 10000 | length)`, `10000`}, // discarded strings do not count towards the limit
	{`"x" * 100000 | length`, ""},
	{`[range(20) | "x" * 10000] | length`, ""},
	{`.[10000] = 1 | length`, ""},
	{`def f: if . < 10000 then (. + 1 | f) + 1 end; 0 | f`, ""},
}

// selfTest returns an error if the meter, which enforces the limits, does not work with this build's version of gojq.
var selfTest = sync.OnceValue(func() error {
	for i, p := range probes {
		if !p.passes() {
			return fmt.Errorf("%w: self-test %d failed", ErrInternal, i+1)
		}
	}
	return nil
})

func (p probe) passes() bool {
	query, err := gojq.Parse(p.source)
	if err != nil {
		return false
	}
	compiled, err := plainProgram(query)
	if err != nil || compiled.instrument() != nil {
		return false
	}
	got, err := compiled.run(&meter{Context: context.Background(), limit: probeMemory, stepsLeft: MaxSteps})
	if p.want == "" {
		return errors.Is(err, errMemory)
	}
	return err == nil && string(Encode(got)) == p.want
}
