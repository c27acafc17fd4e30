package advice_test

import (
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/message"
)

// The replay of a waiter whose message has expired waits for its whole limit again, and no longer (exclusive/X6).
func TestExclusive_ReplayOfAnExpiredWaiterStartsANewWait(t *testing.T) {
	const limit = 5 * time.Minute
	for name, after := range map[string]time.Duration{"before the wait would have ended": 3 * time.Minute, "afterwards": 2 * limit} {
		t.Run(name, func(t *testing.T) {
			playing(t, story{exclusive(oneeffect.WithDeadline(limit)), deploy("!charge"), step("charge", losesResponse), placed, fixed}, func(o *operator) {
				o.sendTo("orders", &azservicebus.Message{Subject: &taskTypes[0], Body: []byte(`{"order":"8","to":"home"}`), TimeToLive: new(time.Minute)})
				time.Sleep(after)
				o.shows("taskctl dead-letters list", message.MessageExpired)
				o.shows("taskctl dead-letters replay 8 --reason wanted")
				time.Sleep(limit - 10*time.Second)
				o.shows("taskctl get 8", "RUNNING")
				time.Sleep(time.Minute)
				o.shows("taskctl get 8", message.DeadlinePassed)
			})
		})
	}
}
