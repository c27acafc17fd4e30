package taskfile

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"iter"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"oneeffect/client"
	"oneeffect/test/support/prose"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"
)

// allRows returns the error of Open, or the file's rows.
func allRows(r io.Reader, o Options) iter.Seq2[Row, error] {
	f, err := Open(context.Background(), r, o)
	if err != nil {
		return func(yield func(Row, error) bool) { yield(Row{}, err) }
	}
	return f.Rows()
}

// rows returns each row as "TYPE KEY PAYLOAD" or "LINE: ERROR", and the file's error.
func rows(text string, o Options) (got []string, err error) {
	for row, err := range allRows(iotest.HalfReader(strings.NewReader(text)), o) {
		if err != nil {
			return got, err
		}
		s := row.Submission
		payload := jsontext.Value(s.Payload)
		_ = payload.Canonicalize()
		if row.Err != nil {
			got = append(got, fmt.Sprintf("%d: %v", row.Line, row.Err))
		} else {
			got = append(got, fmt.Sprintf("%s %s %s", s.Type, s.ExecutionID+s.IdempotencyKey, payload))
		}
	}
	return got, nil
}

func encoded(t *testing.T, e encoding.Encoding, text string) string {
	t.Helper()
	out, err := e.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestRows_ReadsEverySpellingOfAFileAlike(t *testing.T) {
	want := []string{`ship 007 {"id":"007","name":"Zoë, Jr.","sum":"10.50"}`, `ship 8 {"id":"8","name":"Bo","sum":""}`}
	const first, second = `{"id":"007","name":"Zoë, Jr.","sum":"10.50"}`, `{"sum":"","id":"8","name":"Bo"}`
	for name, text := range map[string]string{
		"commas":          "id,name,sum\n007,\"Zoë, Jr.\",10.50\n8,Bo,\n",
		"semicolons":      "id;name;sum\n007;Zoë, Jr.;10.50\n8;Bo;",
		"tabs":            "id\tname\tsum\n007\tZoë, Jr.\t10.50\n8\tBo\t\n",
		"bars":            "id|name|sum\n007|Zoë, Jr.|10.50\n8|Bo|\n",
		"hint":            "sep=:\nid:name:sum\n007:Zoë, Jr.:10.50\n8:Bo:\n",
		"all quoted":      "\"id\";\"name\";\"sum\"\n\"007\";\"Zoë, Jr.\";\"10.50\"\n\"8\";\"Bo\";\"\"\n",
		"padded":          "id, name, sum\n007, \"Zoë, Jr.\", 10.50\n8, Bo, \n",
		"padded, quoted":  "\"id\", \"name\", \"sum\"\n\"007\", \"Zoë, Jr.\", \"10.50\"\n\"8\", \"Bo\", \"\"\n",
		"empty rows":      "\n;;\nid;name;sum\n\n007;Zoë, Jr.;10.50\n ; ;\n8;Bo;\n;;\n\x1a",
		"empty columns":   ";id;name;sum;;\n;007;Zoë, Jr.;10.50;;\n;8;Bo;;;\n",
		"concatenated":    "id;name;sum\n007;Zoë, Jr.;10.50\n\ufeffid;name;sum\n8;Bo;\n",
		"PowerShell":      "#TYPE System.Management.Automation.PSCustomObject\nid;name;sum\n007;Zoë, Jr.;10.50\n8;Bo;\n",
		"title":           "Orders, March\nby Ada\n\nid;name;sum\n007;Zoë, Jr.;10.50\n8;Bo;\n",
		"padded title":    "Orders,,\nid,name,sum\n007,\"Zoë, Jr.\",10.50\n8,Bo,\n",
		"OData":           `{"@odata.context":"c","value":[` + first + "," + second + `],"nextLink":null}`,
		"indented OData":  "{\n\"count\": 2,\n\"value\": [\n" + first + ",\n" + second + "\n]\n}\n",
		"payload lines":   first + "\n\n" + second,
		"payload array":   "[\n" + first + ",\n" + second + "\n]\n",
		"one-line array":  "[" + first + "," + second + "]",
		"indented":        "{\n" + first[1:] + "\n{\n" + second[1:],
		"submissions":     `{"type":"ship","payload":` + first + "}\n" + `{"Payload":` + second + "}",
		"submission list": `[{"Type":"ship","payload":` + first + `,"runAt":""},{"payload":` + second + `,"executionId":null}]`,
	} {
		for saved, file := range map[string]string{
			"UTF-8": text, "BOM": "\ufeff" + text, "CRLF": strings.ReplaceAll(text, "\n", "\r\n"), "CR": strings.ReplaceAll(text, "\n", "\r"),
			"UTF-16LE":       encoded(t, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), text),
			"UTF-16BE, bare": encoded(t, unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), text),
			"UTF-32":         encoded(t, utf32.UTF32(utf32.LittleEndian, utf32.UseBOM), text),
		} {
			if got, err := rows(file, Options{Type: "ship", KeyColumn: "id", Split: strings.HasSuffix(name, "OData")}); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s, %s: got %q, %v", name, saved, got, err)
			}
		}
	}
	if got, err := rows("Orders\nref\nx\n", Options{Type: "t", KeyColumn: "ref"}); err != nil || !slices.Equal(got, []string{`t x {"ref":"x"}`}) {
		t.Errorf("one column under a title: got %q, %v", got, err)
	}
	const text = "ID,name\n1,Zoë €\n"
	for _, file := range []string{encoded(t, charmap.Windows1252, text), text} { // the second file is UTF-8, despite Options.Encoding
		if got, err := rows(file, Options{Type: "t", KeyColumn: "id", Encoding: "windows-1252"}); err != nil || !slices.Equal(got, []string{`t 1 {"ID":"1","name":"Zoë €"}`}) {
			t.Errorf("%q as windows-1252: got %q, %v", file, got, err)
		}
	}
}

func TestRows_KeepsValuesAsText(t *testing.T) {
	for text, want := range map[string]string{
		"a,b\n\"x\r\ny\",\" \"\"z\"\" \"\n": `{"a":"x\r\ny","b":" \"z\" "}`,
		"a,b\r\n\"x\ny\",\"\r\r\n\"\r\n":    `{"a":"x\ny","b":"\r\r\n"}`,
		"a,b\n\"x\n{}\ny\",1\n":             `{"a":"x\n{}\ny","b":"1"}`,
		"a\n{}\n":                           `{"a":"{}"}`,
		"#TYPE Order\na\nx\n":               `{"a":"x"}`,
		"Orders\nref,qty\nx,2\n":            `{"qty":"2","ref":"x"}`,
		`{"value":[1,2]}`:                   `{"value":[1,2]}`,
		`{"id":1,"value":[{}]}`:             `{"id":1,"value":[{}]}`,
		"a,b\n5\" nail,=1+1\n":              `{"a":"5\" nail","b":"=1+1"}`,
		"a\n\"x, y\"\n":                     `{"a":"x, y"}`,
		"a, net;b;c\n1;2;3\n":               `{"a, net":"1","b":"2","c":"3"}`,
		"[a],b\n1,null\n":                   `{"[a]":"1","b":"null"}`,
		`{"type":"invoice","n":1}`:          `{"n":1,"type":"invoice"}`,
		`["x"]`:                             `"x"`,
	} {
		if got, err := rows(text, Options{Type: "t"}); err != nil || !slices.Equal(got, []string{"t  " + want}) {
			t.Errorf("%q: got %q, %v; want %s", text, got, err, want)
		}
	}
}

func TestRows_RejectsAnAmbiguousFileBeforeItsFirstRow(t *testing.T) {
	typed := Options{Type: "t"}
	for _, c := range []struct {
		text string
		o    Options
		want string
	}{
		{"a,b\n1,2\n", Options{}, "--type"},
		{"a,b;c\n1,2;3\n", typed, "--separator"},
		{"a,b\n1,2\n3,4,5\n", typed, "line 3 & 3 values"},
		{"a,b\n1,2\nTotal\n", typed, "line 3 & 1 values"},
		{"a,b\nx,2\nTotal,2\n,\n", typed, "line 3 & total"},
		{"Report\na;b\nx;y\n", typed, "titles"},
		{"Report,,\na,b,c\nx,y,z\n", typed, "line 1 & 3 columns & --skip-lines 1"},
		{"to\nHigh St, Bath\n12 Low St, York\n", typed, "--skip-lines 1"},
		{"// exported\n[{\"a\":1}]\n", typed, "line 2 & JSON"},
		{"// exported\n[\n{\"a\":1,\"b\":2},\n{}]\n", typed, "line 2 & JSON"},
		{"name\nSmith, Jo\nDoe, Al\n", typed, "line 2 & 2 values"},
		{"a,b\nx,1\nid,c,d\n1,2,3\n", typed, "line 3 & 3 values"},
		{"a,b\n\"x\ny\nz\",1\n", Options{Type: "t", Skip: Lines{{3, 3}}}, "row & 2-4"},
		{"x,1\n", Options{Type: "t", Columns: []string{"a", "a"}}, `--columns & "a"`},
		{"{\"value\":[\n{},\n{\"a\":", typed, "line 3 & JSON"},
		{"a,,c\n1,2,3\n", typed, "column 2 & name"},
		{"a,a\n1,2\n", typed, `columns & "a"`},
		{"Ada,10.5\nBo,3\n", typed, `"10.5" & --columns`},
		{"a,b\n1,2\n3,\"4\n5,6\n", typed, "line 3"},
		{"a,b\n1\",2\n3,\"4\n5,6\n", typed, "line 3"},
		{"a,b\n1,2\n3,Zo\xeb\n", typed, "line 3 & UTF-8"},
		{"a,b\n1,2\n", Options{Type: "t", KeyColumn: "c"}, `["a" "b"]`},
		{"a,b\n1,2\n", Options{Type: "t", Separator: ";;"}, "--separator"},
		{"a,b\n1,2\n", Options{Type: "t", Encoding: "ansi?"}, `"ansi?"`},
		{"PK\x03\x04", typed, "CSV"},
		{"<?xml ?>", typed, "XML"},
		{"[{},\n{},\n]", typed, "line 2 & JSON"},
		{"[{},\n{}", typed, "line 2 & JSON"},
		{"[{}]\n[{}]", typed, "end & array"},
	} {
		if got, err := rows(c.text, c.o); err == nil || !prose.Names(err.Error(), c.want) || len(got) > 0 {
			t.Errorf("%q: got %q, %v; want no row and %q", c.text, got, err, c.want)
		}
	}
	for _, err := range allRows(iotest.ErrReader(errors.ErrUnsupported), typed) {
		if _, ok := errors.AsType[ReadError](err); !ok {
			t.Errorf("a failed read gives %v", err)
		}
	}
}

func TestRows_RejectsABadRowAlone(t *testing.T) {
	keyed := Options{Type: "t", KeyColumn: "id"}
	for _, c := range []struct {
		line string
		o    Options
		want string
	}{
		{`{"type":"t","executionId":1042,"payload":{}}`, Options{}, "t 1042 {}"},
		{`{"TYPE":"t","idempotency_key":12345678901234567890123,"payload":1}`, Options{}, "t 12345678901234567890123 1"},
		{`{"type":"t","executionId":1.5}`, Options{}, `2: & "/executionId"`},
		{`{"name":"Ada"}`, Options{}, "2: & --type"},
		{`{"type":"invoice","name":"Ada"}`, Options{}, "2: & --type"},
		{`{"type":"t","runAt":"2030-01-31 09:00:00"}`, Options{}, "2: & zone"},
		{`{"type":"t",}`, Options{}, "2: & invalid & JSON"},
		{`{"type":"t","type":"u"}`, Options{}, "2: & invalid & JSON"},
		{"{\"type\":\"Zo\xeb\"}", Options{}, "2: & UTF-8"},
		{`7`, Options{}, "2: & object"},
		{strings.Repeat("x", 2*maxLine+1), Options{}, "2: & 1 MiB"},
		{`{"type":"u","payload":{"id":1}}`, keyed, "2: & type"},
		{`{"payload":{"id":1},"idempotncyKey":"k"}`, Options{Type: "t"}, `2: & "idempotncyKey"`},
		{`{"payload":{"id":1},"executionId":"e"}`, keyed, "2: & executionId & --key-column"},
		{`{"@odata.context":"c","value":[{"id":1}]}`, Options{Type: "t"}, "2: & page & --accept-lines 2"},
		{`{"id":" "}`, keyed, `2: & "id" & empty`},
		{`{"ID":1}`, keyed, `2: & "id" & payload`},
		{`{"id":"1.23457E+18"}`, keyed, "2: & 1.23457E+18 & --keys-as-written"},
		{`{"id":"1001.0"}`, keyed, "2: & 1001.0 & --keys-as-written"},
	} {
		const good = `{"type":"t","payload":{"id":1}}`
		got, err := rows(good+"\n"+c.line+"\n"+good, c.o)
		if err != nil || len(got) != 3 || !prose.Names(got[1], c.want) || got[0] != got[2] || strings.Contains(got[1], "Go ") {
			t.Errorf("%.80s: got %.200q, %v; want %q between two tasks", c.line, got, err, c.want)
		}
	}
}

func TestOpen_RejectsAFileWithAReformattedKey(t *testing.T) {
	for _, key := range []string{"1001.0", "1001,00", "1,001", "1.001", "1\u00a0001", "1'001", "'1001", `="1001"`, "1.23457E+15", "1.23457e+15"} {
		for _, text := range []string{
			"id;name\n999;Ada\n\"" + strings.ReplaceAll(key, `"`, `""`) + "\";Bob\n",
			"[\n{\"id\":999},\n{\"id\":\"" + strings.ReplaceAll(key, `"`, `\"`) + "\"}]",
		} {
			o := Options{Type: "t", KeyColumn: "id"}
			if _, err := Open(t.Context(), strings.NewReader(text), o); err == nil || !prose.Names(err.Error(), "line 3 & --keys-as-written") {
				t.Errorf("%q: got %v, want an error that names line 3 and the flag", text, err)
			}
			o.KeysAsWritten = true
			if got, err := rows(text, o); err != nil || len(got) != 2 || !strings.Contains(got[1], "t "+key+" ") {
				t.Errorf("%q as written: got %q, %v", text, got, err)
			}
		}
	}
}

func TestOpen_NotesWhatItLeavesOut(t *testing.T) {
	for text, want := range map[string]string{
		"\nOrders\nid,n\nA1,2\n":                       `line 2 & "Orders"`,
		`{"value":[{}],"@odata.nextLink":"https://x"}`: `warning: & nextLink`,
	} {
		if f, err := Open(t.Context(), strings.NewReader(text), Options{Type: "t", Split: text[0] == '{'}); err != nil || !prose.Names(strings.Join(f.Notes, "\n"), want) || len(f.Notes) != strings.Count(want, " | ")+1 {
			t.Errorf("%q: got %+v, %v; want %q", text, f, err, want)
		}
	}
}

func TestRows_ReadsAListLongerThanALine(t *testing.T) {
	element := `{"a":"` + strings.Repeat("x", maxLine/2) + `"}`
	if got, err := rows(`{"value":[`+element+","+element+","+element+"]}", Options{Type: "t", Split: true}); err != nil || len(got) != 3 || got[2] != "t  "+element {
		t.Errorf("got %.80q, %v", got, err)
	}
}

func TestRows_StopsWhenCancelled(t *testing.T) {
	for _, text := range []string{"a\nx\ny\n", "[{},{}]", "{}\n{}\n"} {
		ctx, cancel := context.WithCancel(t.Context())
		f, err := Open(ctx, strings.NewReader(text), Options{Type: "t"})
		if err != nil {
			t.Fatal(err)
		}
		var errs []error
		for _, err := range f.Rows() {
			cancel()
			errs = append(errs, err)
		}
		if cancel(); !slices.Equal(errs, []error{nil, context.Canceled}) {
			t.Errorf("%q: got %v", text, errs)
		}
		if _, err := Open(ctx, strings.NewReader(text), Options{Type: "t"}); f.Format != "JSON Lines" && !errors.Is(err, context.Canceled) {
			t.Errorf("%q: Open returns %v", text, err)
		}
	}
}

// The time per column should not grow with the number of columns in the CSV header.
func BenchmarkOpen_WideHeader(b *testing.B) {
	for _, width := range []int{10_000, 100_000} {
		var header strings.Builder
		for i := range width {
			fmt.Fprintf(&header, "name %d,", i)
		}
		b.Run(fmt.Sprint(width), func(b *testing.B) {
			for b.Loop() {
				if _, err := Open(b.Context(), strings.NewReader(header.String()), Options{Type: "t"}); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*width), "ns/column")
		})
	}
}

// Every JSON line that earlier releases accepted must still parse to the same submission, because its idempotency
// key is derived from that. An error about the whole file must come before any row.
func FuzzRows(f *testing.F) {
	for _, seed := range []string{
		`{"type":"t","payload":null,"runAt":"2030-01-31T09:00:00+01:00"}`, `{"tasks":[{"type":"t","payload":[1.0]}],"previousKeys":["k"]}`,
		"a;b\n1;\"2\"\n", "[{},1]", "{\n}", `{"value":[{}],"nextLink":"x"}`,
		"#TYPE a.b\nTitle\nid,n\n--,--\n,kg\nA1,\"1\r\n\"\nA2,2\nSumme,3\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if got, err := rows(string(text), Options{Type: "t"}); err != nil && len(got) > 0 {
			t.Fatalf("%v follows %q", err, got)
		}
		_, _ = rows(string(text), Options{Type: "t", Columns: []string{"a", "b"}, Skip: Lines{{2, 2}}, Accept: Lines{{1, 9}}}) // must not panic
		var released client.Submission
		if json.Unmarshal(text, &released, json.RejectUnknownMembers(true)) != nil || released.Type == "" && len(released.Tasks) == 0 || bytes.ContainsAny(text, "\r\n") {
			return
		}
		for row, err := range allRows(bytes.NewReader(text), Options{}) {
			if err != nil || row.Err != nil || !reflect.DeepEqual(row.Submission, released) || !bytes.Equal(row.Text, bytes.TrimSpace(text)) {
				t.Fatalf("got %+v, %v; want %+v", row, err, released)
			}
		}
	})
}
