package servicebus

import (
	"oneeffect/emulator/amqp"
	"oneeffect/emulator/control"
)

// operation is a client operation that fault rules can hold, fail or interrupt.
type operation struct {
	op   control.Op
	link *amqp.Link // the link that a detach fault closes

	// apply executes the operation and returns a function that sends the response, which is called once the
	// result is persisted. apply is skipped if a "before" fault rule fails the operation.
	apply func() (answer func())
	// fleeting is set if the result lasts only as long as the connection, so the response need not wait for a disk
	// write.
	fleeting bool
	// refuse sends the error that a fault rule injects. If it is nil, the link is detached with that error.
	refuse func(control.Decision)
	// lose expires the operation's lock for a lose-lock fault. It is nil if the operation uses no lock.
	lose func()
	// ended, if set, is called instead of apply when the operation is skipped.
	ended func(control.Kind)
	// done, if set, is called last, whether or not the operation was applied.
	done func()
}

const service = "servicebus"

// perform executes an operation. If no fault rule can match, it runs on the caller's goroutine. Otherwise it
// runs in a new goroutine, because a fault rule may hold it indefinitely.
func (c *connection) perform(o operation) {
	o.op.Service, o.op.Client = service, c.client
	if !c.concerned(o.op) {
		answer := o.apply()
		if o.fleeting {
			answer()
			o.finish()
			return
		}
		c.server.namespace.Kept(func() {
			answer()
			o.finish()
		})
		return
	}
	if err := c.server.enter(); err != nil {
		o.end(control.Drop) // the server is closing all connections
		o.finish()
		return
	}
	go func() {
		defer c.server.work.Done()
		defer o.finish()
		c.underRules(o)
	}()
}

// concerned reports whether an injected fault may affect op: a test has cut the client off, or a fault rule could
// match op. It ignores op.Body.
func (c *connection) concerned(op control.Op) bool {
	op.Service, op.Client = service, c.client
	return c.isolated() || c.server.hub.Concerns(op)
}

func (c *connection) isolated() bool {
	select {
	case <-c.cut:
		return true
	default:
		return false
	}
}

func (c *connection) underRules(o operation) {
	hub, peer := c.server.hub, c.amqp.Context()
	d := hub.Before(peer, o.op)
	if d.Kind == control.LoseLock {
		if o.lose != nil {
			o.lose()
		}
		d.Kind = control.Proceed
	}
	if d.Kind != control.Proceed {
		o.end(d.Kind)
		c.decide(o, d)
		return
	}
	answer := o.apply()
	if !o.fleeting && !c.server.awaitKept() {
		return
	}
	if d := hub.After(peer, o.op); d.Kind != control.Proceed {
		c.decide(o, d)
		return
	}
	answer()
}

func (o operation) end(how control.Kind) {
	if o.ended != nil {
		o.ended(how)
	}
}

func (o operation) finish() {
	if o.done != nil {
		o.done()
	}
}

// decide injects a fault in place of the operation's response.
func (c *connection) decide(o operation, d control.Decision) {
	switch d.Kind {
	case control.Drop, control.Reset:
		c.amqp.Cut()
	case control.Close:
		c.amqp.Close(ordered(d))
	case control.End:
		c.endSession(o.link, ordered(d))
	case control.Detach:
		c.detach(o.link, ordered(d))
	case control.Answer:
		if o.refuse == nil {
			c.detach(o.link, ordered(d))
			return
		}
		o.refuse(d)
	}
}
