package servicebus

import (
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/emulator/amqp"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
)

// StandardCredits is the number of throttling credits that Azure grants a Standard namespace per second.
// Operation costs follow https://learn.microsoft.com/azure/service-bus-messaging/service-bus-throttling.
const StandardCredits = 1000

const managementCredits = 10 // the cost of creating, reading, updating or deleting an entity or a rule

// errThrottled is the error for a throttled request, in Azure's wording.
var errThrottled error = &refusedRequest{http.StatusTooManyRequests,
	"The request was terminated because the entity is being throttled. Error code: 50009. Please wait 2 seconds and try again."}

// credits counts a namespace's throttling credits in one-second periods. It uses real time, so advancing the
// server's clock has no effect on it.
type credits struct {
	allowance int // credits per period; 0 means unlimited
	lifted    atomic.Bool

	mu     sync.Mutex
	period time.Time // start of the current period
	used   int       // spent in this period, plus any overdraft from earlier ones
	spent  int       // the credits spent since the server started
}

// depleted returns the time until the throttling credits are refilled, or 0 if some are left.
func (c *credits) depleted() time.Duration {
	if c.allowance == 0 || c.lifted.Load() {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.replenishLocked(); c.used < c.allowance {
		return 0
	}
	return max(time.Until(c.period.Add(time.Second)), time.Nanosecond)
}

// spend deducts n throttling credits. A batch can cost more than one period's allowance, so the excess carries
// over to later periods.
func (c *credits) spend(n int) {
	if c.allowance == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replenishLocked()
	c.used, c.spent = c.used+n, c.spent+n
}

func (c *credits) replenishLocked() {
	periods := time.Since(c.period) / time.Second
	c.period, c.used = c.period.Add(periods*time.Second), max(0, c.used-int(periods)*c.allowance)
}

// CreditsSpent returns the credits that clients have spent since the start. It is 0 without [Config.Credits].
func (s *Server) CreditsSpent() int {
	s.credits.mu.Lock()
	defer s.credits.mu.Unlock()
	return s.credits.spent
}

// EndThrottling stops throttling for all later operations, regardless of [Config.Credits].
func (s *Server) EndThrottling() { s.credits.lifted.Store(true) }

// charge spends the cost of an operation, or returns errThrottled if no credit is left.
func (s *Server) charge(client string, op control.Op, cost int) error {
	if s.credits.depleted() > 0 {
		s.recordThrottled(client, op)
		return errThrottled
	}
	s.credits.spend(cost)
	return nil
}

func (s *Server) recordThrottled(client string, op control.Op) {
	s.hub.Record(control.Event{Service: service, Kind: "throttled", Operation: op.Operation, Entity: op.Entity, Client: client, Key: op.Key})
}

// sendCost returns the throttling credits that a send costs: one per message, and one per filter evaluation.
func sendCost(to broker.Entity, messages int) int {
	if topic, ok := to.(*broker.Topic); ok {
		return messages * (1 + topic.Filters())
	}
	return messages
}

// metered makes a $management request spend the namespace's throttling credits: p.credits, plus one credit per
// returned message. An empty peek costs one credit.
func (c *connection) metered(p plan) plan {
	run := p.run
	p.run = func() reply {
		if err := c.server.charge(c.client, p.op, p.credits); err != nil {
			return refused(err)
		}
		r := run()
		v, _ := r.body.Get("messages")
		if returned, _ := v.(amqp.List); len(returned) > 0 || p.op.Operation == "peek" {
			c.server.credits.spend(max(1, len(returned)))
		}
		return r
	}
	return p
}

// awaitCredits delays a delivery while the namespace is throttled. It returns false if the link closes first.
func (r *receiver) awaitCredits() bool {
	s := r.connection.server
	for wait := s.credits.depleted(); wait > 0; wait = s.credits.depleted() {
		s.recordThrottled(r.connection.client, control.Op{Operation: "deliver", Entity: r.path})
		select {
		case <-time.After(wait):
		case <-r.link.Done():
			return false
		}
	}
	return true
}
