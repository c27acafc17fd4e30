package jq

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/itchyny/gojq"
)

func mustCompile(t *testing.T, source string) *Expr {
	t.Helper()
	e, err := Compile(source)
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	return e
}

// rows returns an object whose field "items" is an array of n rows. Each row is format with its index filled in.
func rows(n int, format string) Value {
	var text []byte
	for i := range n {
		text = fmt.Appendf(text, ","+format, i)
	}
	v, _ := Lazy(fmt.Appendf(nil, `{"ok":true,"items":[%s]}`, text[1:]))
	return v
}

func TestEval_ShortensARaisedValue(t *testing.T) {
	_, err := mustCompile(t, `reduce range(60) as $i (1; [., .]) | error`).Eval(t.Context(), nil)
	if err == nil || len(err.Error()) > 100 {
		t.Errorf("error %.200v, want a short one", err)
	}
}

func TestEval_UpdatesOneOfManyEqualElements(t *testing.T) {
	input, _ := Lazy([]byte(`[` + strings.Repeat(`{"a":[1]},{"a":[2]},`, 2000) + `{}]`))
	if v, err := mustCompile(t, `.[3000].a[0] += 10 | del(.[3001].a) | [.[].a[0]] | add`).Eval(t.Context(), input); v != 6008 || err != nil {
		t.Errorf("got %v, %v; want 6008", v, err)
	}
}

// slowContext lets an hour of virtual time pass whenever the evaluation checks it.
type slowContext struct{ context.Context }

func (slowContext) Err() error {
	time.Sleep(time.Hour)
	return nil
}

func TestEval_ResultDoesNotDependOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		started := time.Now()
		v, err := mustCompile(t, `[range(1000)] | add`).Eval(slowContext{t.Context()}, nil)
		if v != 499500 || err != nil || time.Since(started) < 2*time.Hour {
			t.Errorf("got %v, %v after %v", v, err, time.Since(started))
		}
	})
}

func TestEval_CancellationIsNotALimit(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := mustCompile(t, `1`).Eval(ctx, nil); !errors.Is(err, ErrInterrupted) || errors.Is(err, ErrLimit) {
		t.Errorf("error %v, want ErrInterrupted", err)
	}
}

func TestEval_ConcurrentEvaluationsAgree(t *testing.T) {
	e, input := mustCompile(t, `[.items[] | {sku, n: 1} | del(.n) | select(.sku | test("7$"))] | length`), rows(3000, `{"sku":"s%d"}`)
	var group sync.WaitGroup
	for range 20 {
		group.Go(func() {
			if v, err := e.Eval(t.Context(), input); v != 300 || err != nil {
				t.Errorf("got %v, %v; want 300", v, err)
			}
		})
	}
	group.Wait()
}

// Results must equal those of plain gojq, although this package decodes only parts of the input and tracks
// resource use. Message keys and downstream requests are computed from these results.
func TestEval_MatchesUnmodifiedGojq(t *testing.T) {
	text := []byte(`{"a":{"b":[{"c":1,"d":[2,3]},{"c":null,"e":{"f":"g"}},[4],"s"],"k":"b","n":1.50},"k":"n","i":1,"dup":{"x":1},"dup":{"y":2},
		"":[],"o":{},"t":"\ud800 \udc00\ud83d\ude00 é\u0000` + "\xff\xe2\x82" + `","` + "\xff" + `":-0e1,"pad":"` + strings.Repeat("x", decodedWhole) + `"}`)
	decoded, err := Decode(text)
	if err != nil {
		t.Fatal(err)
	}
	lazy, _ := Lazy(text)
	sources := strings.Split(`. ¦ .a ¦ .a.b ¦ .a.b[0] ¦ .a.b[1].e ¦ .a.b[-1] ¦ .a.b[1:] ¦ .a.b[.i] ¦ .a[.k] ¦ .a[.k]? ¦ .a."\(.k)" ¦ .["a"].n ¦ .[""] ¦ .o ¦ .t ¦ .dup ¦ .dup.x ¦ `+
		`.a[] ¦ .a.b[].c? ¦ .a.b[]?.d[0]? ¦ .gone // .a ¦ (.a, .o) ¦ {a} ¦ {"a"} ¦ {"\(.k)"} ¦ {(.k): .a.b} ¦ [.a.b[]] ¦ "\(.a)" ¦ -.a.n ¦ .a + .dup ¦ `+
		`if .o then .a end ¦ if .gone then 1 elif .o then .a else 2 end ¦ if .gone then 1 end ¦ .a as {$b} | [$b, .o] ¦ .i as $i | {$i} ¦ `+
		`reduce .a.b[] as $x (.dup; .z = $x) ¦ first(.a.b[]) ¦ .a.b[1:][0] = 7 ¦ path(.a.b[1:][0], .a[]) ¦ try .a.b.c catch . ¦ def length: .a; length ¦ ..`, " ¦ ")
	filters := strings.Split(`. ¦ length ¦ keys ¦ type ¦ not ¦ first ¦ last ¦ any ¦ all ¦ .b ¦ .[0] ¦ .[] ¦ has("b") ¦ has(0) ¦ . == null ¦ . == {} ¦ select(.c) ¦ `+
		`map(.c?) ¦ map(length) | length ¦ map(.) | .[0].d ¦ any(.c?) ¦ all(.[]; .d?) ¦ (.b, length) ¦ (.b[0], (.[] | type)) ¦ tojson ¦ @json "\(.)"`, " ¦ ")
	for _, source := range sources {
		for _, filter := range filters {
			source := "[(" + source + ") | " + filter + "]"
			query, _ := gojq.Parse(source)
			want, _ := query.Run(decoded).Next()
			got, err := mustCompile(t, source).Eval(t.Context(), lazy)
			if _, failed := want.(error); failed != (err != nil) || !failed && string(Encode(got)) != string(Encode(want)) {
				t.Errorf("%s = %.200s, %v; want %.200v", source, Encode(got), err, fmt.Sprint(want))
			}
		}
	}
}
