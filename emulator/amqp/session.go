package amqp

// session holds the windows, links and unsettled deliveries of an AMQP session. Conn.mu guards it. The server
// uses the same channel and handle numbers as the peer.
type session struct {
	c       *Conn
	channel uint16
	ended   bool // the session has ended; only the peer's end frame is handled

	links    map[uint32]*Link     // by handle
	incoming map[uint32]*Delivery // unsettled, by delivery-id
	outgoing map[uint32]*Delivery // unsettled, by delivery-id

	// Session flow control (AMQP section 2.5.6). Transfer ids count frames, not messages.
	nextIncomingID uint32
	incomingWindow uint32 // frames the peer may still send
	nextOutgoingID uint32
	remoteWindow   uint32 // frames we may still send
	nextDeliveryID uint32

	pending      []outbound // unsent or partly sent messages, blocked by the peer's window or a full queue
	pendingBytes int
	waiting      bool // the session is listed in Conn.waiting
}

// onSession dispatches a frame to its session. If it returns an error, the caller closes the connection.
func (c *Conn) onSession(channel uint16, p Performative, payload []byte) error {
	c.mu.Lock()
	s := c.sessions[channel]
	alive := c.alive()
	ended := s != nil && s.ended
	c.mu.Unlock()
	begin, begins := p.(*Begin)
	switch {
	case !alive:
		return nil
	case begins && s != nil:
		return Errorf(ErrCondNotAllowed, "channel %d has a session", channel)
	case begins:
		return c.onBegin(channel, begin)
	case s == nil && leaves(p):
		return nil // peers send a late end or detach when both sides end a session at once
	case s == nil:
		return Errorf(ErrCondNotAllowed, "%T on channel %d, which has no session", p, channel)
	}
	if end, ok := p.(*End); ok {
		s.onEnd(end)
		return nil
	}
	if ended {
		return nil
	}
	var e *Error
	switch p := p.(type) {
	case *Attach:
		if p.Handle > c.o.HandleMax {
			return Errorf(ErrCondFramingError, "handle %d is above handle-max %d", p.Handle, c.o.HandleMax)
		}
		e = s.onAttach(p)
	case *Flow:
		e = s.onFlow(p)
	case *Transfer:
		e = s.onTransfer(p, payload)
	case *Disposition:
		e = s.onDisposition(p)
	case *Detach:
		e = s.onDetach(p)
	}
	if e != nil {
		s.fail(e)
	}
	return nil
}

// leaves reports whether p is an end or a detach.
func leaves(p Performative) bool {
	switch p.(type) {
	case *End, *Detach:
		return true
	}
	return false
}

func (c *Conn) onBegin(channel uint16, p *Begin) error {
	if channel > c.o.ChannelMax {
		return Errorf(ErrCondFramingError, "channel %d is above channel-max %d", channel, c.o.ChannelMax)
	}
	if p.RemoteChannel.Set {
		return Errorf(ErrCondNotAllowed, "begin refers to remote channel %d, but the server started no session", p.RemoteChannel.Value)
	}
	s := &session{
		c: c, channel: channel,
		links:          make(map[uint32]*Link),
		incoming:       make(map[uint32]*Delivery),
		outgoing:       make(map[uint32]*Delivery),
		nextIncomingID: p.NextOutgoingID,
		incomingWindow: c.o.IncomingWindow,
		remoteWindow:   p.IncomingWindow,
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.alive() {
		return nil
	}
	c.sessions[channel] = s
	return c.queue(channel, &Begin{
		RemoteChannel:  Some(channel),
		NextOutgoingID: s.nextOutgoingID,
		IncomingWindow: s.incomingWindow,
		OutgoingWindow: c.o.IncomingWindow,
		HandleMax:      Some(c.o.HandleMax),
	})
}

// onEnd handles the peer's end frame, which either ends the session or responds to our end. It calls
// Handler.Detached for the session's links before it responds (amqp/A6).
func (s *session) onEnd(p *End) {
	s.c.mu.Lock()
	answered := s.ended
	s.finish()
	s.c.mu.Unlock()

	s.tellDetached(p.Error)

	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	if !answered && s.c.alive() {
		_ = s.c.queue(s.channel, &End{}) // encoding cannot fail
	}
	delete(s.c.sessions, s.channel)
}

// fail ends the session with an error.
func (s *session) fail(e *Error) {
	s.c.log.Info("end a session for a protocol error", "container", s.c.Peer.ContainerID, "channel", s.channel, "error", e)
	s.c.mu.Lock()
	if s.c.alive() {
		_ = s.c.queue(s.channel, &End{Error: e}) // e has no Info, so encoding cannot fail
	}
	s.finish()
	s.c.mu.Unlock()
	s.tellDetached(nil)
}

// finish marks the session and its links as ended, and discards its pending and unsettled deliveries.
func (s *session) finish() {
	s.ended = true
	for _, l := range s.links {
		l.finish()
	}
	s.pending, s.pendingBytes = nil, 0
	clear(s.incoming)
	clear(s.outgoing)
}

// tellDetached removes the session's links and calls Handler.Detached for each link that was not rejected. It
// runs only on the goroutine that reads the connection.
func (s *session) tellDetached(e *Error) {
	s.c.mu.Lock()
	var ended []*Link
	for handle, l := range s.links {
		delete(s.links, handle)
		if !l.refused {
			ended = append(ended, l)
		}
	}
	s.c.mu.Unlock()
	for _, l := range ended {
		s.c.h.Detached(l, e)
	}
}

// onFlow updates the session's windows and, if p names a link, its credit (AMQP sections 2.5.6 and 2.6.7).
func (s *session) onFlow(p *Flow) *Error {
	c := s.c
	c.mu.Lock()
	s.nextIncomingID = p.NextOutgoingID
	// The remaining window is the peer's window minus the frames that it had not received when it sent p. The peer
	// omits next-incoming-id until it has seen our begin. Value is then 0, which is our first id.
	s.remoteWindow = p.NextIncomingID.Value + p.IncomingWindow - s.nextOutgoingID
	if int32(s.remoteWindow) < 0 && p.IncomingWindow < 1<<31 {
		s.remoteWindow = 0 // the peer has shrunk its window
	}
	if s.remoteWindow > 0 && len(s.pending) > 0 {
		c.nudge()
	}
	if !p.Handle.Set {
		if p.Echo {
			s.queueFlow(nil, false)
		}
		c.mu.Unlock()
		return nil
	}
	l := s.links[p.Handle.Value]
	if l == nil {
		c.mu.Unlock()
		return Errorf(ErrCondUnattachedHandle, "flow on handle %d", p.Handle.Value)
	}
	tell := l.onFlow(p)
	c.mu.Unlock()
	if tell {
		c.h.Credit(l)
	}
	return nil
}

// queueFlow queues a flow frame with the state of the session and, unless l is nil, of the link.
func (s *session) queueFlow(l *Link, drain bool) {
	f := &s.c.flow
	*f = Flow{
		NextIncomingID: Some(s.nextIncomingID),
		IncomingWindow: s.incomingWindow,
		NextOutgoingID: s.nextOutgoingID,
		OutgoingWindow: s.c.o.IncomingWindow,
		Drain:          drain,
	}
	if l != nil {
		f.Handle = Some(l.Peer.Handle)
		if l.Outgoing() {
			f.DeliveryCount = Some(l.count - l.queued)
			f.LinkCredit = Some(l.granted() + l.queued)
		} else {
			f.DeliveryCount = Some(l.count)
			f.LinkCredit = Some(l.granted())
		}
	}
	_ = s.c.queue(s.channel, f) // encoding numbers cannot fail
}
