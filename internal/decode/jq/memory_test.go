//go:build !race

// The race detector changes how much memory is allocated, and slows these single-goroutine
// tests down. make test runs them without it.

package jq

import (
	"context"
	"errors"
	"runtime"
	"strings"
	"testing"
)

// Without limits, each expression would use hundreds of megabytes or more. The test measures all
// allocations before the error, including garbage, because the peak memory cannot be higher than that.
func TestEval_RejectsLargeValuesBeforeAllocatingThem(t *testing.T) {
	if testing.Short() {
		t.Skip("runs many expressions up to their limits")
	}
	const (
		mb     = `("x" * 1000000)`
		list   = `([0] | until(length > 100000; . + .))`
		shared = `(reduce range(60) as $i (1; [., .]))`
		merged = `(reduce range(60) as $i ({}; {a: ., b: .}))`
	)
	for _, source := range []string{
		`"x" * 1500000000`, `1e9 * "x"`, `try ("x" * 1e9) catch "caught"`, `{a: "x"} | .a *= 1e9`,
		`"x" | until(false; . + .)`, `[1] | until(false; . + .)`, `"x" | until(false; "\(.)\(.)")`, `"\"" | until(false; tojson)`,
		`"x" | until(false; @base64)`, `"'" | until(false; @sh)`, `[range(1e9)]`, `[range(1e9) | {a: .}]`, `def f: [f]; f`,
		`[range(1000) | ` + mb + `]`, `[range(1000) | ` + mb + ` | .[:1]]`, `[range(1000) | {(` + mb + ` | .[1:3]): 1}]`, `[range(1000) | ` + mb + ` | ltrimstr(.[1:])]`,
		`[range(1000) | ` + list + ` | .[-1:]]`, list + ` as $l | def f: $l | map(f); f`, list + ` as $l | [range(1000) | $l | implode]`,
		mb + ` as $s | [range(1000) | $s] | add`, mb + ` as $s | [range(1000)] | join($s)`, mb + ` as $s | [range(1000) | $s] | @csv`,
		`"x" * 2e7 | explode`, `"x" * 2e7 | split("")`, `"x" * 2e7 | . / "x"`, `"x" * 2e7 | indices("x")`,
		mb + ` | [match(""; "g")]`, mb + ` as $s | "x" * 1000 | gsub("x"; $s)`, `"x" | test("(abcdefghij){1000}" * 200)`, `"x" | test("x" * 1e6)`,
		`"a" * 20000 | test("(a?)" * 5000)`,
		`null | setpath([5e8]; 1)`, `null | .[500000000] = 1`, `null | .a[5e8] |= 1`, `null | pick(.[5e8])`, `fromstream([[5e8], 1])`,
		list + ` as $l | [range(1000) | []] | .[][100000] = 1`, list + ` as $l | [range(1000) | $l] | del(.[][0])`,
		list + ` as $l | [$l, (range(1000) | [])] | transpose`, `"[" + "{\"\":0}," * 1e6 + "0]" | fromjson`, `0 | strftime("%1000Y" * 1e6)`,
		shared + ` | tojson`, shared + ` | flatten`, shared + ` | . == .`, shared + ` | sort`, shared + ` | del(.[0][0])`, merged + ` | . * .`,
		`reduce range(9000) as $i (1; [.]) | [path(..)]`, `reduce range(100000) as $i (1; [.]) | tojson`,
		`2 | until(false; . * .)`, `("9" * 10000 | tonumber) as $n | [range($n; $n * 2)]`, list + ` | . - map(1)`, `jn(1e9; 1e9)`,
	} {
		e := mustCompile(t, source)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := e.Eval(t.Context(), nil)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, ErrLimit) || allocated > 8*MaxMemory {
			t.Errorf("%s: error %v after allocating %d MiB, want ErrLimit", source, err, allocated>>20)
		}
	}
}

// heapProbe is a context that measures the live heap now and then during an evaluation.
type heapProbe struct {
	context.Context
	checks, next int
	peak         uint64
}

func (p *heapProbe) Err() error {
	if p.checks++; p.checks > p.next {
		p.next, p.peak = p.checks*5/4, max(p.peak, liveHeap())
	}
	return nil
}

func liveHeap() uint64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

// Plain gojq would keep hundreds of megabytes in use for each expression.
func TestEval_KeepsTheLiveHeapWithinTheLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("runs many expressions up to their limits")
	}
	const prefix = `def mb: "x" * 1000000; def list: [0] | until(length > 50000; . + .); [range(300)] | `
	for _, source := range []string{
		`map("a," + mb | split(",")[0])`, `.[] |= (mb | .[:1])`, `INDEX("\(.)" + mb | .[:3])`,
		`[] | until(length == 300; .[length] = mb[:1])`,

		`map_values(mb)`, `sort_by(mb)`, `add(.[] | mb)`, `walk(numbers |= mb)`, `map(last(range(2) | mb))`,
		`with_entries({key: "\(.key)", value: mb})`, `reduce .[] as $i ([]; .[$i] = mb)`, `[foreach .[] as $i (0; mb)]`,
		`mb as $s | map($s | ascii_upcase)`, `mb as $s | map(@uri "a\($s)")`, `map(try error(mb) catch .)`,
		`list as $l | map({$l} | del(.l[1:]))`, `[combinations(3)]`, `. as $l | [recurse($l[])]`,
		`"" | until(false; (. + "x" * 1000) // 1)`,
		`0 | until(false; limit(1; . + 1))`, `0 | until(false; nth(0; . + 1))`,
		`0 | until(false; first(. + 1))`, `0 | until(false; . + 1, 0)`, `def f: {a: .} | f; f`,
		`0 | until(false; (.a? // 1) + (. // 1))`, `def f: (.a? // 1) + (. // 1) | {a: f}; 0 | f`,
		`null | path(until(false; .a.a.a.a.a.a.a.a.a.a.a.a))`, `def f: if . == 0 then true else . - 1 | IN(f) end; 1e7 | f`,
	} {
		e, probe := mustCompile(t, prefix+source+" | length"), &heapProbe{Context: t.Context()}
		before := liveHeap()
		if got, err := e.Eval(probe, nil); !errors.Is(err, ErrLimit) {
			t.Errorf("%s = %v, %v; want ErrLimit", source, got, err)
		}
		if probe.peak > before+MaxMemory*5/4 {
			t.Errorf("%s: %d MiB were in use", source, (probe.peak-before)>>20)
		}
	}
}

// Each assignment copies 1 MiB 150 times, and overwrites each copy. Without releaseCopies, gojq 0.12.21 and later would
// keep all the copies alive until the assignment ends.
func TestEval_FreesTheOverwrittenCopiesOfAnAssignment(t *testing.T) {
	if testing.Short() {
		t.Skip("measures the heap many times")
	}
	const prefix = `([0] | until(length > 50000; . + .)) as $l | {} | `
	for _, source := range []string{
		`(range(150) as $i | .a, .a[0]) = $l`,
		`.a = $l | (range(150) as $i | .a[:0]) = [1]`,
	} {
		e, probe := mustCompile(t, prefix+source+" | length"), &heapProbe{Context: t.Context()}
		before := liveHeap()
		if got, err := e.Eval(probe, nil); got != 1 || err != nil {
			t.Errorf("%s = %v, %v; want 1", source, got, err)
		}
		if probe.peak > before+MaxMemory*5/4 {
			t.Errorf("%s: %d MiB were in use", source, (probe.peak-before)>>20)
		}
	}
}

// Values that are no longer in use do not count towards the memory limit. An assignment counts only the
// copies that gojq really makes.
func TestEval_AcceptsOrdinaryWorkOnLargeInputs(t *testing.T) {
	lines, list := rows(9000, `{"sku":"s%010d"}`), rows(315_000, `{"id":%d}`)
	for _, c := range []struct {
		input        Value
		source, want string
	}{
		{lines, `reduce .items[] as $l (""; . + $l.sku + "\n") | length`, "108000"},
		{lines, `reduce .items[:3000][] as $l ([]; . + [$l]) | length`, "3000"},
		{lines, `reduce .items[] as $l ([]; (. + [$l])[-1000:]) | length`, "1000"},
		{nil, `("x" * 2000 + "a") as $s | [$s + "b", $s + "c", $s] | map(.[-2:])`, `["ab","ac","xa"]`},
		{lines, `INDEX(.items[:2000][]; .sku) | length`, "2000"},
		{lines, `.items[].sku |= ascii_upcase | .items[].n = 1 | del(.items[].sku) | .items | unique`, `[{"n":1}]`},
		{lines, `.items | map({key: .sku, value: 1}) | from_entries | map_values(2) | add`, "18000"},
		{lines, `.items | group_by(.sku[-1:]) | map(length) | max`, "900"},
		{lines, `[.items[].sku | sub("^s0*"; "") | select(test("^1.$"))] | length`, "10"},
		{lines, `.items[:1000] | map(.sku) | join(" ") | gsub(" "; ",") | split(",") | length`, "1000"},
		{lines, `walk(.) | tojson | fromjson | [paths] | length`, "18002"},
		{rows(75_000, `{"id":%d,"sku":"S1","qty":1,"price":9.5,"ok":true}`), `.items | map(.qty) | add`, "75000"},
		{list, `.ok and .items != null and (.items | length) > 0`, "true"},
		{nil, `0 | until(. == 150000; (. // 0) + 1)`, "150000"},
		{nil, `[0 | while(. < 200000; . + 1)] | length`, "200000"},
		{nil, `[limit(250000; repeat(1))] | length`, "250000"},
		{nil, `def f: if length < 5000 then . + [1] | f else length end; [] | f`, "5000"},
		{nil, `def fib: if . < 2 then . else (. - 1 | fib) + (. - 2 | fib) end; 25 | fib`, "75025"},
		{nil, `{a: ("x" * 3e7 | length), b: ("y" * 3e7 | length)} | add`, "60000000"},
		{nil, `0 | until(. == 90000; first(. + 1))`, "90000"},
		{nil, `def c: if length == 0 then [] else [.[0]] + (.[1:] | c) end; [range(5000)] | c | length`, "5000"},
		{nil, `"x" * 4000000 | length`, "4000000"},
	} {
		if v, err := mustCompile(t, c.source).Eval(t.Context(), c.input); err != nil || string(Encode(v)) != c.want {
			t.Errorf("%s = %.100s, %v; want %s", c.source, Encode(v), err, c.want)
		}
	}
	if _, err := mustCompile(t, `.items | unique`).Eval(t.Context(), rows(250_000, `{"a":{"b":%d}}`)); !errors.Is(err, ErrLimit) {
		t.Errorf("decoding 500,000 objects: error %v, want ErrLimit", err)
	}
}

func TestEval_ConditionsOnListsOfFourMiB(t *testing.T) {
	if testing.Short() {
		t.Skip("decodes many large inputs")
	}
	repeated := func(element string) Value {
		v, _ := Lazy([]byte(`{"items":[` + strings.Repeat(element+",", 4<<20/(len(element)+1)) + element + `]}`))
		return v
	}
	ids := rows(307_000, `{"id":%d}`)
	for source, input := range map[string]Value{
		`.items[-1].id == 306999`:                           ids,
		`. as $b | $b.ok`:                                   ids,
		`.items | map(select(.id >= 0)) | length == 307000`: ids,
		`.items | all(.ok)`:                                 rows(179_000, `{"id":%d,"ok":true}`),
		`.items | any(.a != 1) | not`:                       repeated(`{"a":1}`),
		`.items | all(. == 100)`:                            repeated(`100`),
		`.items | length > 2000000 and last == 0`:           repeated(`0`),
	} {
		if v, err := mustCompile(t, source).Eval(t.Context(), input); v != true || err != nil {
			t.Errorf("%s = %v, %v", source, v, err)
		}
	}
}
