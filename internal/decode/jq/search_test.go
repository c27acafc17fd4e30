package jq

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/itchyny/gojq"
)

func TestSearch_MatchesGojq(t *testing.T) {
	const source = `.part as $p | .text | [index($p), rindex($p), indices($p)]`
	query, err := gojq.Parse(source)
	if err != nil {
		t.Fatal(err)
	}
	e, random := mustCompile(t, source), rand.New(rand.NewPCG(1, 2))
	text := func(n int) (s string) {
		for range random.IntN(n) {
			s += []string{"a", "a", "a", "é", "é", "😀", "\xff"}[random.IntN(7)]
		}
		return s
	}
	for range 2000 {
		in := map[string]Value{"text": text(9), "part": text(4)}
		want, _ := query.Run(in).Next()
		if got, err := e.Eval(t.Context(), in); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q: got %v, %v; want %v", in, got, err, want)
		}
	}
}

func TestSearch_FitsInALargeText(t *testing.T) {
	got, err := mustCompile(t, `[index("order"), rindex("order"), indices("order")[0]]`).Eval(t.Context(), strings.Repeat("é", 2_000_000)+"order")
	if want := []Value{2_000_000, 2_000_000, 2_000_000}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}
