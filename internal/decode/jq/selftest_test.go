package jq

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestSelfTest_PassesAndCanFail(t *testing.T) {
	if err := selfTest(); err != nil {
		t.Error(err)
	}
	for _, p := range []probe{{`1`, `2`}, {`1`, ""}, {`error`, ""}, {`"x" * 100000 | length`, `100000`}} {
		if p.passes() {
			t.Errorf("%v passes", p)
		}
	}
}

// failSelfTest makes the self-test fail until the test ends, as an incompatible gojq would.
func failSelfTest(t *testing.T) {
	passing := selfTest
	selfTest = func() error { return ErrInternal }
	t.Cleanup(func() { selfTest = passing; fallbackCause.Store(nil) })
}

func TestFallback_RunsAnyExpression(t *testing.T) {
	failSelfTest(t)
	for source, want := range map[string]string{
		`.items[:2] | map(.id |= . + 1 | map_values(tostring))`:                   `[{"id":"1"},{"id":"2"}]`,
		`def square: . * .; reduce .items[:4][] as {$id} (0; . + ($id | square))`: `14`,
		`[.items[].id | tostring | select(test("^999"))] | length`:                `11`,
		// The meter rejects the first. The second would exceed MaxMemory if its instructions were charged and never freed.
		fmt.Sprintf(`"x" * %d | type`, MaxMemory+1<<20): `"string"`,
		`0 | until(. == 100000; . + 1)`:                 `100000`,
	} {
		if got, err := mustCompile(t, source).Eval(t.Context(), rows(10_000, `{"id":%d}`)); err != nil || string(Encode(got)) != want {
			t.Errorf("%s = %.100s, %v; want %s", source, Encode(got), err, want)
		}
	}
	if _, err := evaluate(t, `{gone}`, true); !errors.As(err, new(MissingError)) {
		t.Errorf("a missing path: error %v, want a MissingError", err)
	}
}

func TestFallback_LimitsInstructionsAndOutput(t *testing.T) {
	failSelfTest(t)
	for source, want := range map[string]error{`def f: f; try f catch 1`: errInstructions, `"x" * 5000000`: ErrLimit} {
		if _, err := evaluate(t, source, false); !errors.Is(err, want) {
			t.Errorf("%s: error %v, want %v", source, err, want)
		}
	}
}

func TestFallback_IsReportedAfterAFailedSelfTest(t *testing.T) {
	if err := Fallback(); err != nil {
		t.Fatal(err)
	}
	failSelfTest(t)
	if err := Fallback(); !errors.Is(err, ErrInternal) {
		t.Errorf("error %v, want ErrInternal", err)
	}
}

// A newer gojq may pass the self-test, and still implement a builtin with a function that has no cost estimate.
func TestFallback_RunsAndReportsAFunctionOfUnknownCost(t *testing.T) {
	const name = "_subtract"
	estimate := estimators[name]
	delete(estimators, name)
	t.Cleanup(func() { estimators[name] = estimate; fallbackCause.Store(nil) })
	if got, err := evaluate(t, `[.list[] | length - 3]`, false); got != `[-2]` || err != nil {
		t.Errorf("got %s, %v; want [-2]", got, err)
	}
	if err := Fallback(); !errors.Is(err, ErrInternal) || !strings.Contains(err.Error(), name) {
		t.Errorf("error %v, want ErrInternal and the function's name", err)
	}
}
