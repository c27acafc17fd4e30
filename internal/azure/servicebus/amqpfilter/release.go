package amqpfilter

import (
	"maps"
	"slices"
	"sync"

	av "oneeffect/internal/decode/amqpvalue"
)

// The SDK releases a message that arrives between two receive calls, and ignores the result. If the broker rejects the
// release, the message stays locked. Only the AMQP frames identify that message, so this file watches them.

// Observer is notified of events on a receiving AMQP link that the SDK does not report. Its methods must not
// block.
type Observer interface {
	// Stranded reports a message that stays locked, because the broker has rejected its release, or has closed the
	// link without confirming the release.
	Stranded(entity string, tag [16]byte)
	// Closed reports the unsettled messages of a link that the broker has closed. It is called before the SDK sees
	// that the link is closed.
	Closed(entity string, tags [][16]byte)
	// Releases reports whether the filter must turn the SDK's abandon of a message into a release. A release does not
	// raise the delivery count, but the SDK has no method for it. If the broker rejects the release, the SDK's abandon
	// returns the error.
	Releases(tag [16]byte) bool
}

// The descriptor codes of delivery outcomes, and the positions of fields in frames (AMQP 1.0, sections 2.7 and 3).
const (
	outcomeRejected, outcomeReleased, outcomeModified = 0x25, 0x26, 0x27

	fieldRemoteChannel                      = 0       // in a begin frame
	fieldDeliveryID, fieldTag, fieldSettled = 1, 2, 4 // in a transfer frame
	fieldFirst, fieldLast, fieldState       = 1, 2, 4 // in a disposition frame
	fieldAddress, fieldFilter               = 0, 7    // in a link's source
)

// maxCredit is the SDK's limit of link credit: the most messages that it requests at a time. Only the latest maxCredit
// deliveries of a link can still be released, so older ones are not tracked.
const maxCredit = 5000

// releases watches the AMQP frames in both directions of a connection, to detect when the client fails to hand a
// message back with the outcome "released".
type releases struct {
	observer Observer

	mu sync.Mutex
	// local and remote hold the receiving links, by our channel number and by the broker's. The SDK has one
	// receiving link per session.
	local, remote map[uint16]*receiver
}

type receiver struct {
	entity   string              // the link's source address; empty if its deliveries are not tracked
	tags     map[uint32][16]byte // by delivery id
	released map[uint32][16]byte // the deliveries whose release the broker has not confirmed yet
}

func newReleases(observer Observer) *releases {
	return &releases{observer: observer, local: map[uint16]*receiver{}, remote: map[uint16]*receiver{}}
}

// sent records an AMQP frame that goes to the broker. It reports whether the frame abandons a message that must
// be released instead, which leaves the delivery count unchanged.
func (r *releases) sent(channel uint16, kind uint64, fields performativeFields) (release bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch link := r.local[channel]; {
	case kind == begin:
		r.local[channel] = &receiver{}
	case kind == end:
		delete(r.local, channel)
	case link == nil:
	case kind == attach && fields[fieldRole].Unsigned() != 0:
		*link = receiver{entity: entityOf(fields[fieldSource]), tags: map[uint32][16]byte{}, released: map[uint32][16]byte{}}
	case kind == disposition:
		id := uint32(fields[fieldFirst].Unsigned()) // go-amqp settles one delivery at a time, so ignore fieldLast
		tag, known := link.tags[id]
		if known && outcomeOf(fields) == outcomeReleased {
			link.released[id] = tag
		}
		delete(link.tags, id)
		return known && outcomeOf(fields) == outcomeModified && r.observer.Releases(tag)
	}
	return false
}

// asReleased returns the fields of a disposition with its outcome changed to released.
func asReleased(fields av.Value) av.Value {
	return withField(fields, fieldState, av.Value{av.Described, av.SmallUlong, outcomeReleased, av.List0})
}

// received updates the state of the tracked links from an AMQP frame that Service Bus has sent.
func (r *releases) received(channel uint16, kind uint64, fields performativeFields) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch link := r.remote[channel]; {
	case kind == begin:
		r.remote[channel] = r.local[uint16(fields[fieldRemoteChannel].Unsigned())]
	case kind == closeConnection:
		for _, link := range r.remote {
			r.closed(link)
		}
	case kind == end:
		r.closed(link)
		delete(r.remote, channel)
	case link == nil || link.entity == "":
	case kind == detach:
		r.closed(link)
	case kind == transfer && fields[fieldTag].Is(av.Binary8) && fields[fieldDeliveryID].Is(av.Uint0, av.SmallUint, av.Uint):
		if id, tag := uint32(fields[fieldDeliveryID].Unsigned()), fields[fieldTag].Data(); len(tag) == 16 && fields[fieldSettled].Unsigned() == 0 {
			link.tags[id] = [16]byte(tag)
			// Track only the latest maxCredit deliveries. An older one that is still listed was settled by its lock
			// token on the management link, or will never be settled.
			delete(link.tags, id-maxCredit)
			delete(link.released, id-maxCredit)
		}
	case kind == disposition:
		first := uint32(fields[fieldFirst].Unsigned())
		last := max(first, uint32(fields[fieldLast].Unsigned()))
		for id, tag := range link.released {
			if id < first || id > last {
				continue
			}
			if delete(link.released, id); outcomeOf(fields) == outcomeRejected {
				r.observer.Stranded(link.entity, tag)
			}
		}
	}
}

// closed tells the Observer about a closed link's unconfirmed releases and unsettled messages. link may be nil.
func (r *releases) closed(link *receiver) {
	if link == nil {
		return
	}
	for _, tag := range link.released {
		r.observer.Stranded(link.entity, tag)
	}
	if len(link.tags) > 0 {
		r.observer.Closed(link.entity, slices.Collect(maps.Values(link.tags)))
	}
	clear(link.released)
	clear(link.tags)
}

// entityOf returns the address of a link's source. It returns "" for a session receiver, which it recognises by
// its filter. Such a link needs no tracking, because its messages are unlocked with the session.
func entityOf(source av.Value) string {
	var fields [fieldFilter + 1]av.Value
	_, list := source.Parts()
	list.Fields(fields[:])
	if filters, _ := fields[fieldFilter].Items(); filters > 0 || !fields[fieldAddress].IsText() {
		return ""
	}
	return string(fields[fieldAddress].Data())
}

func outcomeOf(fields performativeFields) uint64 {
	descriptor, _ := fields[fieldState].Parts()
	return descriptor.Unsigned()
}
