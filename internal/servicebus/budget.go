package servicebus

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/delivery"
	"oneeffect/internal/message"
)

// StandardCredits is what a Standard namespace may spend each second. Each message that is sent,
// received or peeked costs one credit.
const StandardCredits = 1000

const (
	// A budget earns one credit for so many of the namespace, and saves up for burstTime. In no
	// second does a process then spend over 25% on commands, or over 2.5% in the background.
	commandShare, backgroundShare = 5, 50
	burstTime                     = time.Second / 4

	throttledWait = 2 * time.Second // as error 50009 asks
	maxThrottled  = 10              // consecutive attempts of one operation
)

// budget paces work that could otherwise spend all credits of a namespace.
type budget struct {
	interval time.Duration // in which it earns one credit

	mu     sync.Mutex
	paidAt time.Time // when it will have earned everything spent so far
}

// budgets are those of one process.
type budgets struct{ commands, background budget }

func newBudgets(credits int) *budgets {
	each := time.Second / time.Duration(credits)
	return &budgets{budget{interval: commandShare * each}, budget{interval: backgroundShare * each}}
}

func (b *budgets) of(ctx context.Context) *budget {
	if delivery.IsBackground(ctx) {
		return &b.background
	}
	return &b.commands
}

// page limits the size of a request to one burst.
func (b *budget) page(size int) int { return min(size, max(1, int(burstTime/max(b.interval, 1)))) }

// charge records spent credits, or returns unused ones, and reports when they will be earned.
func (b *budget) charge(credits int) time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.paidAt = message.Latest(b.paidAt, time.Now().Add(-burstTime)).Add(time.Duration(credits) * b.interval)
	return b.paidAt
}

// spend waits until the budget allows the credits.
func (b *budget) spend(ctx context.Context, credits int) error {
	err := message.Pause(ctx, time.Until(b.charge(credits)))
	if err != nil {
		b.charge(-credits)
	}
	return err
}

// Pace waits until a bulk command, or background work if ctx is marked so, may spend credits.
func (c *Client) Pace(ctx context.Context, credits int) error {
	return c.budgets.of(ctx).spend(ctx, credits)
}

// untilAdmitted repeats an operation for as long as it reports throttling, up to maxThrottled times.
func untilAdmitted(ctx context.Context, try func() (throttled bool, err error)) error {
	var before error
	for tries := 1; ; tries++ {
		throttled, err := try()
		if before != nil && errors.Is(err, context.DeadlineExceeded) {
			return before // it names the cause
		}
		if before = err; !throttled || tries == maxThrottled || message.Pause(ctx, throttledWait) != nil {
			return err
		}
	}
}

// peek returns the next messages, as the budget of ctx allows. There may be more after a page
// that has fewer than limit.
func (c *Client) peek(ctx context.Context, sdk *sdkReceiver, from int64, limit int) (page []*azservicebus.ReceivedMessage, err error) {
	b := c.budgets.of(ctx)
	size := b.page(limit)
	if err := b.spend(ctx, size); err != nil {
		return nil, err
	}
	err = untilAdmitted(ctx, func() (bool, error) {
		one, cancel := context.WithTimeout(ctx, browseTimeout)
		defer cancel()
		page, err = sdk.PeekMessages(one, size, &azservicebus.PeekMessagesOptions{FromSequenceNumber: &from})
		return busy(err), err
	})
	b.charge(max(1, len(page)) - size)
	return page, err
}
