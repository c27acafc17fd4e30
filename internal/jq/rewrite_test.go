package jq

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/itchyny/gojq"
)

// assertMatchesGojq compares an expression's outputs, their order and its error message with
// those of plain gojq, on each kind of value.
func assertMatchesGojq(t *testing.T, source string) {
	t.Helper()
	input, err := Decode([]byte(`[null, true, 2, -1.50, 12345678901234567890123, "a,é A", "[1]", [], [3,1,[2],1], ["a","g"], [[1,2],[3]],
		[{"key":"k","value":1,"a":2},{"key":"j","a":1}], {}, {"a":[1,{"b":2},3],"b":{"k":"k"},"k":"a","i":1}]`))
	if err != nil {
		t.Fatal(err)
	}
	query, err := gojq.Parse("[limit(20; try (" + source + ") catch {error: .})]")
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	e := mustCompile(t, query.String())
	plain, _ := gojq.Compile(query)
	for _, v := range input.([]Value) {
		want, _ := plain.Run(v).Next()
		if got, err := e.Eval(t.Context(), v); err != nil || string(Encode(got)) != string(Encode(want)) {
			t.Errorf("%s | %s = %s, %v; want %s", Encode(v), source, Encode(got), err, Encode(want))
			return
		}
	}
}

func TestRewrite_SyntaxMatchesGojq(t *testing.T) {
	for op := range strings.FieldsSeq(`+ - * / % == != < <= > >= // and = |= += -= *= /= %= //=`) {
		for _, operands := range []string{`. @ .`, `(.[0], .[1]) @ (1, 2)`, `.a @ .i`, `.[]? @ empty`, `.a[1].b @ nan`, `.a[.i:] @ [7]`, `(1, 2) @ 3`} {
			assertMatchesGojq(t, strings.Replace(operands, "@", op, 1))
		}
	}
	for path := range strings.SplitSeq(`.[] ¦ .a[]? ¦ .a[]?? ¦ .a?[].b? ¦ .[.k] ¦ .b[.k]? ¦ .[.k]?[.i] ¦ .[][0, 1] ¦ .[(0, 1):(2, 3)] ¦ .a[1:]? ¦ ."\(.k)" ¦ .. ¦ `+
		`.[] | select(. != 1) ¦ getpath(["a", 1]) ¦ first(.[]) ¦ nth(1) ¦ recurse(.[]?; . != 1) ¦ until(type != "array"; .[0]) ¦ .x // .a ¦ .[.k]?[0] // .[0]? // . ¦ .a1."b?"[-1] // .[1:] ¦ select(any) ¦ [.] ¦ . + 1`, " ¦ ") {
		for _, use := range []string{`@`, `path(@)`, `del(@)`, `pick(@)`, `(@) |= [tojson]`} {
			assertMatchesGojq(t, strings.Replace(use, "@", path, 1))
		}
	}
	for source := range strings.SplitSeq(`"\(1, 2)-\(., 4)" ¦ @uri "a b\(.)\("c d")" ¦ @base64 "plain" ¦ @sh ¦ @csv ¦ @nope "\(.)" ¦ "\(.)"[1:] ¦ {"x\(., 1)": (1, 2)} ¦ `+
		`. as {"\(.k)": $v} | $v ¦ -. ¦ reduce .[] as $x (0, 1; . + $x, 5) ¦ reduce .[] as $x (0; empty) ¦ foreach .[] as [$x] ?// $x (0, 1; . + 1, 7; [., $x]) ¦ `+
		`label $out | .[] | ., break $out ¦ [.[] | try error catch .] ¦ def map(f): 1; map(.), with_entries(.) ¦ def f(length): length; f(7) ¦ def path(f): 1; .a = 2 ¦ `+
		`def recurse: 1; .. ¦ def tostring: "t"; "\(.)" ¦ def f: 1; f + f ¦ fromstream(tostream) ¦ gsub("(?<x>[a-z])"; .x + "1", "2") ¦ match(["a", "gi"]) ¦ `+
		`def f: if length < 3 then (. + [1], . + [2]) | f end; [] | f ¦ def f: ., (.[]? | f); path(f) ¦ def f($n): if $n > 0 then f($n - 1), $n else .[]? end; f(2) ¦ `+
		`path(until(("x" * 99999)[1:] and (.[0] | type) != "array"; .[0])) ¦ {a: (. as [$x] ?// $x | $x)} | .a[0] ¦ 0 | while(. < 3; . + (1, 2)) ¦ `+
		`fromstream(tostream, ([.] | tostream)) ¦ . as $v | fromstream(1 | truncate_stream($v | tostream)) ¦ `+
		`reduce range(200) as $i ({v: .}; .l += [$i]) ¦ map([("x" * 9000)[-1:], .])`, " ¦ ") {
		assertMatchesGojq(t, source)
	}
}

// Beyond cutDepth recursive calls, the rewritten query saves memory by dropping gojq's backtracking points (see
// cutTemplate). Every expression must still give the same results at that depth as in plain gojq.
func TestCut_MatchesGojq(t *testing.T) {
	for step := range strings.SplitSeq(`.[] ¦ .[]? ¦ .. ¦ first(.[]) ¦ limit(2; .[]) ¦ .a // .k ¦ (.[]? // 1) ¦ empty ¦ null, false ¦ ., error ¦ `+
		`try (., error) catch 7 ¦ ., break $out ¦ break $out ¦ label $in | ., break $in ¦ repeat(.) ¦ range(1) ¦ .[] | select(. != 1) ¦ `+
		`foreach .[] as $x (0; . + 1) ¦ . as [$x] ?// $x | $x ¦ .[] |= (1, 2) ¦ splits(",") ¦ recurse(.[]?)`, " ¦ ") {
		deep := fmt.Sprintf(`label $out | def f($n): if $n > 0 then f($n - 1) elif $n > -2 then (%s) | f($n - 1) end; f(%d)`, step, cutDepth)
		for _, use := range []string{`@`, `path(@)`, `@ | .[0]`} {
			assertMatchesGojq(t, strings.Replace(use, "@", deep, 1))
		}
	}
	assertMatchesGojq(t, `[0 | recurse(. + 1, . + 15; . < 25) | first(until(. > 40; . + 1, 0)) + .]`)
}

// Each iteration of a jq loop must add little to the counted memory. The test lowers the limit to a hundredth of
// MaxMemory, so that short loops are enough to show that.
func TestEval_LoopsKeepLittleOfEachRound(t *testing.T) {
	rounds := map[string]int{
		`0 | until(. == N; STEP)`:                                    3000,
		`last(0 | while((. <= N)?; STEP))`:                           3000,
		`nth(N; 0 | recurse(STEP))`:                                  3000,
		`def f: if . < N then (STEP) | f end; 0 | f`:                 3000,
		`def f: if . < N then 1 + ((STEP) | f) else 0 end; 0 | f`:    2000,
		`def f($n): if $n > 0 then (STEP) | f($n - 1) end; 0 | f(N)`: 2000,
		`first(0 | until(. == N; (STEP), 0))`:                        2000,
	}
	for loop, n := range rounds {
		for _, step := range []string{`first(. + 1)`, `[. + 1][]`, `try (. + 1)`, `(. + 1) // 0`, `range(. + 1; . + 2)`} {
			source := strings.NewReplacer("N", strconv.Itoa(n), "STEP", step).Replace(loop)
			if got, err := evalWithin(t, MaxMemory/100, source); got != n {
				t.Errorf("%s = %v, %v; want %d", source, got, err, n)
			}
		}
	}
}

func TestEval_ChargesOnceForAValueThatManyRowsShare(t *testing.T) {
	for _, source := range []string{
		`[range(500)] as $table | [range(4000) | {$table} | .a = 1 | .b = 2 | .c = 3] | length`,
		`[range(500)] as $table | reduce range(4000) as $i ([]; .[$i % 20] += [$table]) | add | length`,
	} {
		if got, err := evalWithin(t, MaxMemory/12, source); got != 4000 {
			t.Errorf("%s = %v, %v; want 4000", source, got, err)
		}
	}
}

// evalWithin evaluates an expression with the given limit of memory.
func evalWithin(t *testing.T, limit int, source string) (Value, error) {
	t.Helper()
	p, err := newProgram(mustCompile(t, source).limited)
	if err != nil {
		t.Fatal(err)
	}
	return p.run(&meter{Context: t.Context(), limit: limit, stepsLeft: MaxSteps, regions: make([]region, 1)})
}

// unlimitedBuiltins need no limit: expressions cannot use them, or they allocate only a constant amount.
var unlimitedBuiltins = strings.Fields(`
	debug env input inputs localtime modulemeta now strflocaltime builtins
	empty error halt halt_error has in not type utf8bytelength toboolean mktime first/0 last/0 skip
	arrays booleans finites iterables normals nulls numbers objects scalars strings values
	infinite isfinite isinfinite isnan isnormal nan
	acos acosh asin asinh atan atan2 atanh cbrt ceil copysign cos cosh drem erf erfc exp exp10 exp2 expm1 fabs fdim floor fma
	fmax fmin fmod gamma hypot j0 j1 ldexp lgamma log log10 log1p log2 logb nearbyint nextafter nexttoward pow remainder rint
	round scalb scalbln significand sin sinh sqrt tan tanh tgamma trunc y0 y1`)

// This test fails if an upgrade of gojq adds a builtin, or changes one that builtins.jq redefines.
func TestBuiltins_AreLimitedAndMatchGojq(t *testing.T) {
	all, err := mustCompile(t, `builtins`).Eval(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	arguments := [][]string{
		{``},
		{`(1, 2)`, `("a", ",")`, `(.a)`, `(.[0], null)`, `([["a"]], ["a"])`},
		{`(1, 2; 3, 4)`, `("a", "."; "i", "g")`, `(["a"], [1]; .[]?)`, `({"k": 1}; .key)`},
		{`(0, 1; 4, 5; 2, 3)`, `("a", "."; "x", "y"; "i", "g")`, `({"k": 1}; .[]; .key)`},
		{`({"k": 1}; .[]; .key; reverse)`},
	}
	for _, builtin := range all.([]Value) {
		name, digit, _ := strings.Cut(builtin.(string), "/")
		arity, _ := strconv.Atoi(digit)
		if (signature{name, arity}).hasLimitedForm() {
			for _, args := range arguments[arity] {
				assertMatchesGojq(t, name+args)
			}
		} else if !slices.Contains(unlimitedBuiltins, name) && !slices.Contains(unlimitedBuiltins, builtin.(string)) {
			t.Errorf("%s has no limit: add it to operations, builtins.jq or unlimitedBuiltins", builtin)
		}
	}
}

func TestEval_PanicIsAnInternalError(t *testing.T) {
	notAValue := struct{}{}
	if _, err := mustCompile(t, `try type catch "caught"`).Eval(t.Context(), notAValue); !errors.Is(err, ErrInternal) {
		t.Errorf("error %v, want ErrInternal", err)
	}
}
