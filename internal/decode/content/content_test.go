package content

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"encoding/xml"
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/Azure/go-amqp"
	"golang.org/x/text/encoding"

	"oneeffect/internal/decode/amqpvalue"
)

const (
	order     = `{"city":"Zürich <&> 😀"}`
	latin1    = "application/json; charset=iso-8859-1"
	namespace = "\x083http://schemas.microsoft.com/2003/10/Serialization/"
	aString   = "@\x06string" + namespace
	someBytes = "@\x0cbase64Binary" + namespace
	xmlnsAttr = ` xmlns="http://schemas.microsoft.com/2003/10/Serialization/"`
)

// record returns a record of .NET's binary XML. width is the size of its length field, in bytes.
func record(kind byte, width int, value string) string {
	return string(append([]byte{kind}, binary.LittleEndian.AppendUint32(nil, uint32(len(value)))[:width]...)) + value
}

func gzipped(text string) string {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	_, _ = w.Write([]byte(text))
	_ = w.Close()
	return out.String()
}

func encoded(e encoding.Encoding, text string) string {
	data, _ := e.NewEncoder().String(text)
	return data
}

func xmlString(text string) string {
	var escaped strings.Builder
	_ = xml.EscapeText(&escaped, []byte(text))
	return "<string" + xmlnsAttr + ">" + escaped.String() + "</string>"
}

func read(b Body) (string, error) {
	inner, err := b.Unwrap()
	return string(inner.JSON()), err
}

var samples = map[string]struct{ data, contentType string }{
	"plain":                          {order, ""},
	"a mark wins over the charset":   {"\ufeff" + order, latin1},
	"UTF-16 with a mark and charset": {encoded(utf16BE, "\ufeff"+order), "application/json; charset=utf-16le"},
	"UTF-16 without a label":         {encoded(utf16LE, order), ""},
	"UTF-16 in network order":        {encoded(utf16BE, order), "application/json; charset=utf-16"},
	"UTF-32 with a mark":             {encoded(utf32LE, "\ufeff"+order), ""},
	"UTF-32 in network order":        {encoded(utf32BE, order), ""},
	"UTF-8 labelled UTF-16":          {order, "application/json; charset=utf-16"},
	"gzip":                           {gzipped(order), ""},
	"gzip in two members":            {gzipped(order[:5]) + gzipped(order[5:]), ""},
	"gzip of UTF-16":                 {gzipped(encoded(utf16LE, order)), "application/json; charset=utf-16"},
	"gzip of a string":               {gzipped(aString + record(0x99, 1, order)), ""},
	"string":                         {aString + record(0x99, 1, order), latin1},
	"string and an end record":       {aString + record(0x9a, 2, order) + "\x01", ""},
	"string in parts":                {aString + record(0x98, 1, order[:5]) + "\xa8" + record(0x9d, 4, order[5:]), ""},
	"string in UTF-16":               {aString + record(0xb7, 1, encoded(utf16LE, order)), "application/json; charset=utf-16"},
	"bytes":                          {someBytes + record(0x9f, 1, "\ufeff"+order), ""},
	"bytes in parts":                 {someBytes + record(0xa0, 2, order[:11]) + record(0xa3, 4, order[11:]), ""},
	"bytes of gzip":                  {someBytes + record(0xa1, 2, gzipped(order)), ""},
	"XML string":                     {xmlString(order), ""},
	"XML declared as UTF-16":         {`<?xml version="1.0" encoding="utf-16"?>` + "\n" + xmlString(order) + "\n", ""},
	"XML in UTF-16":                  {encoded(utf16LE, "\ufeff"+xmlString(order)), latin1},
	"XML bytes":                      {"<base64Binary" + xmlnsAttr + ">" + base64.StdEncoding.EncodeToString([]byte(order)) + "</base64Binary>", ""},
}

func TestBody_EveryFormGivesTheSameJSON(t *testing.T) {
	for name, s := range samples {
		if got, err := read(Body{Data: []byte(s.data), ContentType: s.contentType}); err != nil || got != order {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestBody_DecodesACharsetOnce(t *testing.T) {
	for name, b := range map[string]Body{
		"bytes":         {Data: []byte("\"\xe9\"")},
		"AMQP string":   {Data: []byte(`"é"`), IsText: true},
		"gzip":          {Data: []byte(gzipped("\"\xe9\""))},
		"wrapped bytes": {Data: []byte(someBytes + record(0x9f, 1, "\"\xe9\""))},
		"XML string":    {Data: []byte("<string" + xmlnsAttr + ">\"\xe9\"</string>")},
	} {
		b.ContentType = latin1
		if got, err := read(b); err != nil || got != `"é"` {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}

func TestBody_LeavesOtherDataUnchanged(t *testing.T) {
	for _, data := range []string{
		"", "@home", "<string>{}</string>", "<int" + xmlnsAttr + ">1</int>", xmlString("{}") + xmlString("{}"), xmlString("{}") + "x", "<string" + xmlnsAttr + ">{}",
		"<string" + xmlnsAttr + ">{<a/>}</string>", "<base64Binary" + xmlnsAttr + ">?</base64Binary>",
		"\"\x00\x00\xd8\"\x00", "\"\x00a\x00\"", "\"\xff\"", // damaged text
	} {
		if got, err := read(Body{Data: []byte(data)}); err != nil || got != data {
			t.Errorf("%q: got %q, %v", data, got, err)
		}
	}
}

func TestUnwrap_NamesTheCause(t *testing.T) {
	for _, test := range []struct{ data, want string }{
		{gzipped(strings.Repeat(" ", MaxSize+1)), "more than 1 MiB"},
		{strings.TrimSuffix(gzipped(order), "\x00"), "gzip body is damaged"},
		{gzipped(gzipped(gzipped(gzipped(order)))), "more than 3 times"},
		{"@\x05Order\x08\x03urn@\x02Id\x83\x01", "a .NET object"},
		{aString + record(0x98, 1, order), "damaged DataContract"},
		{aString + record(0x99, 1, order) + "x", "damaged DataContract"},
		{aString + "\x9d\xff\xff\xff\xff{}", "damaged DataContract"},
		{aString + record(0x9f, 1, order), "damaged DataContract"},
		{aString + record(0xb7, 1, "\x00\xd8"), "damaged DataContract"},
	} {
		if _, err := read(Body{Data: []byte(test.data)}); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%.80q: got %v, want an error about %q", test.data, err, test.want)
		}
	}
}

func TestUnquote_OnlyObjectsAndArrays(t *testing.T) {
	for text, want := range map[string]string{
		`"{\"n\":1.50}"`: `{"n":1.50}`, ` "[1]"`: `[1]`, `"\ufeff{}"`: `{}`,
		`{}`: "", `"7"`: "", `"null"`: "", `"{name}"`: "", `"{\"a\":1,\"a\":2}"`: "", `"\"{}\""`: "", ``: "",
	} {
		got, ok := Unquote([]byte(text))
		if ok != (want != "") || ok && string(got) != want || !ok && string(got) != text {
			t.Errorf("%s: got %s, %v; want %q", text, got, ok, want)
		}
	}
}

// received returns the value as go-amqp decodes it from the wire.
func received(wire string) (_ any, err error) {
	defer func() {
		if recover() != nil { // a panic in go-amqp only means that it does not support the value
			err = errors.ErrUnsupported
		}
	}()
	var m amqp.Message
	err = m.UnmarshalBinary([]byte("\x00\x53\x77" + wire))
	return m.Value, err
}

func TestFromAMQP_EveryType(t *testing.T) {
	described := func(name, value string) any {
		v, err := received("\x00" + record(0xa3, 1, name) + value)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	ticks := func(n uint64) string { return "\x81" + string(binary.BigEndian.AppendUint64(nil, n)) }
	for want, v := range map[string]any{
		`{"a":[true,null],"b":{}}`:                     map[string]any{"b": map[any]any{}, "a": []any{true, nil}},
		`{"1":"x","true":"y"}`:                         map[any]any{int32(1): "x", true: "y"},
		`[-9007199254740993,18446744073709551615,0.1]`: []any{int64(-1<<53 - 1), uint64(math.MaxUint64), float32(0.1)},
		`["AQI=",["s"],[1,2]]`:                         []any{[]byte{1, 2}, []amqp.Symbol{"s"}, []int8{1, 2}},
		`"01000000-0000-0000-0000-000000000000"`:       amqp.UUID{1},
		`["1970-01-01T00:00:01.5Z"]`:                   []time.Time{time.UnixMilli(1500).In(time.FixedZone("", 3600))},
		`{"é":129.50}`:                                 map[string]any{amqpvalue.StandIn([]byte("\x73\x00\x00\x00\xe9")): amqpvalue.StandIn([]byte("\x74\x31\x80\x32\x96"))},
		`"1970-01-01T00:00:00.0000001Z"`:               described("com.microsoft:datetime-offset", ticks(621355968000000001)),
		`[15,"https://shop.example/"]`:                 []any{described("com.microsoft:timespan", ticks(15)), described("com.microsoft:uri", record(0xa1, 1, "https://shop.example/"))},
	} {
		if got, err := FromAMQP(v); err != nil || string(got) != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
	for want, v := range map[string]any{
		"NaN":               []any{math.NaN()},
		"exceed 1 MiB":      slices.Repeat([]any{make([]bool, 1<<16)}, 20_000),
		"would exceed":      make([]bool, MaxSize/5),
		"invalid UTF-8":     map[string]any{"private": "\xff"},
		"the same text":     map[any]any{"1": "private", int32(1): 2},
		"cannot be decoded": []any{amqpvalue.StandIn([]byte("\xa0\x01\x45"))},
	} {
		if _, err := FromAMQP(v); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "private") {
			t.Errorf("got %v, want an error about %s", err, want)
		}
	}
}

// FuzzBody checks that Body.Text, which decodes by byte order mark or charset, takes precedence over every other
// decoding if its result is valid JSON. The ids and fingerprints of stored claims depend on that.
func FuzzBody(f *testing.F) {
	for _, s := range samples {
		f.Add(s.data, s.contentType, false)
	}
	f.Fuzz(func(t *testing.T, data, contentType string, isText bool) {
		b := Body{[]byte(data), contentType, isText}
		got, err := read(b)
		if string(b.Data) != data {
			t.Fatal("the body was modified")
		}
		if text := b.Text(); jsontext.Value(text).IsValid() && (err != nil || got != string(text)) {
			t.Fatalf("got %q, %v; want %q", got, err, text)
		}
		if inner, ok := Unquote([]byte(got)); ok && !jsontext.Value(inner).IsValid() {
			t.Fatalf("Unquote(%q) = %q", got, inner)
		}
	})
}

// FuzzUnwrap_RoundTrip checks that any text is recovered from a body that is wrapped in gzip, UTF-16, UTF-32 or
// .NET's binary XML.
func FuzzUnwrap_RoundTrip(f *testing.F) {
	f.Add("Zürich <&>\r\n😀\ufffd", uint8(3))
	f.Fuzz(func(t *testing.T, text string, cut uint8) {
		quoted, err := json.Marshal(text)
		if err != nil {
			return
		}
		want, n := string(quoted), min(int(cut), len(quoted))
		for _, data := range []string{
			gzipped(want), encoded(utf16BE, want), encoded(utf32LE, want),
			aString + record(0x98, 1, want[:n]) + record(0x9d, 4, want[n:]),
			aString + record(0xba, 4, encoded(utf16LE, want)) + "\x01",
			someBytes + record(0xa3, 4, want),
		} {
			if got, err := read(Body{Data: []byte(data)}); err != nil || got != want {
				t.Fatalf("%q: got %q, %v; want %q", data, got, err, want)
			}
		}
	})
}

// FuzzFromAMQP checks that FromAMQP returns valid JSON, and always the same JSON for the same value.
func FuzzFromAMQP(f *testing.F) {
	for _, v := range []any{map[any]any{"a": 1.5, int32(2): []any{amqp.UUID{}, time.Unix(0, 0), []byte{1}}}, []int32{1}} {
		wire, err := (&amqp.Message{Value: v}).MarshalBinary()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(wire[3:]))
	}
	f.Fuzz(func(t *testing.T, wire string) {
		v, err := received(wire)
		if err != nil {
			return
		}
		first, err := FromAMQP(v)
		if second, _ := FromAMQP(v); !bytes.Equal(first, second) || err == nil && !first.IsValid() {
			t.Fatalf("got %q, then %q", first, second)
		}
	})
}
