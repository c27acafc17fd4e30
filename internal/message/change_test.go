package message_test

import (
	"encoding/json/jsontext"
	"reflect"
	"strings"
	"testing"

	"oneeffect/internal/message"
)

// An invalid or ambiguous body is rejected with its cause (message/M1, M3), and unknown fields are preserved (M2).
func TestParseChange_AcceptsOrNamesCause(t *testing.T) {
	whole := members{"requestId": `"req-4401"`, "resource": `"invoice-7"`, "version": `3`, "state": `{"paid":true}`}
	got, err := message.ParseChange([]byte(whole.with(members{"later": "1"}).object()))
	want := message.Change{RequestID: "req-4401", Resource: "invoice-7", Version: 3, State: jsontext.Value(`{"paid":true}`), Unknown: jsontext.Value(`{"later":1}`)}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v, %v\nwant %+v", got, err, want)
	}
	rejects(t, message.ParseChange, []rejection{
		{"nothing", "", "EOF"},
		{"no object", "[]", "JSON array"},
		{"two values", whole.object() + "{}", "after top-level value"},
		{"no request", whole.with(members{"requestId": ""}).object(), "requestId is missing"},
		{"a request that is too long", whole.with(members{"requestId": `"` + strings.Repeat("x", 129) + `"`}).object(), "requestId has 129 bytes"},
		{"a request with a line break", whole.with(members{"requestId": `"a\r\n"`}).object(), `requestId contains '\r'`},
		{"no resource", whole.with(members{"resource": ""}).object(), "resource is missing"},
		{"a resource with a colon", whole.with(members{"resource": `"a:b"`}).object(), "resource contains a colon"},
		{"no version", whole.with(members{"version": ""}).object(), "version is 0"},
		{"no state", whole.with(members{"state": ""}).object(), "state is missing"},
		{"a state that is no object", whole.with(members{"state": "[]"}).object(), "not an object"},
		{"duplicate names", `{"version":1,"version":2}`, "duplicate object member name"},
	})
}
