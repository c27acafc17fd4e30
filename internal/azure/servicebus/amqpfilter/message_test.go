package amqpfilter

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"

	av "oneeffect/internal/decode/amqpvalue"
	"oneeffect/internal/decode/content"
)

func unhex(digits string) av.Value {
	b, err := hex.DecodeString(strings.ReplaceAll(digits, " ", ""))
	if err != nil {
		panic(err)
	}
	return b
}

func str(s string) av.Value    { return av.Variable(av.String8, []byte(s)) }
func symbol(s string) av.Value { return av.Variable(av.Symbol8, []byte(s)) }

func listOf(items ...av.Value) av.Value {
	return av.Compound(av.List8, len(items), slices.Concat(items...))
}

func mapOf(items ...av.Value) av.Value {
	return av.Compound(av.Map8, len(items), slices.Concat(items...))
}

func sectionOf(kind byte, content av.Value) []byte {
	return section{kind: kind, content: content}.appendTo(nil)
}

// unmarshal decodes a message with go-amqp, and turns a panic into an error.
func unmarshal(message []byte) (m amqp.Message, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return m, m.UnmarshalBinary(message)
}

var (
	null    = av.Value{av.Null}
	decimal = unhex("94 303c0000 00000000 00000000 00003296")
)

// rejected are legal values that go-amqp cannot decode.
var rejected = map[string]av.Value{
	"decimal32":                 unhex("74 31803296"),
	"decimal64":                 unhex("84 b160000000000005"),
	"decimal128":                decimal,
	"char":                      unhex("73 000000df"),
	"described decimal":         slices.Concat(av.Value{av.Described}, unhex("80 0000013700000001"), decimal),
	"descriptor of AMQP":        unhex("00 5370 45"),
	"binary key":                mapOf(unhex("a0 01 ff"), null),
	"list key":                  mapOf(listOf(null), null),
	"map key":                   mapOf(mapOf(), null),
	"described list key":        mapOf(unhex("00 a30178 45"), null),
	"array of decimals":         unhex("e0 06 01 74 31803296"),
	"array of lists":            unhex("e0 05 01 c0 020141"),
	"array of arrays":           unhex("e0 06 01 e0 03015005"),
	"array of nulls":            unhex("e0 02 01 40"),
	"array of described values": unhex("e0 07 01 00 a30178 54 02"),
	"array of maps with a char": unhex("e0 0c 01 c1 09 02 a10178 73000000df"),
	"array of ten true":         unhex("e0 02 0a 41"),
	"array of empty strings":    unhex("e0 07 05 a1 0000000000"),
	"list of 65537 items":       av.Compound(av.List8, maxCount+1, bytes.Repeat(null, maxCount+1)),
	"too deep for the walk":     slices.Concat(bytes.Repeat(unhex("00 5301"), 2*av.MaxDepth), symbol("x")),
	"one level too deep":        slices.Concat(bytes.Repeat(unhex("00 5301"), maxDepth+1), null),
}

// altered are values that go-amqp can decode, but cannot encode again unchanged.
var altered = map[string]av.Value{
	"symbol":               symbol("express"),
	"symbol key":           mapOf(symbol("k"), null),
	"invalid UTF-8":        str("\xff"),
	"text like a stand-in": standIn(decimal),
	"array with such text": av.Compound(av.Array8, 1, standIn(decimal)),
}

// positions has a function for each place in a message that can hold any AMQP value. The function encodes a value
// in that place.
var positions = map[string]func(av.Value) []byte{
	"delivery annotation":  func(v av.Value) []byte { return sectionOf(deliveryAnnotations, mapOf(symbol("k"), v)) },
	"message annotation":   func(v av.Value) []byte { return sectionOf(messageAnnotations, mapOf(symbol("k"), v)) },
	"application property": func(v av.Value) []byte { return sectionOf(applicationProperties, mapOf(str("k"), v)) },
	"footer":               func(v av.Value) []byte { return sectionOf(footer, mapOf(symbol("k"), v)) },
	"sequence":             func(v av.Value) []byte { return sectionOf(sequence, listOf(null, v)) },
	"value":                func(v av.Value) []byte { return sectionOf(value, v) },
	"nested":               func(v av.Value) []byte { return sectionOf(value, mapOf(str("k"), listOf(null, v))) },
}

func TestEscape_CarriesEveryValueThroughGoAMQP(t *testing.T) {
	for _, values := range []map[string]av.Value{rejected, altered} {
		for name, v := range values {
			for position, place := range positions {
				message := place(v)
				if _, err := unmarshal(message); (err != nil) != (rejected[name] != nil) {
					t.Errorf("%s as %s: without the filter, go-amqp returns %v", name, position, err)
				}
				m, err := unmarshal(escapeTransfer(0, message))
				if err != nil {
					t.Fatalf("%s as %s: %v", name, position, err)
				}
				sent, err := m.MarshalBinary()
				if restored := restoreTransfer(0, sent); err != nil || !bytes.Equal(restored, message) {
					t.Errorf("%s as %s is sent as %.100x, %v; want %.100x", name, position, restored, err, message)
				}
			}
		}
	}
}

// A value may be nested more deeply than go-amqp allows. Its JSON must not depend on where a stand-in begins, because a
// task's fingerprint does.
func TestEscape_CarriesADeeplyNestedValue(t *testing.T) {
	for name, level := range map[string]struct {
		wrap        func(av.Value) av.Value
		open, close string
	}{
		"lists":     {func(v av.Value) av.Value { return listOf(v) }, "[", "]"},
		"maps":      {func(v av.Value) av.Value { return mapOf(str("k"), v) }, `{"k":`, "}"},
		"described": {func(v av.Value) av.Value { return slices.Concat(unhex("00 5301"), v) }, "", ""},
	} {
		v := str("x")
		for depth := 1; depth <= av.MaxDepth; depth++ {
			v = level.wrap(v)
			for _, place := range positions {
				checkEscape(t, place(v))
			}
			message := positions["value"](v)
			m, _ := unmarshal(or(escapeMessage(message), message))
			got, err := content.FromAMQP(m.Value)
			if want := strings.Repeat(level.open, depth) + `"x"` + strings.Repeat(level.close, depth); err != nil || string(got) != want {
				t.Fatalf("%d levels of %s become %s, %v", depth, name, got, err)
			}
		}
	}
}

func ordinary(t testing.TB) []byte {
	message, err := (&amqp.Message{
		Header:              &amqp.MessageHeader{Durable: true, TTL: time.Hour, DeliveryCount: 1},
		DeliveryAnnotations: amqp.Annotations{"x-opt-lock-token": amqp.UUID{1}},
		Annotations: amqp.Annotations{
			"x-opt-sequence-number": int64(7), "x-opt-enqueued-time": time.Unix(1, 0), "x-opt-locked-until": time.Unix(2, 0),
		},
		Properties:            &amqp.MessageProperties{MessageID: "order-1", Subject: new("OrderPlaced"), ContentType: new("application/json")},
		ApplicationProperties: map[string]any{"traceparent": strings.Repeat("0", 55), "total": 129.5, "tenant": "a", "statusCode": int32(200)},
		Data:                  [][]byte{make([]byte, 1000)},
	}).MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	return message
}

func TestEscape_AcceptsSymbolicSectionsAndOddKeys(t *testing.T) {
	message := slices.Concat(
		sectionOf(messageAnnotations, mapOf(unhex("a0 01 ff"), null, symbol("x-opt-scheduled-enqueue-time"), null)),
		av.Value{av.Described}, symbol("amqp:properties:list"), listOf(decimal, null, unhex("53 07")),
		av.Value{av.Described}, symbol("amqp:data:binary"), unhex("a0 02 6f6b"),
	)
	m, err := unmarshal(escapeTransfer(0, message))
	if err != nil {
		t.Fatal(err)
	}
	_, sdkWouldPanic := m.Annotations["x-opt-scheduled-enqueue-time"]
	got := []any{av.Readable(m.Properties.MessageID), av.Text(*m.Properties.To), string(m.GetData()), len(m.Annotations), sdkWouldPanic}
	if want := []any{av.Decimal("129.50"), "7", "ok", 2, false}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

var malformed = map[string][]byte{
	"not an AMQP section":     unhex("00 5375 a0 05 00"),
	"amqp:properties:list":    sectionOf(properties, listOf(null, str("a user id must be binary"))),
	"amqp:data:binary":        sectionOf(data, str("text")),
	"amqp:amqp-sequence:list": sectionOf(sequence, unhex("c0 02 05 40")),
	"amqp:footer:map":         sectionOf(footer, mapOf(symbol("key without a value"))),
}

func TestEscape_MarksAnUndecodableMessage(t *testing.T) {
	for cause, bad := range malformed {
		message := slices.Concat(sectionOf(messageAnnotations, mapOf(symbol("x-opt-sequence-number"), unhex("55 07"))),
			sectionOf(applicationProperties, mapOf(str("total"), decimal)), bad)
		m, err := unmarshal(escapeTransfer(0, message))
		if got, _ := m.ApplicationProperties[PropertyUndecodable].(string); err != nil || !strings.Contains(got, cause) {
			t.Errorf("the cause is %q, %v; want %q", got, err, cause)
		}
		if m.Annotations["x-opt-sequence-number"] != int64(7) || m.ApplicationProperties["total"] != av.StandIn(decimal) || !bytes.Equal(m.GetData(), message) {
			t.Errorf("%s: a part of the message is lost: %+v", cause, m)
		}
	}
}

func TestEscape_KeepsWhatGoAMQPEncodes(t *testing.T) {
	long := strings.Repeat("x", 300)
	for _, n := range []int{1, 300} {
		for _, item := range []any{
			true, int8(-1), int16(-1), int32(1), int32(1 << 20), int64(1), int64(1 << 40), uint16(1), uint32(1), uint64(1 << 40),
			float32(1), 1.0, "x", long, []byte("x"), []byte(long), time.Unix(1, 0), amqp.UUID{1}, map[any]any{"k": long},
		} {
			array := reflect.MakeSlice(reflect.SliceOf(reflect.TypeOf(item)), 0, n)
			for range n {
				array = reflect.Append(array, reflect.ValueOf(item))
			}
			message, err := (&amqp.Message{Value: []any{item, array.Interface(), []any{}, map[string]any{}}}).MarshalBinary()
			if escaped := escapeMessage(message); err != nil || escaped != nil {
				t.Errorf("%d of %T became %.100x, %v", n, item, escaped, err)
			}
		}
	}
}

// randomValue returns a random AMQP value with the given format code. The code may be one that AMQP does not define.
// The value's size fields are correct.
func randomValue(r *rand.Rand, code byte, depth int) av.Value {
	if code == av.Described {
		return slices.Concat(av.Value{code}, randomItem(r, depth), randomItem(r, depth))
	}
	count, contents := r.IntN(5), make([]byte, r.IntN(20))
	switch code {
	case av.List8, av.Map8:
		contents = []byte{byte(count)}
		for range count {
			contents = append(contents, randomItem(r, depth)...)
		}
	case av.Array8:
		element := max(randomItem(r, depth)[0], av.Null)
		contents = []byte{byte(count), element}
		for range count {
			contents = append(contents, randomValue(r, element, depth+1)[1:]...)
		}
	default:
		for i := range contents {
			contents[i] = byte(r.IntN(130))
		}
	}
	if code >= av.Binary8 {
		contents = contents[:min(len(contents), 0xff)]
		size := []byte{byte(len(contents))}
		if code&0x10 != 0 {
			size = []byte{0, 0, 0, size[0]}
		}
		return slices.Concat(av.Value{code}, size, contents)
	}
	v, _ := av.Cut(slices.Concat([]byte{code}, contents, make([]byte, 16)))
	return v
}

func randomItem(r *rand.Rand, depth int) av.Value {
	common := []byte{av.Null, av.True, av.SmallUlong, av.Char, av.Decimal32, av.Binary8, av.String8, av.Symbol8}
	switch n := r.IntN(4); {
	case n == 0:
		return randomValue(r, byte(av.Null+r.IntN(0xc0)), depth+3)
	case n == 1 || depth > 3:
		return randomValue(r, common[r.IntN(len(common))], depth+1)
	}
	return randomValue(r, []byte{av.Described, av.List8, av.Map8, av.Array8}[r.IntN(4)], depth+1)
}

func TestEscape_MakesRandomValuesDecodable(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 20_000 {
		v := randomItem(r, 0)
		for _, message := range [][]byte{positions["value"](v), sectionOf(byte(header+r.IntN(len(sectionNames))), v)} {
			checkEscape(t, message)
		}
		message := positions["application property"](v)
		if escaped := or(escapeMessage(message), message); !bytes.Equal(or(restoreMessage(escaped), escaped), message) {
			t.Fatalf("%x is restored as %x", message, restoreMessage(escaped))
		}
		if packed := Pack(or(escape(v, 0), v)); !bytes.Equal(packed, v) {
			t.Fatalf("%x is packed as %x", v, packed)
		}
	}
}

// FuzzEscape checks the filter's assumptions about go-amqp: go-amqp must be able to decode every escaped message.
func FuzzEscape(f *testing.F) {
	f.Add(ordinary(f))
	for _, v := range rejected {
		if len(v) < 100 {
			f.Add(positions["application property"](v))
			f.Add(positions["value"](v))
		}
	}
	for _, message := range malformed {
		f.Add(message)
	}
	f.Fuzz(checkEscape)
}

func checkEscape(t *testing.T, message []byte) {
	escaped := or(escapeMessage(message), message)
	m, err := unmarshal(escaped)
	if err != nil {
		t.Fatalf("%x became %x: %v", message, escaped, err)
	}
	if m.ApplicationProperties[PropertyUndecodable] != nil {
		return // skip the round trip, because a message that is marked undecodable is never sent again
	}
	restored := or(restoreTransfer(0, escaped), escaped)
	if len(restored) > len(escaped) {
		t.Errorf("%x grew to %x on the way out", escaped, restored)
	}
	if again := or(escapeMessage(restored), restored); !bytes.Equal(again, escaped) && !isManagement(escaped, "operation") {
		t.Errorf("%x became %x, and after a round trip %x", message, escaped, again)
	}
}
