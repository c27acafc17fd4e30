package amqpfilter

import (
	"bytes"

	av "oneeffect/internal/decode/amqpvalue"
)

// After the AMQP error conditions server-busy, timeout or operation-cancelled, the SDK reads from a closed link
// in a busy loop, on goroutines of its own. It reports that to no caller, so an idle sender would occupy a CPU
// until its next send. The SDK stops reading after a condition that it does not know, so this file respells
// those three.
//
// Recovery from the errors does not depend on this file. See docs/internals/adr/amqp-filter.md.

// masked maps each AMQP error condition that sends the SDK into a busy loop to a spelling that the SDK does not
// recognise. The new spelling has the same length, and still names the cause in the log.
var masked = map[string]string{
	"com.microsoft:server-busy":         "com.microsoft:server-Busy",
	"com.microsoft:timeout":             "com.microsoft:Timeout",
	"com.microsoft:operation-cancelled": "com.microsoft:operation-Cancelled",
}

// mask respells the AMQP error condition when the broker closes a connection, a session or a receiving link, so that
// the SDK does not enter a busy loop. It changes nothing if the broker only rejects an attach or an operation.
type mask struct {
	// receivers has the handle of each receiving link that the broker has accepted, by channel. One handle per channel
	// is enough, because the SDK opens one receiving link per AMQP session.
	receivers map[uint16]uint64
}

// apply inspects an AMQP frame from the broker. If its error condition would make the SDK loop, apply returns the
// frame's fields with that condition in another letter case, which the SDK does not recognise. Otherwise it returns nil.
func (m *mask) apply(channel uint16, kind uint64, list av.Value, fields []av.Value) av.Value {
	switch kind {
	case attach:
		m.recordAttach(channel, fields)
	case detach:
		if handle, accepted := m.receivers[channel]; accepted && handle == fields[fieldHandle].Unsigned() {
			return maskError(list, fields[fieldDetachError])
		}
	case end:
		delete(m.receivers, channel)
		return maskError(list, fields[fieldError])
	case closeConnection:
		return maskError(list, fields[fieldError])
	}
	return nil
}

func (m *mask) recordAttach(channel uint16, fields []av.Value) {
	switch {
	case fields[fieldRole].Unsigned() != 0: // the broker is the receiver, so this is one of our sending links
	case !fields[fieldSource].Is(av.Described): // the broker rejects a receiving link by omitting its source
		delete(m.receivers, channel)
	case m.receivers == nil:
		m.receivers = map[uint16]uint64{channel: fields[fieldAttachHandle].Unsigned()}
	default:
		m.receivers[channel] = fields[fieldAttachHandle].Unsigned()
	}
}

// maskError returns a performative's field list with the spelling of its error condition changed, so that the
// SDK does not recognise it. It returns nil if the condition needs no masking.
func maskError(list, failure av.Value) av.Value {
	var condition [1]av.Value
	_, fields := failure.Parts()
	fields.Fields(condition[:])
	for from, to := range masked {
		if condition[0].Equals(from) {
			return bytes.Replace(list, []byte(from), []byte(to), 1)
		}
	}
	return nil
}
