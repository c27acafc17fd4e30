package servicebus

import (
	"fmt"
	"time"

	"oneeffect/emulator/amqp"
)

// How long Azure waits before it closes a link or connection.
const (
	linkIdle        = 10 * time.Minute // a link with no transfer, settlement, flow or associated $management request
	connectionIdle  = 5 * time.Minute  // a connection without links
	connectionBlank = time.Minute      // a connection that never had a link
	tokenGrace      = 20 * time.Second // how long a connection may stay open without a valid access token
)

// watch runs in one goroutine per connection. It closes idle or unauthorized links and connections, and drops
// the connection when a test cuts its client off. Idle timeouts use real time. Token expiry uses the server's
// clock, which tests can advance.
func (c *connection) watch() {
	timer := time.NewTimer(tokenGrace)
	defer timer.Stop()
	for {
		jumped := c.server.hub.Jumped()
		timer.Reset(c.inspect())
		select {
		case <-timer.C:
		case <-jumped:
		case <-c.attention:
		case <-c.cut:
			c.amqp.Cut()
			return
		case <-c.amqp.Context().Done():
			return
		}
	}
}

// wakeWatch makes the connection.watch goroutine recompute its next deadline.
func (c *connection) wakeWatch() {
	select {
	case c.attention <- struct{}{}:
	default:
	}
}

// inspect closes the links, or the connection, whose deadline has passed. It returns the time until the next
// deadline.
func (c *connection) inspect() time.Duration {
	next := time.Hour
	within := func(left time.Duration) bool {
		if left > 0 {
			next = min(next, left)
		}
		return left > 0
	}
	for l, e := range c.overdue(within) {
		c.detach(l, e)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == 0 {
		allowed := connectionIdle
		if !c.hadLink {
			allowed = connectionBlank
		}
		if !within(allowed-time.Since(c.linkless)) && !c.server.hub.Off("servicebus.idle-connection") {
			c.force("The connection was inactive for more than the allowed %d milliseconds and is closed by container 'LinkTracker'.", allowed.Milliseconds())
		}
	}
	now := c.server.hub.Now()
	for _, g := range c.tokens {
		if within(g.until.Sub(now)) {
			c.tokenless = time.Time{}
			return next
		}
	}
	if c.tokenless.IsZero() {
		c.tokenless = time.Now()
	}
	if !within(tokenGrace-time.Since(c.tokenless)) && !c.server.hub.Off("servicebus.token-expiry") {
		c.force("The connection has had no valid token for %v and is closed.", tokenGrace)
	}
	return next
}

// force closes the connection with amqp:connection:forced, as Azure does.
func (c *connection) force(format string, args ...any) {
	c.amqp.Close(amqp.Errorf(amqp.ErrCondConnectionForced, format, args...))
}

// overdue returns the links that are idle or have no valid token, each with its detach error. The callback gets the
// time left until each deadline, and reports whether that deadline is still in the future.
func (c *connection) overdue(within func(time.Duration) bool) map[*amqp.Link]*amqp.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.server.hub.Now()
	due := make(map[*amqp.Link]*amqp.Error)
	for l, a := range c.links {
		if !within(linkIdle-a.idle()) && !c.server.hub.Off("servicebus.idle-link") {
			due[l] = forced(l, a.code+"(link)", fmt.Sprintf("%s.IdleTimerExpired: Idle timeout: 00:10:00.", a.kind))
		}
		if a.right != 0 && !within(c.allowedLocked(a.path, a.right).Sub(now)) && !c.server.hub.Off("servicebus.token-expiry") {
			refused := claimError{need: a.right.named(), resource: c.server.resource(a.path)}
			due[l] = forced(l, "RenewToken", refused.Error())
		}
	}
	return due
}
