package queues

import (
	"context"

	"oneeffect/internal/core/delivery"
)

// CountUpTo counts the dead letters, and reads no claim. It stops in each queue once it has peeked at limit messages, and
// then sets more. After an error, it returns how many it saw.
func (o *Source) CountUpTo(ctx context.Context, limit int) (n int, more bool, err error) {
	queues, err := o.queues(ctx)
	for _, q := range queues {
		cut, err := q.peekUpTo(ctx, limit, func(page []delivery.Dead) error {
			n += len(page)
			return nil
		})
		more = more || cut
		if err != nil {
			return n, more, err
		}
	}
	return n, more, err
}
