package servicebus

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
)

// StandardCredits is what a Standard namespace may spend each second. Each message that is sent,
// received or peeked costs one credit.
const StandardCredits = 1000

const (
	// Operators' commands get 1/commandShare (20%) of the namespace's credits, and background work gets
	// 1/backgroundShare (2%). Each can also save up unused credits for burstTime, a quarter of a second. So in any
	// second, a process spends at most 25% of the credits on commands, and at most 2.5% on background work.
	commandShare, backgroundShare = 5, 50
	// The peeks of all workers with ordered handlers get a third of the credits, and so at most 42% in any second. That leaves
	// room for the receives of workers that start on a backlog.
	orderShare = 3
	burstTime  = time.Second / 4

	throttledWait = 2 * time.Second // the wait that Service Bus's throttling error, 50009, recommends
	maxThrottled  = 10              // how many times in a row a throttled operation is tried
)

// budget rate-limits work that could otherwise use up a Service Bus namespace's throttling credits.
type budget struct {
	interval time.Duration // the budget earns one credit per interval

	mu     sync.Mutex
	paidAt time.Time // when the budget will have earned all the credits spent so far
}

// budgets limits how fast a process spends Service Bus credits, separately for operators' commands, for
// background work and for the order of tasks.
type budgets struct{ commands, background, order budget }

func newBudgets(credits int) *budgets {
	each := time.Second / time.Duration(credits)
	return &budgets{budget{interval: commandShare * each}, budget{interval: backgroundShare * each}, budget{interval: orderShare * each}}
}

func (b *budgets) of(ctx context.Context) *budget {
	if delivery.IsBackground(ctx) {
		return &b.background
	}
	return &b.commands
}

// page returns how many messages to request at once: at most size, and no more than the Service Bus throttling
// credits that this budget allows in burstTime.
func (b *budget) page(size int) int { return min(size, max(1, int(burstTime/max(b.interval, 1)))) }

// charge takes Service Bus throttling credits from the budget, even if it has not earned them yet. It returns the time
// by which the budget will have earned them. A negative number is a refund.
func (b *budget) charge(credits int) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.paidAt = message.Latest(b.paidAt, time.Now().Add(-burstTime)).Add(time.Duration(credits) * b.interval)
	return b.paidAt
}

// spend charges Service Bus throttling credits to the budget, and waits until the budget has earned them.
func (b *budget) spend(ctx context.Context, credits int) error {
	err := message.Pause(ctx, time.Until(b.charge(credits)))
	if err != nil {
		b.charge(-credits)
	}
	return err
}

// Pace waits until the given throttling credits may be spent. It uses the budget for background work if ctx is
// marked as such, and otherwise the budget for commands.
func (c *Client) Pace(ctx context.Context, credits int) error {
	return c.budgets.of(ctx).spend(ctx, credits)
}

// untilAdmitted repeats an operation for as long as it reports throttling, up to maxThrottled times.
func untilAdmitted(ctx context.Context, try func() (throttled bool, err error)) error {
	var before error
	for tries := 1; ; tries++ {
		throttled, err := try()
		if before != nil && errors.Is(err, context.DeadlineExceeded) {
			return before // report the previous try's throttling error, which explains the timeout
		}
		if before = err; !throttled || tries == maxThrottled || message.Pause(ctx, throttledWait) != nil {
			return err
		}
	}
}

// peek returns up to limit messages. It first waits until the client's budget of Service Bus throttling credits
// allows the request. The budget may reduce the page size, so a short page does not mean that the queue has ended.
func (c *Client) peek(ctx context.Context, sdk *safesdk.Receiver, from int64, limit int) (page []*azservicebus.ReceivedMessage, err error) {
	b := c.budgets.of(ctx)
	size := b.page(limit)
	if err := b.spend(ctx, size); err != nil {
		return nil, err
	}
	err = untilAdmitted(ctx, func() (bool, error) {
		one, cancel := context.WithTimeout(ctx, browseTimeout)
		defer cancel()
		page, err = sdk.PeekMessages(one, size, &azservicebus.PeekMessagesOptions{FromSequenceNumber: &from})
		return safesdk.Busy(err), err
	})
	b.charge(max(1, len(page)) - size)
	return page, err
}
