package tasks

import (
	"encoding/json/v2"
	"reflect"
	"testing"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
)

func TestWorkerAttempts_ReturnsEveryStoredField(t *testing.T) {
	call := claim.CallRecord{Step: "pay", Kind: "poll", Status: 503, Ms: 12, Effect: "unknown", Error: "busy", Excerpt: "later", Sent: handler.Sent{Key: "k"}}
	stored := claim.Attempt{Fence: 2, Owner: "w", At: time.Unix(1, 0), End: "failed", Trace: "00-a", Busy: 3, Lease: 60, KeyRun: 4, Wait: "approval", Calls: []claim.CallRecord{call}}
	for _, record := range []any{call, stored} {
		for field, value := range reflect.ValueOf(record).Fields() {
			if value.IsZero() {
				t.Errorf("%T.%s is stored too: set it in this test", record, field.Name)
			}
		}
	}
	c := claim.Claim{Attempts: []claim.Attempt{stored}}
	want, _ := json.Marshal(c.Attempts)
	got, err := json.Marshal(WorkerAttempts(&c))
	if string(got) != string(want) || err != nil {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}
