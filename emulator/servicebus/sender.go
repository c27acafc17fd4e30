package servicebus

import (
	"fmt"

	"oneeffect/emulator/amqp"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
)

// sender is a link on which a client sends to a queue or topic.
type sender struct {
	*attachment
	connection *connection
	entity     broker.Entity
}

var _ incoming = (*sender)(nil)

// premiumBatch is the batch size limit, in bytes, that a sender link announces. It is announced only if the entity's
// limit for a single message is higher.
const premiumBatch = 1 << 20

func (c *connection) attachSender(l *amqp.Link, entity broker.Entity) (accept func(), err error) {
	if q, ok := entity.(*broker.Queue); ok && !q.TakesSends() {
		return nil, fmt.Errorf("send to %s: %w: it receives messages only from its parent entity", entity.Path(), broker.ErrInvalid)
	}
	s := &sender{attachment: attachmentTo(l, entityText(entity.Path()), Send), connection: c, entity: entity}
	l.Data = s
	return func() {
		how := amqp.Acceptance{MaxMessageSize: uint64(entity.MaxMessage()), Credit: senderCredit}
		if entity.MaxMessage() > premiumBatch {
			how.Properties = amqp.Map{{Key: amqp.Symbol("com.microsoft:max-message-batch-size"), Value: uint64(premiumBatch)}}
		}
		if c.server.hub.Off("servicebus.max-message-size") {
			how.MaxMessageSize = 0
		}
		c.log("accept sender", c.accept(l, s.attachment, entity, how))
	}, nil
}

// transfer enqueues a message or a batch.
func (s *sender) transfer(d *amqp.Delivery) {
	c := s.connection
	messages, err := parseTransfer(c.server.hub, d.Format, d.Message)
	if err != nil {
		s.settle(d, err)
		return
	}
	op := control.Op{Operation: "send", Entity: s.path, Key: messages[0].ID} // fault rules match a batch's first message
	if !c.concerned(op) {
		err := s.enqueue(op, messages)
		c.server.namespace.Kept(func() { s.settle(d, err) })
		return
	}
	op.Body = data(messages[0])
	c.perform(operation{
		op:   op,
		link: s.link,
		apply: func() func() {
			err := s.enqueue(op, messages)
			return func() { s.settle(d, err) }
		},
		refuse: func(decision control.Decision) { s.answer(d, amqp.Rejected{Error: ordered(decision)}) },
	})
}

func (s *sender) enqueue(op control.Op, messages []*broker.Message) error {
	c := s.connection
	if err := c.server.charge(c.client, op, sendCost(s.entity, len(messages))); err != nil {
		return err
	}
	_, err := s.entity.Enqueue(c.client, messages...)
	return err
}

func (s *sender) settle(d *amqp.Delivery, err error) {
	if err != nil {
		s.answer(d, amqp.Rejected{Error: wireError(err)})
		return
	}
	s.answer(d, amqp.Accepted{})
}

func (s *sender) answer(d *amqp.Delivery, state amqp.State) {
	if !d.Settled { // a pre-settled transfer gets no response
		s.connection.log("settle send", d.Settle(state))
	}
}
