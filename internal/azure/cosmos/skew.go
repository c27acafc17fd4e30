package cosmos

import (
	"net/http"
	"sync/atomic"
	"time"
)

// skewTolerance is the largest difference from the local clock that Date headers cannot tell from none. They have whole
// seconds, and a server may cache one.
const skewTolerance = 2 * time.Second

// dateClock follows the Date headers of all responses, and the monotonic clock between them. So it does not follow a
// step of the local clock.
type dateClock struct{ last atomic.Pointer[dateReading] }

// dateReading is the time of Cosmos DB at a local time.
type dateReading struct{ server, local time.Time }

// at returns the time of Cosmos DB at the given local time. Before the first response, they are equal.
func (c *dateClock) at(local time.Time) time.Time {
	if r := c.last.Load(); r != nil {
		return r.server.Add(local.Sub(r.local))
	}
	return local.Round(0)
}

// observe corrects the clock if a response's Date is not within the time of its request, which started at sent. A slow
// response therefore does not set the clock back.
func (c *dateClock) observe(response *http.Response, sent time.Time) {
	if response == nil || response.StatusCode >= http.StatusInternalServerError { // a local proxy may have written it
		return
	}
	date, err := http.ParseTime(response.Header.Get("Date"))
	switch now := time.Now(); {
	case err != nil:
	case c.at(now).Before(date) || c.at(sent).Sub(date) > time.Second:
		c.last.Store(&dateReading{date, now})
	default:
		c.last.CompareAndSwap(nil, &dateReading{now.Round(0), now})
	}
}

// ClockSkew returns how far the clock of Cosmos DB is ahead of the local one, according to the responses so far. It
// makes no request, and reports a difference of up to two seconds as zero.
func (d *Database) ClockSkew() time.Duration {
	now := time.Now()
	if skew := d.dates.at(now).Sub(now.Round(0)); skew.Abs() > skewTolerance {
		return skew
	}
	return 0
}
