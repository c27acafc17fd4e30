package journal

import (
	"encoding/binary"
	"fmt"
	"time"

	"oneeffect/emulator/servicebus/broker"
)

// schema identifies the storage format. Data in another format is rejected, never migrated, because it is
// only development data.
//
// Each queue, topic, subscription and dead-letter queue has a bucket named after its path. The first byte
// of a key gives the record type:
//
//	key          value
//	e            the entity's configuration as JSON (not for dead-letter queues)
//	h time, id   empty; the key is an entry in the duplicate detection history
//	m number     the immutable fields of the message with this sequence number
//	n            the highest sequence number, written when that message is removed
//	s number     the mutable fields of that message; absent while they have their initial values
//	x id         a session's state and the time it was set
//
// The bucket with the empty name stores the checksums that Declared writes.
const schema = "servicebus 2"

const (
	ofEntity  = 'e'
	ofHistory = 'h'
	ofMessage = 'm'
	ofNumber  = 'n'
	ofState   = 's'
	ofSession = 'x'

	bucketDeclared = ""
)

// writer writes one record.
type writer struct {
	journal *Journal
	queue   string
	key     [32]byte
	value   []byte
}

func (w *writer) write(r *broker.Record) (err error) {
	store := w.journal.store
	switch r.Change {
	case broker.Added, broker.Altered:
		return w.message(&r.Stored, r.Change == broker.Added)
	case broker.Removed:
		w.removed(r.Stored.SequenceNumber)
	case broker.Sighted:
		store.Put(r.Queue, w.historyKey(r), nil)
	case broker.Forgotten:
		store.Delete(r.Queue, w.historyKey(r))
	case broker.StateSet:
		key := append(append(w.key[:0], ofSession), r.ID...)
		if r.State == nil {
			store.Delete(r.Queue, key)
			return nil
		}
		w.value = append(appendTime(w.value, r.At), r.State...)
		store.Put(r.Queue, key, w.value)
	case broker.Described:
		text, err := encodeEntity(w.journal.codec, r.Entity)
		if err != nil {
			return err
		}
		store.Put(r.Queue, append(w.key[:0], ofEntity), text)
	case broker.Dropped:
		w.journal.forget(r.Queue)
		store.Drop(r.Queue)
	default:
		return fmt.Errorf("change %d is not known", r.Change)
	}
	return nil
}

func (w *writer) message(s *broker.Stored, fresh bool) (err error) {
	j := w.journal
	j.give(w.queue, s.SequenceNumber)
	if fresh {
		if w.value, err = encodeMessage(j.codec, w.value, s); err != nil {
			return err
		}
		j.store.Put(w.queue, w.numberKey(ofMessage, s.SequenceNumber), w.value)
	}
	switch {
	case !isNew(s):
		if w.value, err = encodeState(j.codec, w.value[:0], s); err != nil {
			return err
		}
		j.store.Put(w.queue, w.numberKey(ofState, s.SequenceNumber), w.value)
	case !fresh:
		j.store.Delete(w.queue, w.numberKey(ofState, s.SequenceNumber))
	}
	return nil
}

// removed deletes a message. If it had the queue's highest sequence number, that number is stored
// separately, so that it is not reused after a restart.
func (w *writer) removed(number int64) {
	store := w.journal.store
	store.Delete(w.queue, w.numberKey(ofState, number))
	store.Delete(w.queue, w.numberKey(ofMessage, number))
	if w.journal.give(w.queue, number) == number {
		w.value = binary.BigEndian.AppendUint64(w.value, uint64(number))
		store.Put(w.queue, append(w.key[:0], ofNumber), w.value)
	}
}

func (w *writer) numberKey(of byte, number int64) []byte {
	return binary.BigEndian.AppendUint64(append(w.key[:0], of), uint64(number))
}

// historyKey returns the key of a duplicate detection entry. Keys sort by time, to the nanosecond. The sign
// bit is flipped so that times before 1970 sort first.
func (w *writer) historyKey(r *broker.Record) []byte {
	key := append(w.key[:0], ofHistory)
	key = binary.BigEndian.AppendUint64(key, uint64(r.At.Unix())^1<<63)
	key = binary.BigEndian.AppendUint32(key, uint32(r.At.Nanosecond()))
	return append(key, r.ID...)
}

// sighting decodes an entry of the duplicate detection history. key is a result of historyKey, without its first
// byte.
func sighting(key []byte) (s broker.Sighting, ok bool) {
	const size = 12
	if len(key) < size {
		return s, false
	}
	at := time.Unix(int64(binary.BigEndian.Uint64(key)^1<<63), int64(binary.BigEndian.Uint32(key[8:]))).UTC()
	return broker.Sighting{ID: string(key[size:]), At: at}, true
}

// give records that a queue has assigned a sequence number, and returns the highest one it has assigned.
func (j *Journal) give(queue string, number int64) int64 {
	j.mu.Lock()
	defer j.mu.Unlock()
	last, ok := j.given[queue]
	if !ok || number > last {
		j.given[queue] = number
		return number
	}
	return last
}

func (j *Journal) forget(queue string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.given, queue)
}
