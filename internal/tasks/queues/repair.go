package queues

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks/deadletter"
)

var errOtherRepair = errors.New("it is already being repaired with another body, and both could run: if that repair was interrupted, repeat it with the same body; otherwise discard this dead letter")

// recordRepair stores which body an operator has chosen, before the repair is sent. It does nothing for a plain replay.
func (o *Source) recordRepair(ctx context.Context, m deadletter.Message, repaired delivery.Dead) error {
	if repaired.NewBody != nil || repaired.RepairedClaim() != "" {
		// Do not record a body that cannot be sent, because the record would block the other bodies.
		if err := o.predictSend(ctx, repaired); err != nil {
			return err
		}
	}
	if m.Claim == nil {
		return o.reserveRepair(ctx, m, repaired)
	}
	return m.RecordRepair(ctx, o.Claims, o.Timeout, repaired)
}

// reserveRepair ensures that a dead letter without a claim is repaired with only one new body. It stores the digest of
// the first new body, and rejects any other body. The same body can be sent again after an interruption.
func (o *Source) reserveRepair(ctx context.Context, m deadletter.Message, repaired delivery.Dead) error {
	if repaired.NewBody == nil || o.Records == nil {
		return nil
	}
	id := fmt.Sprintf("%s %d %d", strings.ToLower(m.Entity), m.Sequence, m.EnqueuedAt.UnixMilli())
	digest := fmt.Sprintf("%x", sha256.Sum256(repaired.NewBody))
	switch stored, err := o.Records.ReserveRepair(ctx, id, digest); {
	case err != nil:
		return fmt.Errorf("reserve the repair: %w", err)
	case stored != digest:
		return unsendableError{errOtherRepair}
	}
	return nil
}

// deliveryOf converts a dead letter with an edited body to the delivery that a worker would receive. It removes
// the property that names the claim.
func deliveryOf(repaired delivery.Dead) delivery.Delivery {
	d := delivery.Delivery{Metadata: repaired.Metadata, MessageID: repaired.MessageID, CorrelationID: repaired.CorrelationID, Body: repaired.NewBody}
	d.BodyIsText, d.Properties = true, maps.Clone(d.Properties) // the new body is sent as UTF-8
	delete(d.Properties, delivery.PropertyClaim)
	return d
}

// predictRepair returns an error if every registered worker of the source would reject a dead letter's edited body
// because of its key or type. It returns nil if a worker uses a KeyFunc, whose result it cannot predict.
func (o *Source) predictRepair(ctx context.Context, m deadletter.Message, repaired delivery.Dead) error {
	workers := o.Fleet.Current(o.From.Entity())
	if repaired.NewBody == nil || repaired.RepairedClaim() == "" || len(workers) == 0 {
		return nil
	}
	d := deliveryOf(repaired)
	for _, w := range workers {
		c, err := decoder.NewConsumer(decoder.Options{Format: w.Format, Key: w.Key, Type: w.Type, TypeFrom: w.TypeFrom, Consumer: w.Consumer}, slices.Clone(w.Types))
		if err != nil || w.KeyFunc {
			return nil //nolint:nilerr // the worker decides
		}
		_, err = c.Decode(ctx, d)
		if rejected, ok := errors.AsType[*worker.DecodeError](err); !ok || rejected.DeadLetter.Reason != message.RepairRejected {
			return nil
		}
	}
	return errors.New("the new body has another key or type than its claim, so the worker would reject it; " + m.OtherKeyAdvice())
}
