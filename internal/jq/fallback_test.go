package jq

import (
	"errors"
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

func TestFallback_RunsASimpleExpressionWithinALimit(t *testing.T) {
	e, err := CompileStrict(`{id: .items[0].id, key: "k-\(.ok)", items: (.items | map(.id |= . + 1 | map_values(tostring)))}`)
	if err != nil {
		t.Fatal(err)
	}
	p, err := newProgram(e.query, ErrInternal)
	if err != nil {
		t.Fatal(err)
	}
	got, err := p.eval(t.Context(), rows(2, `{"id":%d}`), e.reads)
	if err != nil || string(Encode(got)) != `{"id":0,"items":[{"id":"1"},{"id":"2"}],"key":"k-true"}` {
		t.Errorf("got %s, %v", Encode(got), err)
	}
	if _, err := p.eval(t.Context(), rows(20_000, `{"id":%d}`), e.reads); !errors.Is(err, ErrInternal) || errors.Is(err, ErrLimit) {
		t.Errorf("a long list: error %v, want only ErrInternal", err)
	}
}

func TestFallback_RejectsAnExpressionThatAnInputCouldAmplify(t *testing.T) {
	for _, source := range []string{
		`"x" * .n`, `.s *= .n`, `.s / ""`, `.a[.n] = 1`, `[.a[] + .s]`, `.s as $s | .a | map({$s}) | tojson`, `[..] | tojson`,
		`map(.[1000] = 1)`, `map("` + strings.Repeat("x", 5000) + `") | tojson`,
		`[range(.n)]`, `.a | join(.[0])`, `def map(f): . + . | map(f); map(.)`, `reduce (1, 2) as $i (.; . + .)`,
	} {
		if _, err := newProgram(mustCompile(t, source).query, ErrInternal); !errors.Is(err, ErrInternal) {
			t.Errorf("%s: error %v, want ErrInternal", source, err)
		}
	}
}
