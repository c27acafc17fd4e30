package library_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// submitBrief sends a task whose message expires after a minute.
func (b *branch) submitBrief(key string, s script) {
	body, err := json.Marshal(s)
	b.Must(err)
	sender, err := b.bus.NewSender("in", nil)
	b.Must(err)
	b.Must(sender.SendMessage(b.Context(), &azservicebus.Message{MessageID: &key, Subject: new("t"), Body: body, TimeToLive: new(time.Minute)}, nil))
	b.Must(sender.Close(b.Context()))
	b.pass(time.Second)
}

// An expired holder frees its key if it has finished no step, and a resend then waits for the key (exclusive/X9).
func TestExclusive_ExpiredHolderFreesItsKey(t *testing.T) {
	for name, retry := range map[string]oneeffect.Option{
		"in a short backoff": oneeffect.WithBackoff(time.Second, 10*time.Second),
		"in a long backoff":  oneeffect.WithBackoff(10*time.Minute, 10*time.Minute),
	} {
		t.Run(name, func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.open(perAccount, oneeffect.WithAttempts(100), retry)
				b.submitBrief("1", "a look:lose")
				b.submit("2", "a sleep:1h")
				b.pass(time.Minute + nextPoll)
				if letter := b.takeDeadLetter(); b.holder("a") != branchID("2") {
					b.t.Fatalf("the key has not passed on after the dead letter %+v", letter)
				}
				b.calls = nil
				b.submit("1", "a look:lose")
				b.pass(20 * time.Minute)
				b.want("", waits, claim.WaitSleeping)
			})
		})
	}
}

// What an expired holder has read stays valid, because it keeps its key (exclusive/X9).
func TestExclusive_ExpiredHolderKeepsItsKeyAfterARead(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount, oneeffect.WithTimeout(time.Hour))
		b.submitBrief("1", "a look:2m first")
		b.submit("2", "a second")
		b.pass(10 * time.Minute)
		b.takeDeadLetter()
		b.want("2m", claim.WaitRetrying, waits)
		b.submit("1", "a look:2m first")
		b.pass(nextPoll)
		b.want("2m first second", done, done)
	})
}

// A task that has called Continue counts as having read (exclusive/X7).
func TestExclusive_RefusesAReadFromAnEarlierRound(t *testing.T) {
	inBranch(t, func(b *branch) {
		b.open(perAccount)
		b.submit("1", "a read continue:refuse")
		b.pass(time.Minute)
		b.resubmit(`"a read continue:refuse"`)
		b.pass(time.Minute)
		b.want("read refuse", message.WorkflowStopped+"/none")
	})
}

// The erase of a task whose call can no longer take effect does not block its key (exclusive/X10).
func TestExclusive_LateEraseBlocksNothing(t *testing.T) {
	for name, early := range map[string]bool{"cancelled late": false, "cancelled early": true} {
		t.Run(name, func(t *testing.T) {
			inBranch(t, func(b *branch) {
				b.open(perAccount)
				b.submit("1", "a lose")
				if early {
					b.Must(b.worker.Cancel(b.Context(), b.ref("1")))
				}
				b.pass(claim.DefaultReplayDelay + time.Minute)
				b.Must(b.worker.Cancel(b.Context(), b.ref("1")))
				b.Must(b.worker.Erase(b.Context(), b.ref("1")))
				b.submit("2", "a second")
				b.want("lose second", "CANCELLED", done)
			})
		})
	}
}
