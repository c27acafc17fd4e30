package jq

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/itchyny/gojq"
)

// randomPath returns a path in a random spelling, an input with the value 7 at that path, and
// an input that lacks the path.
func randomPath(r *rand.Rand) (path string, present, missing Value) {
	names := []string{"a", "address1", "x2y", "_", "_9", "if", "null", "b-c", "a.b", "0", "", "é", `q"\`, "a b"}
	var steps []Value
	for n := range 1 + r.IntN(4) {
		if n > 0 && r.IntN(4) == 0 {
			i := r.IntN(6) - 3
			steps, path = append(steps, i), path+fmt.Sprintf([]string{"[%d]", ".[%d]", "[ %d ]"}[r.IntN(3)], i)
			continue
		}
		name := names[r.IntN(len(names))]
		quoted := string(Encode(name))
		spellings := []string{Selector(name), Selector(name), " " + Selector(name), " # c\n" + Selector(name), "." + quoted, ".[" + quoted + "]"}
		if n > 0 {
			spellings = append(spellings, "["+quoted+"]")
		}
		steps, path = append(steps, name), path+spellings[r.IntN(len(spellings))]
		if r.IntN(10) == 0 {
			path = "(" + path + ")"
		}
	}
	present, cut := 7, r.IntN(len(steps))
	for n, step := range slices.Backward(steps) {
		wrap := func(v Value, without bool) Value {
			i, isIndex := step.(int)
			switch {
			case i < 0 && without:
				return make([]Value, -i-1)
			case i < 0:
				return append([]Value{v}, make([]Value, -i-1)...)
			case isIndex && without:
				return make([]Value, i)
			case isIndex:
				return append(make([]Value, i), v)
			case without:
				return map[string]Value{}
			}
			return map[string]Value{fmt.Sprint(step): v}
		}
		present, missing = wrap(present, false), wrap(missing, n == cut)
	}
	return path, present, missing
}

func TestCompileStrict_RequiresEverySpellingOfAPath(t *testing.T) {
	// The test also covers CompileKey, which reports a missing path as an error only if it is a simple path, such as
	// .a.b[0]. This pattern matches the simple paths, as gojq prints them.
	released := regexp.MustCompile(`^\.[A-Za-z_]\w*(\.[A-Za-z_]\w*|\[\d+\])*$`)
	places := []string{`%s`, `{k: %s}`, `[{k: {l: %s}}]`, `"a\(%s)"`, `@uri "\(%s)"`, `{"k\(%s)": 1}`}
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		path, present, missing := randomPath(r)
		place := places[r.IntN(len(places))]
		check := func(compile func(string) (*Expr, error), path string, input Value, wantMissing bool) {
			t.Helper()
			source := fmt.Sprintf(place, path)
			e, err := compile(source)
			lax, laxErr := Compile(source)
			if err != nil || laxErr != nil {
				t.Fatalf("seed %d: %s: %v", seed, source, errors.Join(err, laxErr))
			}
			got, err := e.Eval(t.Context(), input)
			want, _ := lax.Eval(t.Context(), input)
			if wantMissing && !errors.As(err, new(MissingError)) || !wantMissing && (err != nil || string(Encode(got)) != string(Encode(want))) {
				t.Errorf("seed %d: %s on %s = %s, %v; want missing: %v", seed, source, Encode(input), Encode(got), err, wantMissing)
			}
		}
		check(CompileStrict, path, present, false)
		check(CompileStrict, path, missing, true)
		check(CompileStrict, path+"?", missing, false)
		check(CompileStrict, "("+path+" // null)", missing, false)
		check(CompileKey, path, present, false)
		parsed, _ := gojq.Parse(path)
		check(CompileKey, path, missing, released.MatchString(parsed.String()))
	}
}

func TestCompileStrict_NamesTheMissingPath(t *testing.T) {
	for source, want := range map[string]string{`.a1.b`: `.a1.b`, `{"a-b"}`: `."a-b"`, `.list[0]["x"]`: `.list[0].x`, `.list["0"]`: `.list."0"`} {
		if _, err := evaluate(t, source, true); err == nil || !strings.HasPrefix(err.Error(), want+" is missing") {
			t.Errorf("%s: error %v, want %s is missing", source, err, want)
		}
	}
}

func TestReads_IgnoresTextThatIsNoName(t *testing.T) {
	for source, want := range map[string]bool{
		`.steps.a.value.ok`: true, `.steps.a["value"]`: true, `.steps.a | has("value")`: true, `.steps.a as {$value} | $value`: true, `.steps.a | {value}`: true,
		`.steps.a != null and .payload.value`: false, `null != .steps.a and .payload.value`: false,
		`try .steps.a # has a value`: false, `.steps.a as $value | $value.ref == "no value"`: false,
	} {
		e, err := Compile(source)
		if err != nil || e.Reads("steps", "a", "value") != want {
			t.Errorf("%s: %v; want Reads to be %v", source, err, want)
		}
	}
}
