package cosmos

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"oneeffect/internal/backoff"
)

// lastAttempt is the time that must remain for another attempt. A write that the
// deadline cuts off has an unknown outcome; one that is not sent has none.
const lastAttempt = 100 * time.Millisecond

// throttleBackoff is the least wait after a 429. Its jitter spreads throttled callers out.
var throttleBackoff = backoff.Policy{Min: time.Millisecond, Max: 512 * time.Millisecond, Late: 1}

// throttleDelay returns the wait after the nth 429 of an operation. The SDK stops after
// three retries, however short the waits; these continue for the operation's timeout. A
// response without a delay is left to the SDK's own backoff, which takes about as long.
func throttleDelay(ctx context.Context, response *http.Response, n int64) (delay time.Duration, retry bool) {
	if response == nil || response.StatusCode != http.StatusTooManyRequests {
		return 0, false
	}
	requested, err := strconv.ParseFloat(response.Header.Get("X-Ms-Retry-After-Ms"), 64)
	deadline, bounded := ctx.Deadline()
	if err != nil || !bounded {
		return 0, false
	}
	delay = max(time.Duration(requested*float64(time.Millisecond)), throttleBackoff.Delay(int(n)))
	if time.Until(deadline) < delay+lastAttempt {
		delay += lastAttempt
	}
	return delay, true
}
