package exclusive

import (
	"cmp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/message"
)

type pausedAttempt struct {
	Attempt
	pause typestate.Pause
}

func (a pausedAttempt) PausedDeadlines() claim.Deadlines { return claim.Deadlines{Pause: a.pause} }

// A waiter gets its limit behind each holder, and a day or its longer limit in all (exclusive/X6).
func TestYieldTo_LimitsTheWait(t *testing.T) {
	const fails = -1
	// Times are hours since the wait began. The stored wait ends after the limit and names the present holder, as it does
	// once a 0.7.0 worker has refreshed it.
	for name, test := range map[string]struct {
		limit, now, taken, resumed, replayed, enqueued int
		want                                           int // the end of the wait
		advice                                         string
	}{
		"an older holder":               {limit: 2, now: 1, taken: -9, want: 2},
		"one holder for the limit":      {limit: 2, now: 2, taken: -9, want: fails, advice: "cancel"},
		"a new holder":                  {limit: 2, now: 5, taken: 4, want: 6},
		"the new holder for the limit":  {limit: 2, now: 6, taken: 4, want: fails, advice: "cancel"},
		"a new holder late in the day":  {limit: 2, now: 23, taken: 23, want: 24},
		"a day in all":                  {limit: 2, now: 24, taken: 23, want: fails, advice: "changing hands"},
		"a day by default":              {now: 24, taken: 23, want: fails},
		"a longer limit":                {limit: 48, now: 30, taken: 29, want: 48},
		"the longer limit in all":       {limit: 48, now: 48, taken: 47, want: fails},
		"a resume":                      {limit: 2, now: 30, resumed: 29, want: 31},
		"a new holder after a resume":   {limit: 2, now: 40, resumed: 29, taken: 39, want: 41},
		"a replay during the wait":      {limit: 9, now: 3, replayed: 3, want: 12},
		"a replay after the wait":       {limit: 2, now: 50, replayed: 50, want: 52},
		"the replay that began it":      {limit: 2, now: 2, replayed: -1, want: fails},
		"a resend after the wait":       {limit: 2, now: 50, enqueued: 50, want: 52},
		"a duplicate during the wait":   {limit: 2, now: 1, enqueued: 1, want: 2},
		"that duplicate after the wait": {limit: 2, now: 2, enqueued: 1, want: fails},
	} {
		synctest.Test(t, func(t *testing.T) {
			at := func(hour int) time.Time { return time.Now().Add(time.Duration(hour) * time.Hour) }
			turn := Turn{
				Handler:  &handler.Handler{Deadline: time.Duration(test.limit) * time.Hour},
				Delivery: &delivery.Delivery{Metadata: delivery.Metadata{OriginalEnqueuedAt: at(test.enqueued)}, LockedAt: at(test.now), Received: time.Now()},
				Attempt:  pausedAttempt{pause: typestate.Pause{ResumedAt: at(test.resumed)}},
			}
			c := &claim.Claim{Run: 1, Replays: []claim.Replayed{{Run: 1, At: at(test.replayed)}}}
			c.Exclusion.Wait = journal.ExclusionWait{Holder: "holder", Run: 1, Since: at(0), Until: at(cmp.Or(test.limit, 24))}
			d := turn.yieldTo(Item{Holder: "holder", Since: at(test.taken)}, c)
			wait := d.Pause.ExclusionWait
			switch {
			case test.want == fails && (d.Failure.Reason != message.DeadlinePassed || !strings.Contains(d.Description, test.advice)):
				t.Errorf("%s: got %q and the wait %+v, want a failure that names %q", name, d.Description, wait, test.advice)
			case test.want != fails && (wait == nil || !wait.Until.Equal(at(test.want))):
				t.Errorf("%s: got %q and the wait %+v, want one until %v", name, d.Description, wait, at(test.want))
			}
		})
	}
}
