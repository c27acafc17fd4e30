package wire

import (
	"encoding/json/v2"
	"reflect"
	"testing"
	"time"
)

// Clients read these JSON texts, and the registry stores that of WorkerProjection, so they must not change.
func TestDocuments_KeepTheirJSON(t *testing.T) {
	at := time.Date(2030, 1, 31, 9, 0, 0, 0, time.UTC)
	call := Call{Step: "pay", Kind: "poll", Status: 503, Ms: 12, Effect: "unknown", Error: "busy", Excerpt: "later", Sent: Sent{Key: "k", KeyIn: "Idempotency-Key", Downstream: "POST /pay"}}
	wantJSON(t, call, `{"ms":0,"effect":""}`,
		`{"step":"pay","kind":"poll","status":503,"ms":12,"effect":"unknown","error":"busy","excerpt":"later","key":"k","keyIn":"Idempotency-Key","downstream":"POST /pay"}`)
	wantJSON(t, call.Sent, `{}`, `{"key":"k","keyIn":"Idempotency-Key","downstream":"POST /pay"}`)
	wantJSON(t, Attempt{Fence: 2, Owner: "w", At: at, End: "failed", Trace: "00-a", Busy: 3, Lease: 60, KeyRun: 4, Wait: "approval", Calls: []Call{{Ms: 1}}},
		`{"fence":0,"owner":"","at":"0001-01-01T00:00:00Z","end":""}`,
		`{"fence":2,"owner":"w","at":"2030-01-31T09:00:00Z","end":"failed","trace":"00-a","busySeconds":3,"leaseSeconds":60,"keyRun":4,"wait":"approval","calls":[{"ms":1,"effect":""}]}`)
	wantJSON(t, StepResolution{Run: 1, Step: "pay", By: "ada", Reason: "found", At: at},
		`{"run":0,"step":"","at":"0001-01-01T00:00:00Z"}`, `{"run":1,"step":"pay","by":"ada","reason":"found","at":"2030-01-31T09:00:00Z"}`)
	wantJSON(t, WorkerProjection{Type: "count", Container: "stock"}, `{"container":""}`, `{"type":"count","container":"stock"}`)
}

// wantJSON checks that two values encode to the given JSON and decode back: the zero value of T, and full, which
// must set every field.
func wantJSON[T any](t *testing.T, full T, zeroText, fullText string) {
	t.Helper()
	for field, value := range reflect.ValueOf(full).Fields() {
		if value.IsZero() {
			t.Errorf("%T.%s is encoded too: set it in this test", full, field.Name)
		}
	}
	for text, value := range map[string]T{zeroText: *new(T), fullText: full} {
		if written, err := json.Marshal(value); string(written) != text || err != nil {
			t.Errorf("%T is encoded as %s, %v; want %s", value, written, err, text)
		}
		var read T
		if err := json.Unmarshal([]byte(text), &read, json.RejectUnknownMembers(true)); !reflect.DeepEqual(read, value) || err != nil {
			t.Errorf("%s is read as %+v, %v", text, read, err)
		}
	}
}
