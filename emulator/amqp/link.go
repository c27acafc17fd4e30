package amqp

import (
	"fmt"
)

// Link is a link that the peer has asked to attach.
type Link struct {
	// Peer is the client's attach frame. Do not modify it.
	Peer Attach
	// Data is for the handler's use. Set it in Handler.Attach.
	Data any

	s    *session
	done chan struct{}

	// Conn.mu guards the fields below.
	phase   linkPhase
	refused bool // the attach was rejected, so Handler.Detached is not called

	// The remaining credit is limit - count, in serial number arithmetic (AMQP section 2.6.7).
	count uint32 // delivery-count: messages accepted by Send, or messages received
	limit uint32 // delivery-count up to which credit is granted

	// Outgoing links only:
	queued   uint32 // messages accepted by Send that are not yet completely in the write queue
	draining bool   // the peer has requested a drain and is waiting for Drained
	drain    bool   // Drained was called; the drain completes when Link.queued reaches 0
	starved  bool   // the link is in Conn.starved, waiting for room in the write queue

	// Incoming links only:
	window    uint32    // the most messages that may be in flight or unsettled; from Acceptance.Credit
	unsettled uint32    // messages received and not settled
	maxSize   uint64    // maximum message size in bytes
	partial   *Delivery // the delivery whose last frame has not arrived yet
}

type linkPhase int

const (
	attaching linkPhase = iota // the peer is waiting for our attach frame
	attached
	detaching // our detach is sent; only the peer's detach is handled
	detached
)

// Acceptance contains the parameters of Link.Accept. The name, handle and settle modes are copied from the peer.
type Acceptance struct {
	Source     *Source // nil echoes the peer's source
	Target     *Target // nil echoes the peer's target
	Properties Map
	// MaxMessageSize is enforced on incoming links. If it is 0, our attach frame states no limit, and only
	// Options.MaxDelivery applies.
	MaxMessageSize uint64
	// Credit is the credit window of an incoming link. Credit is renewed automatically so that in-flight and unsettled
	// messages together never exceed it.
	Credit uint32
}

// Conn returns the connection of the link.
func (l *Link) Conn() *Conn { return l.s.c }

// Outgoing reports whether messages go to the peer on this link, that is, whether the peer is its receiver.
func (l *Link) Outgoing() bool { return l.Peer.Role == RoleReceiver }

// Done returns a channel that is closed when the link closes and can no longer send.
func (l *Link) Done() <-chan struct{} { return l.done }

// onAttach creates the link and passes it to the handler, which accepts or rejects it.
func (s *session) onAttach(p *Attach) *Error {
	c := s.c
	l := &Link{Peer: *p, s: s, done: make(chan struct{})}
	if !l.Outgoing() {
		l.count = p.InitialDeliveryCount.Value
		l.limit = l.count
	}
	name := linkName{p.Name, p.Role}
	c.mu.Lock()
	if !c.alive() {
		c.mu.Unlock()
		return nil
	}
	if s.links[p.Handle] != nil {
		c.mu.Unlock()
		return Errorf(ErrCondHandleInUse, "handle %d is in use", p.Handle)
	}
	if old := c.names[name]; old != nil {
		// Link names are unique, and a new attach steals the name from the old link (AMQP section 2.6.1).
		_ = old.end(Errorf(ErrCondStolen, "the link %q was attached again", p.Name)) // encoding cannot fail
	}
	s.links[p.Handle] = l
	c.names[name] = l
	c.mu.Unlock()
	c.h.Attach(l)
	return nil
}

// Accept completes the attach and grants credit to an incoming link.
func (l *Link) Accept(a Acceptance) error {
	c := l.s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.phase != attaching {
		return l.late()
	}
	reply := l.reply()
	reply.Source, reply.Target, reply.Coordinator = l.Peer.Source, l.Peer.Target, l.Peer.Coordinator
	if a.Source != nil {
		reply.Source = a.Source
	}
	if a.Target != nil {
		reply.Target, reply.Coordinator = a.Target, false
	}
	reply.Properties = a.Properties
	l.maxSize = c.o.MaxDelivery
	if a.MaxMessageSize > 0 {
		reply.MaxMessageSize = Some(a.MaxMessageSize)
		l.maxSize = min(l.maxSize, a.MaxMessageSize)
	}
	if err := c.queue(l.s.channel, &reply); err != nil {
		return fmt.Errorf("accept link %q: %w", l.Peer.Name, err)
	}
	l.phase = attached
	if !l.Outgoing() {
		l.window = a.Credit
		l.renew()
	} else if l.granted() > 0 || l.draining {
		// The peer granted credit or requested a drain before Accept. starve schedules the call to Handler.Credit.
		l.starve()
	}
	return nil
}

// reply returns our response to the peer's attach frame, without a source or target.
func (l *Link) reply() Attach {
	a := Attach{
		Name:          l.Peer.Name,
		Handle:        l.Peer.Handle,
		Role:          !l.Peer.Role,
		SndSettleMode: l.Peer.SndSettleMode,
		RcvSettleMode: l.Peer.RcvSettleMode,
	}
	if l.Outgoing() {
		a.InitialDeliveryCount = Some[uint32](0)
	}
	return a
}

// Refuse rejects the attach: it responds without a source or target, then detaches the link with e.
func (l *Link) Refuse(e *Error) error {
	l.s.c.mu.Lock()
	defer l.s.c.mu.Unlock()
	if l.phase != attaching {
		return l.late()
	}
	return l.end(e)
}

// Detach closes the link (rather than suspending it) with e, which may be nil. A pending attach is rejected.
// Messages waiting for the peer's window are lost.
func (l *Link) Detach(e *Error) error {
	l.s.c.mu.Lock()
	defer l.s.c.mu.Unlock()
	if l.phase != attaching && l.phase != attached {
		return ErrGone
	}
	return l.end(e)
}

// EndSession ends the link's session and all of its links. Handler.Detached is called for them when the peer
// responds. EndSession returns ErrGone if the link is already closed.
func (l *Link) EndSession(e *Error) error {
	s := l.s
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if l.phase != attaching && l.phase != attached || !s.c.alive() {
		return ErrGone
	}
	if err := s.c.queue(s.channel, &End{Error: e}); err != nil {
		return fmt.Errorf("end the session of link %q: %w", l.Peer.Name, err)
	}
	s.finish()
	return nil
}

// late returns the error for a call that the link's current phase does not allow.
func (l *Link) late() error {
	if l.phase == detaching || l.phase == detached {
		return ErrGone
	}
	return ErrAnswered
}

// end queues a detach frame with e and closes the link. If the attach is still pending, it first queues an
// attach without a source or target, which is how AMQP rejects a link.
func (l *Link) end(e *Error) error {
	c := l.s.c
	if !c.alive() {
		return ErrGone
	}
	if l.phase == attaching {
		reply := l.reply()
		if err := c.queue(l.s.channel, &reply); err != nil {
			return fmt.Errorf("refuse link %q: %w", l.Peer.Name, err)
		}
		l.refused = true
	}
	err := c.queue(l.s.channel, &Detach{Handle: l.Peer.Handle, Closed: true, Error: e})
	if err != nil {
		// e.Info cannot be encoded, so send only the condition and description.
		_ = c.queue(l.s.channel, &Detach{Handle: l.Peer.Handle, Closed: true, Error: Errorf(e.Condition, "%s", e.Description)})
		err = fmt.Errorf("detach link %q with its error: %w", l.Peer.Name, err)
	}
	l.finish()
	l.phase = detaching
	l.s.forget(l)
	return err
}

// finish marks the link as closed. Its handle stays in use until the peer's detach arrives.
func (l *Link) finish() {
	if l.phase == detaching || l.phase == detached {
		l.phase = detached
		return
	}
	l.phase = detached
	l.partial = nil
	close(l.done)
	if name := (linkName{l.Peer.Name, l.Peer.Role}); l.s.c.names[name] == l {
		delete(l.s.c.names, name)
	}
}

// forget discards the unsettled and pending deliveries of a closed link.
func (s *session) forget(l *Link) {
	for _, deliveries := range []map[uint32]*Delivery{s.incoming, s.outgoing} {
		for id, d := range deliveries {
			if d.Link == l {
				delete(deliveries, id)
			}
		}
	}
	kept := s.pending[:0]
	for _, o := range s.pending {
		if o.d.Link == l {
			s.pendingBytes -= o.left
			continue
		}
		kept = append(kept, o)
	}
	clear(s.pending[len(kept):])
	s.pending = kept
}

// onDetach handles the peer's detach frame, which either closes the link or responds to our detach. It calls
// Handler.Detached before it responds (amqp/A6).
func (s *session) onDetach(p *Detach) *Error {
	c := s.c
	c.mu.Lock()
	l := s.links[p.Handle]
	if l == nil {
		c.mu.Unlock()
		return Errorf(ErrCondUnattachedHandle, "detach of handle %d", p.Handle)
	}
	before, refused := l.phase, l.refused
	l.finish()
	s.forget(l)
	c.mu.Unlock()

	if !refused {
		c.h.Detached(l, p.Error)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	delete(s.links, p.Handle)
	if !c.alive() {
		return nil
	}
	if before == attaching {
		// AMQP requires us to respond to the attach before we detach. A response without a source or target rejects the link.
		reply := l.reply()
		_ = c.queue(s.channel, &reply) // encoding cannot fail: the link's name was decoded from the peer's frame
	}
	if before == attaching || before == attached {
		_ = c.queue(s.channel, &Detach{Handle: p.Handle, Closed: p.Closed}) // encoding cannot fail
	}
	return nil
}
