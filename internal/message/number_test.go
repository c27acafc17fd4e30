package message_test

import (
	"bytes"
	"encoding/json/jsontext"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"

	"oneeffect/internal/message"
)

// A number within the float64 range keeps all its digits (message/M3).
func TestCanonical_KeepsLargeIntegers(t *testing.T) {
	for literal, want := range map[string]string{
		"9007199254740993": "9007199254740993", "-9223372036854775808": "-9223372036854775808",
		"18446744073709551615": "18446744073709551615", "1.234567890123456789e18": "1234567890123456789",
		"1234567890123456789.50": "1234567890123456789.5", "1e20": "100000000000000000000",
		"10000000000000000000000": "1e+22", "10000000000000000000001": "10000000000000000000001",
	} {
		if got := canonical(t, jsontext.Value(literal)); got != want || !message.HasLargeInteger([]byte(literal)) {
			t.Errorf("Canonical(%s) = %s, want the large integer %s", literal, got, want)
		}
	}
	if message.HasLargeInteger([]byte(`["9007199254740993",9007199254740992,0.12345678901234567890,1e21]`)) {
		t.Error("found a large integer in a text that has none")
	}
}

// Different numbers must stay distinguishable (message/M3). The test has two references: math/big decides which
// numbers are equal, and jsontext gives the RFC 8785 form from which stored fingerprints were computed.
func TestDigits_SeparatesDifferentNumbers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 3000 {
		stem := fmt.Sprint(1+random.Uint64()>>random.IntN(64)/2) + []string{"", ".", ".1000000000000000000"}[random.IntN(3)]
		exponent := []string{"", "", "e-400", "E+3"}[random.IntN(4)]
		var values [2]big.Rat
		var identities [2]string
		for i := range 2 {
			literal := stem + []string{"0", "00", "1", "10", "2"}[random.IntN(5)] + exponent
			values[i].SetString(literal)
			text := jsontext.Value(fmt.Sprintf([]string{`{"a":%s,"b":1.50}`, `{"b":1.5, "a":%s}`}[i], literal))
			form := canonical(t, text)
			identities[i] = form + message.Digits(text)
			if !message.HasLargeInteger(text) {
				if err := text.Canonicalize(); err != nil || string(text) != form {
					t.Fatalf("%s: form %s differs from RFC 8785: %s, %v", literal, form, text, err)
				}
			}
		}
		if (values[0].Cmp(&values[1]) == 0) != (identities[0] == identities[1]) {
			t.Fatalf("%s…%s: identities %q", stem, exponent, identities)
		}
	}
	long := message.Digits([]byte("0.10000000000000001"))
	if message.SameDigits(message.Digits([]byte("0.1")), long) || !message.SameDigits("", long) {
		t.Error("a long decimal must differ from its rounded value, and match a record without digits")
	}
}

func FuzzDigits(f *testing.F) {
	for _, seed := range []string{`[0.10000000000000001]`, `1e-99999999999999999999`, `-e`, `{"1e400":12345678901234567890.5}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		digits := message.Digits(text)
		if form, err := message.Canonical(text); err == nil && (digits == "" || message.Digits(form) != message.AllDigits) {
			t.Fatalf("%q has digits %q, its form %s has %q", text, digits, form, message.Digits(form))
		}
	})
}

func TestUTF8(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeff{}": "{}", "{}": "{}", "": "", "\xff\xfe\xe9\x00=\xd8\x00\xde": "é😀", "\xfe\xff\x00\xe9": "é",
		"\xff\xfe=\xd8": "\xff\xfe=\xd8", "\xff\xfe1": "\xff\xfe1",
	} {
		if got := message.UTF8([]byte(text)); !bytes.Equal(got, []byte(want)) {
			t.Errorf("UTF8(%q) = %q, want %q", text, got, want)
		}
	}
}

func TestTooDeep(t *testing.T) {
	deepest := strings.Repeat("[", message.MaxDepth) + `"\"[["` + strings.Repeat("]", message.MaxDepth)
	if message.TooDeep([]byte(deepest)) || !message.TooDeep([]byte(`{"a":`+deepest+`}`)) {
		t.Errorf("the limit is not %d levels", message.MaxDepth)
	}
}

func TestParseEvent_AcceptsDotNetEnvelopes(t *testing.T) {
	for _, contentType := range []string{`"application/json; charset=utf-8"`, `"application/vnd.shop+json"`, `"Text/JSON"`, `null`} {
		body := envelopeOf(message.TypeCompleted, completedData).with(members{"datacontenttype": contentType, "subject": "null"}).object()
		if _, err := message.ParseEvent([]byte("\ufeff" + body)); err != nil {
			t.Errorf("%s: %v", contentType, err)
		}
	}
}
