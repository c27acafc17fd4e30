package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"oneeffect/emulator/servicebus/broker"
)

// Codec encodes and decodes values that are opaque to the broker. It may retain the bytes passed to it for
// decoding. It runs under the broker's locks, so it must not call other components.
type Codec interface {
	AppendContent(dst []byte, content any) ([]byte, error)
	Content(encoded []byte) (any, error)
	// AppendChanges and Changes encode and decode application properties set after a message was sent.
	AppendChanges(dst []byte, changes map[string]any) ([]byte, error)
	Changes(encoded []byte) (map[string]any, error)
	// DescriptionJSON encodes the description (the settings) of a queue, topic, subscription or rule, as the protocol
	// layer defines it. The methods after it each decode one kind.
	DescriptionJSON(description any) ([]byte, error)
	QueueDescription(text []byte) (any, error)
	TopicDescription(text []byte) (any, error)
	SubscriptionDescription(text []byte) (any, error)
	Rule(name string, text []byte) (broker.Rule, error)
}

func appendTime(dst []byte, t time.Time) []byte {
	return binary.AppendUvarint(binary.AppendVarint(dst, t.Unix()), uint64(t.Nanosecond()))
}

func appendString(dst []byte, s string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

func appendBool(dst []byte, b bool) []byte {
	if b {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// encodeMessage appends the immutable fields of a stored message.
func encodeMessage(codec Codec, dst []byte, s *broker.Stored) ([]byte, error) {
	m := s.Message
	dst = appendTime(dst, s.EnqueuedAt)
	dst = binary.AppendVarint(dst, int64(s.TimeToLive))
	dst = binary.AppendVarint(dst, int64(s.Hops))
	dst = binary.AppendVarint(dst, s.EnqueuedNumber)
	dst = appendString(dst, s.Source)
	dst = appendString(dst, m.ID)
	dst = appendString(dst, m.CorrelationID)
	dst = appendString(dst, m.Subject)
	dst = appendString(dst, m.SessionID)
	dst = appendBool(dst, m.InSession)
	dst = binary.AppendVarint(dst, int64(m.TimeToLive))
	dst = appendTime(dst, m.ScheduledFor)
	dst = binary.AppendVarint(dst, int64(m.Size))
	dst = binary.AppendVarint(dst, int64(m.HeaderSize))
	dst, err := codec.AppendContent(dst, m.Content)
	if err != nil {
		return dst, fmt.Errorf("write message %d: %w", s.SequenceNumber, err)
	}
	return dst, nil
}

// isNew reports whether a message's mutable fields still have their initial values.
func isNew(s *broker.Stored) bool {
	return s.State == broker.Available && !s.Deferred && s.Failures == 0 && len(s.Changes) == 0
}

// encodeState appends the mutable fields of a stored message.
func encodeState(codec Codec, dst []byte, s *broker.Stored) ([]byte, error) {
	letter, ok := letters[s.State]
	if !ok {
		return dst, fmt.Errorf("write message %d: state %d cannot be persisted", s.SequenceNumber, s.State)
	}
	dst = append(dst, letter)
	dst = appendBool(dst, s.Deferred)
	dst = binary.AppendUvarint(dst, uint64(s.Failures))
	dst = appendBool(dst, s.State == broker.Locked)
	if s.State == broker.Locked {
		dst = append(dst, s.Token[:]...)
		dst = appendTime(dst, s.LockedUntil)
		dst = appendString(dst, s.Client)
	}
	if len(s.Changes) > 0 {
		var err error
		if dst, err = codec.AppendChanges(dst, s.Changes); err != nil {
			return dst, fmt.Errorf("write message %d: %w", s.SequenceNumber, err)
		}
	}
	return dst, nil
}

// letters maps each message state to its byte on disk, so the format does not depend on broker.State's
// values.
var letters = map[broker.State]byte{
	broker.Available: 'a', broker.Locked: 'l', broker.Scheduled: 's', broker.Deferred: 'd', broker.Forwarding: 'f',
}

func stateOf(letter byte) (broker.State, error) {
	for state, l := range letters {
		if l == letter {
			return state, nil
		}
	}
	return 0, fmt.Errorf("unknown message state %q", letter)
}

// reader decodes values in the order they were appended. It records the first error in err.
type reader struct {
	b   []byte
	err error
}

func (r *reader) fail() {
	r.b = nil
	if r.err == nil {
		r.err = errors.New("truncated value")
	}
}

func (r *reader) varint() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

func (r *reader) take(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.fail()
		return nil
	}
	taken := r.b[:n]
	r.b = r.b[n:]
	return taken
}

func (r *reader) string() string { return string(r.take(r.uvarint())) }

func (r *reader) bool() bool { return r.byte() == 1 }

func (r *reader) byte() byte {
	if b := r.take(1); len(b) == 1 {
		return b[0]
	}
	return 0
}

func (r *reader) time() time.Time {
	seconds := r.varint()
	return time.Unix(seconds, int64(r.uvarint())).UTC()
}

func decodeMessage(codec Codec, value []byte) (s broker.Stored, err error) {
	r := reader{b: value}
	s = broker.Stored{
		EnqueuedAt:     r.time(),
		TimeToLive:     time.Duration(r.varint()),
		Hops:           int(r.varint()),
		EnqueuedNumber: r.varint(),
		Source:         r.string(),
		Message: &broker.Message{
			ID:            r.string(),
			CorrelationID: r.string(),
			Subject:       r.string(),
			SessionID:     r.string(),
			InSession:     r.bool(),
			TimeToLive:    time.Duration(r.varint()),
			ScheduledFor:  r.time(),
			Size:          int(r.varint()),
			HeaderSize:    int(r.varint()),
		},
	}
	if r.err != nil {
		return s, r.err
	}
	// Copy the bytes: the store owns value, and the codec may retain its argument.
	s.Message.Content, err = codec.Content(append([]byte(nil), r.b...))
	return s, err
}

func decodeState(codec Codec, value []byte, s *broker.Stored) (err error) {
	r := reader{b: value}
	s.State, err = stateOf(r.byte())
	if err != nil {
		return err
	}
	s.Deferred = r.bool()
	s.Failures = uint32(r.uvarint())
	if r.bool() {
		copy(s.Token[:], r.take(uint64(len(s.Token))))
		s.LockedUntil = r.time()
		s.Client = r.string()
	}
	if r.err != nil || len(r.b) == 0 {
		return r.err
	}
	s.Changes, err = codec.Changes(append([]byte(nil), r.b...))
	return err
}
