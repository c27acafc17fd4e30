package decoder

import (
	"context"
	"encoding/json/jsontext"
	"errors"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
)

const unverifiedAdvice = "another tool resubmitted the message, and its key comes from a MessageId that the tool may have changed: " +
	"discard it, and replay the original dead letter with taskctl or the console; if that is gone, check for its effect and replay this one with an assertion"

// unverifiedKey reports whether key depends on a MessageId that a tool may have changed when it resubmitted the
// message. Such a message may continue a claim or match a receipt, but must create neither: under a changed key, work
// that is already done would run again.
func (c *Consumer) unverifiedKey(ctx context.Context, d delivery.Delivery, key string) (bool, error) {
	if !d.UnverifiedID {
		return false, nil
	}
	d.OriginalID = "~" + d.OriginalID + "~"
	m, err := c.read(ctx, d)
	if err != nil {
		return true, FaultOnly(err)
	}
	other, err := c.key(ctx, m.reading)
	return err != nil || other != key, FaultOnly(err)
}

// rejectUnverified rejects an event whose key depends on a MessageId that a resubmitting tool may have changed. It runs
// instead of the projection's function. An event that already has a receipt still counts as a duplicate, because the
// recorder looks for a receipt before it reports the rejection.
func rejectUnverified(jsontext.Value) (jsontext.Value, error) {
	return nil, &receipt.Rejection{Reason: message.ClaimMissing, Err: errors.New(unverifiedAdvice)}
}
