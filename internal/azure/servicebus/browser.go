package servicebus

import (
	"context"
	"sync/atomic"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/azure/servicebus/safesdk"
	"oneeffect/internal/core/delivery"
)

// Browser peeks at an entity for the order of its tasks, on a link that stays open until the client closes.
type Browser struct {
	client  *Client
	entity  string
	sdk     *safesdk.Receiver
	sharers Sharers
	spent   atomic.Int64 // the credits since the last call of sharers
}

// Sharers returns how many processes share the namespace's budget for a Browser's peeks (exclusive/O9). It is called before
// each, with the credits spent since its last call, and the most that this peek may spend.
type Sharers func(ctx context.Context, spent, wanted int) int

// Browser returns a browser of a queue or of "topic/subscriptions/name".
func (c *Client) Browser(entity string, sharers Sharers) (*Browser, error) {
	sdk, err := c.sdk.NewReceiver(entity, nil)
	return &Browser{client: c, entity: entity, sdk: sdk, sharers: sharers}, safesdk.Translate("peek "+entity, err)
}

// Peek returns up to limit messages from a sequence number on, in any state. The budget may reduce that limit.
func (b *Browser) Peek(ctx context.Context, from int64, limit int) (found []delivery.Waiting, err error) {
	budget, sharers := &b.client.budgets.order, max(b.sharers(ctx, int(b.spent.Swap(0)), limit), 1)
	size := max(budget.page(limit*sharers)/sharers, 1)
	if err := budget.spend(ctx, size*sharers); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, browseTimeout)
	defer cancel()
	page, err := b.sdk.PeekMessages(ctx, size, &azservicebus.PeekMessagesOptions{FromSequenceNumber: &from})
	budget.charge((max(1, len(page)) - size) * sharers)
	b.spent.Add(int64(max(1, len(page))))
	for _, m := range page {
		found = append(found, waitingOf(m))
	}
	return found, safesdk.Translate("peek "+b.entity, err)
}
