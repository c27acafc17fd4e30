package amqpvalue

import (
	"encoding/hex"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
)

func standIn(t testing.TB, digits string) string {
	t.Helper()
	encoded, err := hex.DecodeString(strings.ReplaceAll(digits, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return StandIn(encoded)
}

var readable = []struct {
	name, encoded string
	want          any
}{
	{"decimal32", "74 31803296", Decimal("129.50")},
	{"decimal32 with a large coefficient", "74 6cb8967f", Decimal("9999999")},
	{"largest decimal32", "74 77f8967f", Decimal("9999999e+90")},
	{"decimal32 that is not canonical", "74 6cbfffff", Decimal("0")},
	{"decimal64", "84 b160000000000005", Decimal("-0.005")},
	{"decimal64 with a positive exponent", "84 3200000000000007", Decimal("700")},
	{"smallest decimal64", "84 0000000000000001", Decimal("1e-398")},
	{"decimal128", "94 303c0000 00000000 00000000 00003296", Decimal("129.50")},
	{"129.50m of .NET", "94 0c3c0000 00000000 00000000 00003296", Decimal("129.50")},
	{"decimal.MinValue of .NET", "94 8c400000 ffffffff ffffffff ffffffff", Decimal("-79228162514264337593543950335")},
	{"1e-28m of .NET", "94 0c080000 00000000 00000000 00000001", Decimal("0.0000000000000000000000000001")},
	{"infinity", "74 f8000000", Decimal("-Infinity")},
	{"NaN", "84 7c00000000000000", Decimal("NaN")},
	{"char", "73 0001f600", "😀"},
	{"symbol", "a3 02 6f6b", "ok"},
	{"array of chars", "e0 0a 02 73 00000061 00000062", []any{"a", "b"}},
	{"array of described values", "e0 08 02 00 a30178 54 ff 02", []any{int32(-1), int32(2)}},
	{"array of lists", "e0 09 02 c0 020141 03015005", []any{[]any{true}, []any{uint8(5)}}},
	{"array of maps", "e0 0c 01 c1 09 02 a10178 7431803296", []any{map[string]any{"x": Decimal("129.50")}}},
	{"list of scalars", "c0 22 06 40 55fe 61ffff 43 83 00000000000003e8 98 000102030405060708090a0b0c0d0e0f",
		[]any{nil, int64(-2), int16(-1), uint32(0), time.UnixMilli(1000).UTC(), "00010203-0405-0607-0809-0a0b0c0d0e0f"}},
	{"array with more elements than bytes", "f0 00000005 ffffffff 40", []byte{0xf0, 0, 0, 0, 5, 0xff, 0xff, 0xff, 0xff, 0x40}},
	{"unknown format code", "5f 01", []byte{0x5f, 1}},
}

func TestReadable_DecodesStandIns(t *testing.T) {
	for _, c := range readable {
		if got := Readable(standIn(t, c.encoded)); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %#v, want %#v", c.name, got, c.want)
		}
	}
}

func TestReadable_CopiesWhatItChanges(t *testing.T) {
	char := standIn(t, "73 00000078")
	nested := func(x string) any {
		return map[string]any{"list": []any{1, x}, "map": map[any]any{x: x, 2: nil}}
	}
	in := nested(char)
	if got := Readable(in); !reflect.DeepEqual(got, nested("x")) || !reflect.DeepEqual(in, nested(char)) {
		t.Errorf("got %q from what is now %q", got, in)
	}
	if got := ReadableMap(map[string]any{char: 1, "x": 2}); !reflect.DeepEqual(got, map[string]any{"x": 2}) {
		t.Errorf("colliding keys give %v, want the entry whose key was text", got)
	}
}

func TestReadable_EntersDescribedValues(t *testing.T) {
	described := func(text string) any {
		var m amqp.Message
		if err := m.UnmarshalBinary(append([]byte("\x00\x53\x77\x00\xa3\x01d"), Variable(String8, []byte(text))...)); err != nil {
			t.Fatal(err)
		}
		return m.Value
	}
	if got, want := Readable(described(standIn(t, "73 00000078"))), described("x"); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestText_ReversesLiteral(t *testing.T) {
	for _, s := range []string{"", "plain", Prefix, Prefix + "!", standIn(t, "73 00000078")} {
		if got := Text(Literal(s)); got != s {
			t.Errorf("%q became %q", s, got)
		}
	}
}

func FuzzReadable(f *testing.F) {
	for _, c := range readable {
		encoded, _ := Encoded(standIn(f, c.encoded))
		f.Add([]byte(encoded))
	}
	f.Fuzz(func(t *testing.T, encoded []byte) {
		if d, ok := Readable(StandIn(encoded)).(Decimal); ok {
			if text, err := json.Marshal(d); err != nil || d.Finite() != (string(text) == d.String()) {
				t.Errorf("%x is %s, and in JSON %s, %v", encoded, d, text, err)
			}
		}
	})
}
