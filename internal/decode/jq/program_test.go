package jq

import (
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unsafe"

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
	if p, err := plainProgram(e.query); err != nil || p.instrument() != nil {
		t.Errorf("%s runs without the meter", source)
	}
	plain, _ := gojq.Compile(query)
	for _, v := range input.([]Value) {
		want, _ := plain.Run(v).Next()
		if got, err := e.Eval(t.Context(), v); err != nil || string(Encode(got)) != string(Encode(want)) {
			t.Errorf("%s | %s = %s, %v; want %s", Encode(v), source, Encode(got), err, Encode(want))
			return
		}
	}
}

func TestProgram_SyntaxMatchesGojq(t *testing.T) {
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

// copyingBuiltins are the public jq functions, implemented in Go, that need no cost estimate of their own. They are
// known to cost no more than the default estimate, copyCost.
var copyingBuiltins = strings.Fields(`
	acos acosh ascii_downcase ascii_upcase asin asinh atan atan2 atanh builtins cbrt ceil copysign cos cosh drem erf
	erfc exp exp10 exp2 expm1 fabs fdim floor fma fmax fmin fmod frexp gamma gmtime hypot implode infinite isfinite
	isinfinite isnan isnormal j0 j1 ldexp lgamma log log10 log1p log2 logb mktime modf modulemeta nan nearbyint
	nextafter nexttoward pow remainder reverse rint round scalb scalbln significand sin sinh sqrt strptime tan tanh
	tgamma toboolean trunc y0 y1`)

// nativeFunctions returns the names of the Go functions that an expression's code calls.
func nativeFunctions(t *testing.T, source string) (names []string) {
	t.Helper()
	p, err := plainProgram(mustCompile(t, source).query)
	if err != nil {
		t.Fatal(err)
	}
	for _, code := range field(reflect.ValueOf(p.code), "codes").Seq2() {
		if f, ok := field(code, "v").Interface().([3]any); ok && opName(field(code, "op")) == "call" {
			names = append(names, f[2].(string))
		}
	}
	return names
}

// This test fails if a newer gojq adds a native function, public or internal, that has no cost estimate.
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
	known := slices.Clone(copyingBuiltins)
	for names := range estimators {
		known = append(known, strings.Fields(names)...)
	}
	for _, builtin := range all.([]Value) {
		name, digit, _ := strings.Cut(builtin.(string), "/")
		arity, _ := strconv.Atoi(digit)
		if slices.Contains(impure, name) || slices.Contains([]string{"debug", "input", "inputs", "halt", "halt_error"}, name) {
			continue
		}
		for _, native := range nativeFunctions(t, name+arguments[arity][0]) {
			if !slices.Contains(known, native) {
				t.Errorf("%s has no cost estimate: add it to estimators, or to copyingBuiltins if it at most copies its operands", native)
				known = append(known, native)
			}
		}
		for _, args := range arguments[arity] {
			assertMatchesGojq(t, name+args)
		}
	}
}

// During a jq assignment, gojq records the arrays and objects that it copies in a set, called the allocator. The test
// builds that set by hand, with the type that gojq 0.12.21 uses, so that it also runs with an earlier version.
func TestReleaseCopies_KeepsOnlyTheCopiesInUse(t *testing.T) {
	array, object, overwritten := make([]Value, 2, 5), map[string]Value{"a": 1}, []Value{1}
	allocator := map[unsafe.Pointer]struct{}{}
	for _, v := range []Value{array, object, overwritten} {
		allocator[reflect.ValueOf(v).UnsafePointer()] = struct{}{}
	}
	var h heap
	h.add([]Value{allocator, array[1:], array, object})
	h.releaseCopies()
	if !owns(allocator, array) || !owns(allocator, object) || owns(allocator, overwritten) {
		t.Errorf("owns the array: %v, the object: %v, the overwritten copy: %v", owns(allocator, array), owns(allocator, object), owns(allocator, overwritten))
	}
}

func TestEval_PanicIsAnInternalError(t *testing.T) {
	notAValue := struct{}{}
	if _, err := mustCompile(t, `try type catch "caught"`).Eval(t.Context(), notAValue); !errors.Is(err, ErrInternal) {
		t.Errorf("error %v, want ErrInternal", err)
	}
}
