package embedded

import (
	"errors"
	"fmt"

	"oneeffect/emulator/servicebus"
	"oneeffect/emulator/servicebus/broker"
)

// Tier is a Service Bus tier that the templates deploy: Standard or Premium. Empty means Standard.
type Tier string

const (
	premiumLimit = 1 << 20
	// headerRoom is what taskctl doctor requires between the orchestrator's -max-message and the queue's limit.
	headerRoom = 8 << 10
)

// Check rejects a tier that the templates reject.
func (t Tier) Check() error {
	if t != "" && t != servicebus.Standard && t != servicebus.Premium {
		return fmt.Errorf("use Standard or Premium, not %q", t)
	}
	return nil
}

// MessageLimit returns the size limit of a message, in bytes, in a queue or topic that sets none.
func (t Tier) MessageLimit() int {
	if t == servicebus.Premium {
		return premiumLimit
	}
	return broker.MaxMessage
}

// CheckMaxMessage rejects a limit for the orchestrator's task messages that the task queue cannot carry.
// usePremium is the advice on how to select that tier.
func (t Tier) CheckMaxMessage(size int, usePremium string) error {
	most := t.MessageLimit() - headerRoom
	switch {
	case size < 1:
		return errors.New("use a positive number of bytes")
	case size > most:
		return fmt.Errorf("the task queue has room for %d bytes in addition to the headers: lower the value%s", most, orPremium(size+headerRoom, t.MessageLimit(), usePremium))
	}
	return nil
}

// TooLarge returns the error for a message that an entity has rejected for its size. body and limit are in bytes.
// usePremium is the advice on how to select that tier.
func TooLarge(entity string, body, limit int, usePremium string) error {
	if body <= limit {
		return fmt.Errorf("the message is too large with its properties: its body has %d bytes, and %q accepts %d in all, of which 64 KiB may be properties: shorten the body or the properties", body, entity, limit)
	}
	return fmt.Errorf("the message is too large: its body has %d bytes, and %q accepts %d including properties: store the data elsewhere and send a reference%s", body, entity, limit, orPremium(body, limit, usePremium))
}

// orPremium returns the advice to change the tier, or "" if that would not help.
func orPremium(size, limit int, usePremium string) string {
	if limit >= premiumLimit || size > premiumLimit {
		return ""
	}
	return ", or, if you deploy on Premium, " + usePremium
}
