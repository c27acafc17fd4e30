package decoder

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/message"
)

// faultIf returns a jq expression that makes package jq panic if the given jq condition is true. It does so by
// misusing one of that package's internal functions.
func faultIf(condition string) string {
	return `if ` + condition + ` then [.body] | _required(0; 0) else "Placed" end`
}

func TestKey_EvaluatorFaultIsRetriedUntilTooOld(t *testing.T) {
	for name, o := range map[string]Options{
		"key":                        {Key: faultIf(`true`)},
		"type":                       {TypeFrom: faultIf(`true`)},
		"key before unquoting":       {Key: faultIf(`.body == "{}"`)},
		"type before unquoting":      {TypeFrom: faultIf(`.body == "{}"`)},
		"former key":                 {Key: faultIf(`.correlationId == null`)},
		"key with another id":        {Key: faultIf(`.messageId != "m1"`)},
		"type with another id":       {TypeFrom: faultIf(`.messageId != "m1"`)},
		"key without handler":        {Key: faultIf(`true`), TypeFrom: `"Other"`},
		"former key without handler": {Key: faultIf(`.correlationId == null`), TypeFrom: `"Other"`},
	} {
		t.Run(name, func(t *testing.T) {
			o.Format = FormatJSON
			c, d := consumer(t, o, "Placed"), newDelivery(`{}`, "", nil)
			if strings.HasSuffix(name, "unquoting") {
				d.Body = []byte(`"{}"`)
			}
			d.TypedCorrelationID, d.UnverifiedID = true, true
			var log strings.Builder
			w := &worker.Worker{Decode: c.Decode, Log: slog.New(slog.NewTextHandler(&log, nil))}
			process := c.WithProjections(w, nil)

			now := time.Now()
			d.Count, d.LockedAt, d.Received, d.OriginalEnqueuedAt = 1, now, now, now
			if s := process(t.Context(), d); s.Action != delivery.ScheduleRetry || s.ConsecutiveFailures != 1 {
				t.Errorf("new message: %+v, want a retry", s)
			}
			d.ConsecutiveFailures = 4
			if s := process(t.Context(), d); s.Delay < 2*time.Minute || s.ConsecutiveFailures != 5 {
				t.Errorf("fifth failure: %+v, want a backoff of minutes", s)
			}
			if !strings.Contains(log.String(), "level=ERROR") || !strings.Contains(log.String(), jq.ErrInternal.Error()) {
				t.Errorf("log: %s", &log)
			}
			d.OriginalEnqueuedAt = now.Add(-MaxAge - time.Hour)
			if s := process(t.Context(), d); s.Reason != message.TooOld || !strings.Contains(s.Description, jq.ErrInternal.Error()) {
				t.Errorf("old message: %+v, want TooOld with the cause", s)
			}
			d.NotAfter = now.Add(MaxAge)
			if s := process(t.Context(), d); s.Action != delivery.ScheduleRetry {
				t.Errorf("old message of a waiting workflow: %+v, want a retry", s)
			}
		})
	}
}
