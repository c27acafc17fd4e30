package amqpvalue

import "testing"

func TestDescribed_IsRecognisedUnderAnotherName(t *testing.T) {
	type renamed struct {
		Value, Descriptor any
		added             int
	}
	symbol := StandIn(Variable(Symbol8, []byte("a")))
	if got, want := Readable(renamed{symbol, "uri", 1}), (renamed{"a", "uri", 1}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestDescribed_LeavesAnUnknownTypeUnchanged(t *testing.T) {
	type DescribedType struct{ Descriptor, Content any }
	type typed struct{ Descriptor, Value string }
	for _, v := range []any{nil, DescribedType{"uri", "a"}, typed{"uri", "a"}, (*typed)(nil)} {
		if _, _, ok := SplitDescribed(v); ok || Readable(v) != v {
			t.Errorf("%#v: described is %t, and it reads as %#v", v, ok, Readable(v))
		}
	}
}
