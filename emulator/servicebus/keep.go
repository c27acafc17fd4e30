package servicebus

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"

	"oneeffect/emulator/amqp"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/atom"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/emulator/servicebus/journal"
)

// openNamespace creates the namespace: in memory, or backed by a journal if c.Data is set.
func openNamespace(h *control.Hub, c Config) (*broker.Namespace, *journal.Journal, error) {
	declared := described(c.MessagingSKU, c.Namespace)
	if c.Data == "" {
		n, err := broker.New(h, declared)
		return n, nil, err
	}
	j, err := journal.Open(c.Data, codec{c.MessagingSKU})
	if err != nil {
		return nil, nil, err
	}
	n, err := restored(h, j, declared)
	if err != nil {
		return nil, nil, errors.Join(err, j.Close())
	}
	return n, j, nil
}

// restored rebuilds the namespace from the journal, then applies the declared entities that are new or have
// changed since the last start.
func restored(h *control.Hub, j *journal.Journal, declared broker.Config) (*broker.Namespace, error) {
	news, err := j.News(declared)
	if err != nil {
		return nil, err
	}
	news.Journal = j
	n, err := broker.New(h, news)
	if err != nil {
		return nil, err
	}
	if err := j.Declared(declared); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

// Failed returns a channel that is closed when a disk write fails. All connections are then dropped, operations
// that were not persisted get no response, and the process should exit. The channel is nil without a data
// directory.
func (s *Server) Failed() <-chan struct{} {
	if s.journal == nil {
		return nil
	}
	return s.journal.Failed()
}

// Err returns the error that stopped persistence, or nil.
func (s *Server) Err() error {
	if s.journal == nil {
		return nil
	}
	return s.journal.Err()
}

// watchJournal closes all connections when the journal fails.
func (s *Server) watchJournal() {
	if s.journal == nil {
		return
	}
	s.work.Go(func() {
		select {
		case <-s.journal.Failed():
			s.log.Error("the data cannot be written", slog.Any("err", s.journal.Err()))
			s.end(s.journal.Err())
		case <-s.life.Done():
		}
	})
}

// awaitKept waits until all operations so far are persisted. It returns false if the journal has failed.
func (s *Server) awaitKept() bool {
	if !s.namespace.Lasting() {
		return true
	}
	kept := make(chan struct{})
	s.namespace.Kept(func() { close(kept) })
	select {
	case <-kept:
		return true
	case <-s.Failed():
		return false
	}
}

// codec serializes the values that are opaque to the broker and its journal: message content as AMQP, and entity
// descriptions as JSON.
type codec struct{ tier string }

var _ journal.Codec = codec{}

// AppendContent appends the message's AMQP sections to dst.
func (codec) AppendContent(dst []byte, v any) ([]byte, error) {
	c, ok := v.(*content)
	if !ok {
		return nil, fmt.Errorf("content is of type %T", v)
	}
	own := c.head()
	var err error
	if own.header != (amqp.Header{}) {
		dst = amqp.AppendHeader(dst, own.header)
	}
	if len(own.deliveryAnnotations) > 0 {
		if dst, err = amqp.AppendMap(dst, amqp.KindDeliveryAnnotations, own.deliveryAnnotations); err != nil {
			return nil, fmt.Errorf("delivery annotations: %w", err)
		}
	}
	if len(own.messageAnnotations) > 0 {
		if dst, err = amqp.AppendMap(dst, amqp.KindMessageAnnotations, own.messageAnnotations); err != nil {
			return nil, fmt.Errorf("message annotations: %w", err)
		}
	}
	for _, section := range [][]byte{c.properties, c.application, c.body, c.footer} {
		dst = append(dst, section...)
	}
	return dst, nil
}

// Content decodes the output of AppendContent. The result shares memory with the argument.
func (codec) Content(encoded []byte) (any, error) {
	sections, err := amqp.SplitMessage(encoded)
	if err != nil {
		return nil, err
	}
	c, err := contentOf(sections)
	if err != nil {
		return nil, err
	}
	return &c, nil
}

// AppendChanges appends the application properties modified by settlements, as an AMQP map.
func (codec) AppendChanges(dst []byte, changes map[string]any) ([]byte, error) {
	m := make(amqp.Map, 0, len(changes))
	for name, value := range changes {
		m = append(m, amqp.Entry{Key: name, Value: value})
	}
	return amqp.Append(dst, m)
}

// Changes decodes the output of AppendChanges.
func (codec) Changes(encoded []byte) (map[string]any, error) {
	v, _, err := amqp.Decode(encoded)
	if err != nil {
		return nil, err
	}
	m, ok := v.(amqp.Map)
	if !ok {
		return nil, fmt.Errorf("application properties are of type %T", v)
	}
	changes := make(map[string]any, len(m))
	for _, e := range m {
		name, ok := e.Key.(string)
		if !ok {
			return nil, fmt.Errorf("the name of an application property is of type %T", e.Key)
		}
		changes[name] = e.Value
	}
	return changes, nil
}

// DescriptionJSON encodes an entity's description, such as an atom.Queue, as JSON.
func (codec) DescriptionJSON(description any) ([]byte, error) { return json.Marshal(description) }

// QueueDescription reads the description of a queue.
func (codec) QueueDescription(text []byte) (any, error) { return readDescription[atom.Queue](text) }

// TopicDescription reads the description of a topic.
func (codec) TopicDescription(text []byte) (any, error) { return readDescription[atom.Topic](text) }

// SubscriptionDescription reads the description of a subscription.
func (codec) SubscriptionDescription(text []byte) (any, error) {
	return readDescription[atom.Subscription](text)
}

func readDescription[T any](text []byte) (any, error) {
	d := new(T)
	if err := json.Unmarshal(text, d); err != nil {
		return nil, err
	}
	return d, nil
}

// Rule decodes a rule's description and compiles its filter and action.
func (c codec) Rule(name string, text []byte) (broker.Rule, error) {
	d := &atom.Rule{}
	if err := json.Unmarshal(text, d); err != nil {
		return broker.Rule{}, err
	}
	x := &examination{tier: c.tier}
	r := x.rule(name, d)
	return r, errors.Join(x.mistakes...)
}
