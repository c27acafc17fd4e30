package message

import (
	"bytes"
	"encoding/json/jsontext"
	"testing"
)

// The canonical form of a JSON text follows RFC 8785, except for large integers. Invalid JSON has no canonical form.
// Payload fingerprints depend on this form (claim/C7).
func TestCanonical_MatchesRFC8785(t *testing.T) {
	for _, text := range []string{
		`{"name":"Ada","address":{"zip":"SW1Y 4JH","city":"London"},"tags":["b","a"],"limit":2500.50,"n":7,"x":null,"y":true,"z":false}`,
		" { \"b\" : [ ] ,\n\t\"a\" : { } ,\r\"a b\":1,\"a!\":2,\"ab\":3} ",
		`{"a1":1,"b":2,"c":3,"d":4,"e":5,"f":6,"g":7,"h":8,"i":9,"j":1,"k":2,"l":3,"m":4,"a":5}`,
		`[1,-1,10,100.00,1.05,-2.50,123456789012345,1234567890.12345]`,
		`""`, `7`, ` "~ !" `, `[[],[[]],{}]`, `{"":1}`, `-5`, `[0,0]`, `0 `,

		`-0`, `0-1`, `0e1`, `0.5`, `01`, `1e3`, `1.`, `.5`, `-`, `1.2.3`, `1-1`, `1234567890123456`,
		`"é"`, `"\n"`, "\"\x7f\"", "\"\x00\"", `"a`, `{"a":1,"a":2}`, `{"b":1,"a":1,"b":2}`,
		`[1,]`, `[,1]`, `[1 2]`, `{"a":1,}`, `{"a"}`, `{a:1}`, `{"a":}`, `tru`, `{}{}`, `1 2`,
		``, ` `, `[`, `{`, `{"a":1`, `]`, "[1]\x00",
	} {
		form, err := Canonical([]byte(text))
		want := jsontext.Value(text)
		if wantErr := want.Canonicalize(); (err != nil) != (wantErr != nil) || err == nil && !bytes.Equal(form, want) {
			t.Errorf("%q: %s, %v; want %s, %v", text, form, err, want, wantErr)
		}
	}
}
