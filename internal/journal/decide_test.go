package journal

import (
	"testing"
	"time"

	"oneeffect/internal/handler"
)

func TestDecide_BackoffDoublesUpToMaxAndObeysRetryAfter(t *testing.T) {
	now := time.Unix(1e9, 0)
	delay := func(retry handler.RetryPolicy, retries int, after time.Duration, random float64) time.Duration {
		o := Observation{Outcome: handler.Outcome{Kind: handler.NotApplied, Retry: handler.Free, Cause: handler.NotSent, After: after}}
		c := Conditions{Now: now, Deadline: now.Add(24 * time.Hour), NotAfter: now.Add(48 * time.Hour), Retry: retry, Random: random}
		return Decide(&Journal{Pending: Pending{Retries: retries}}, handler.Step{}, o, c).Pause.Delay
	}
	retry := handler.RetryPolicy{BackoffMin: 2 * time.Second, BackoffMax: 5 * time.Minute}
	for retries, want := range map[int]time.Duration{0: 2 * time.Second, 1: 4 * time.Second, 5: 64 * time.Second, 8: 5 * time.Minute, 1 << 30: 5 * time.Minute} {
		for random, want := range map[float64]time.Duration{0: want * 3 / 4, 0.5: want, 1: want * 5 / 4} {
			if got := delay(retry, retries, 0, random); got != want {
				t.Errorf("after %d retries, with random %v: %v, want %v", retries, random, got, want)
			}
		}
	}
	if got := delay(retry, 0, time.Hour, 0); got != time.Hour {
		t.Errorf("Retry-After of an hour: %v", got)
	}
	if got := delay(handler.RetryPolicy{}, 0, 0, 0); got != time.Second {
		t.Errorf("without a policy: %v, want 1s", got)
	}
}
