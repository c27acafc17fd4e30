package amqp

import "math"

// granted returns the link's remaining credit (AMQP section 2.6.7).
func (l *Link) granted() uint32 {
	if int32(l.limit-l.count) <= 0 {
		return 0
	}
	return l.limit - l.count
}

// Credit returns the remaining credit of an outgoing link: the credit granted by the peer minus the credit used by
// Send. It returns 0 while the write queue is full.
func (l *Link) Credit() uint32 {
	c := l.s.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.phase != attached || !l.Outgoing() {
		return 0
	}
	n := l.granted()
	if n > 0 && !l.hasRoom() {
		l.starve()
		return 0
	}
	return n
}

// hasRoom reports whether the write queue and the session's pending messages are both below MaxQueued.
func (l *Link) hasRoom() bool {
	return !l.s.c.full() && l.s.pendingBytes < l.s.c.o.MaxQueued
}

// starve registers the link for a Handler.Credit call, which the writer makes once there is room to send.
func (l *Link) starve() {
	if !l.starved {
		l.starved = true
		l.s.c.starved = append(l.s.c.starved, l)
	}
}

// Draining reports whether the peer has asked to drain the link's credit, and Drained has not been called yet.
func (l *Link) Draining() bool {
	l.s.c.mu.Lock()
	defer l.s.c.mu.Unlock()
	return l.phase == attached && l.draining && !l.drain
}

// Drained notifies a draining peer that no messages remain, and consumes its remaining credit. It does nothing if
// the peer is not draining.
func (l *Link) Drained() error {
	l.s.c.mu.Lock()
	defer l.s.c.mu.Unlock()
	switch {
	case l.phase != attached:
		return l.late()
	case !l.draining:
		return nil
	case l.queued > 0:
		// The flow frame that completes the drain must follow the queued messages. l.drain makes session.emit send that
		// frame after them.
		l.drain = true
		return nil
	}
	l.useUp()
	return nil
}

// useUp completes a drain: it advances delivery-count by the remaining credit and queues a flow frame.
func (l *Link) useUp() {
	l.draining, l.drain = false, false
	l.count += l.granted()
	l.s.queueFlow(l, true)
}

// onFlow applies the peer's flow frame to the link. It reports whether Handler.Credit must be called.
func (l *Link) onFlow(p *Flow) bool {
	if l.phase != attaching && l.phase != attached {
		return false
	}
	if !l.Outgoing() {
		if p.Echo && l.phase == attached {
			l.s.queueFlow(l, false)
		}
		return false
	}
	if p.LinkCredit.Set {
		// The peer omits delivery-count until it has seen our attach. DeliveryCount.Value is then 0, our initial count.
		// The counts wrap around, so two of them can be compared only if they differ by at most MaxInt32. The credit is
		// therefore capped at that value.
		l.limit = p.DeliveryCount.Value + min(p.LinkCredit.Value, math.MaxInt32)
	}
	l.draining = p.Drain
	if !p.Drain {
		l.drain = false
	}
	if l.phase == attaching {
		return false // Handler.Credit must wait until Link.Accept, which schedules the call
	}
	if p.Echo && !p.Drain {
		l.s.queueFlow(l, false)
	}
	return l.granted() > 0 || l.draining
}

// SetCredit changes the credit window of an incoming link. A smaller window takes effect as messages arrive; 0
// stops renewing credit.
func (l *Link) SetCredit(window uint32) error {
	l.s.c.mu.Lock()
	defer l.s.c.mu.Unlock()
	if l.phase != attached {
		return l.late()
	}
	l.window = window
	l.renew()
	return nil
}

// renew grants more credit on an incoming link. The target credit is the link's window minus its unsettled messages. To
// save flow frames, renew does nothing until the peer's credit has fallen to about half of the target.
func (l *Link) renew() {
	if l.window <= l.unsettled {
		return
	}
	want, have := l.window-l.unsettled, l.granted()
	if want <= have || want-have < max(1, want/2) {
		return
	}
	l.limit = l.count + want
	l.s.queueFlow(l, false)
}
