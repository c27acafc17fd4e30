package servicebus

import (
	"strings"
	"sync/atomic"
	"time"

	"oneeffect/emulator/amqp"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
)

// attachment is the state that every link has, used to detach it when it is idle or its token expires.
type attachment struct {
	link  *amqp.Link
	path  string // entity path, with /$management for a management link; "" for $cbs
	right Rights // the link needs a token with any of these rights; 0 if it needs no token
	code  string // Azure's "Code" for this type of link in a forced-detach error
	kind  string // the name for this type of link in Azure's idle-timeout error

	used atomic.Int64 // time of last use, in nanoseconds since the link's creation
	at   time.Time    // creation time
}

// touch resets the link's idle time.
func (a *attachment) touch() { a.used.Store(int64(time.Since(a.at))) }

// idle returns the time since the link was last used.
func (a *attachment) idle() time.Duration { return time.Since(a.at) - time.Duration(a.used.Load()) }

// usable is implemented by every type that embeds an attachment.
type usable interface{ touch() }

// attachmentTo returns the attachment for a sender or receiver link.
func attachmentTo(l *amqp.Link, path string, right Rights) *attachment {
	a := &attachment{link: l, path: path, right: right, code: "publisher", kind: "AmqpMessagePublisher", at: time.Now()}
	if l.Outgoing() {
		a.code, a.kind = "consumer", "AmqpMessageConsumer"
	}
	return a
}

// managementAttachment returns the attachment for a request or reply link of $cbs or $management.
func managementAttachment(l *amqp.Link, path string, right Rights) *attachment {
	return &attachment{link: l, path: path, right: right, code: "requestresponse", kind: "AmqpControlProtocolClient", at: time.Now()}
}

// Attach routes a new link by its address: to $cbs, to an entity's $management node, or to the entity itself.
func (c *connection) Attach(l *amqp.Link) {
	address, ok := linkAddress(l)
	switch path, isManagement := cutSuffixFold(address, managementSuffix); {
	case l.Peer.Coordinator:
		c.refuse(l, amqp.Errorf(amqp.ErrCondNotAllowed, "transactions are not supported by this emulator yet"))
	case !ok:
		c.refuse(l, amqp.Errorf(amqp.ErrCondInvalidField, "the link %q names no address", l.Peer.Name))
	case strings.EqualFold(address, cbsAddress):
		c.attachCBS(l)
	case isManagement:
		c.attachManagement(l, path)
	default:
		c.attachEntity(l, address)
	}
}

func linkAddress(l *amqp.Link) (string, bool) {
	if l.Outgoing() {
		if l.Peer.Source == nil {
			return "", false
		}
		return l.Peer.Source.Address, l.Peer.Source.Address != ""
	}
	if l.Peer.Target == nil {
		return "", false
	}
	return l.Peer.Target.Address, l.Peer.Target.Address != ""
}

func cutSuffixFold(s, suffix string) (string, bool) {
	if n := len(s) - len(suffix); n >= 0 && strings.EqualFold(s[n:], suffix) {
		return s[:n], true
	}
	return s, false
}

// attachEntity attaches a sender or a receiver of messages.
func (c *connection) attachEntity(l *amqp.Link, address string) {
	entity, err := c.server.namespace.Find(address)
	if err != nil {
		c.refuse(l, c.server.notFound(address))
		return
	}
	var accept func()
	right := Send
	if l.Outgoing() {
		right = Listen
		accept, err = c.attachReceiver(l, entity)
	} else {
		accept, err = c.attachSender(l, entity)
	}
	c.perform(operation{
		op:       control.Op{Operation: "attach", Entity: entityText(entity.Path())},
		link:     l,
		fleeting: true,
		apply: func() func() {
			if q, ok := entity.(*broker.Queue); ok && err == nil && l.Outgoing() {
				err = q.TakesReceives()
			}
			if refused := c.authorize(entity.Path(), address, right); refused != nil {
				err = refused
			}
			if err != nil {
				return func() { c.refuse(l, wireError(err)) }
			}
			return accept
		},
	})
}

// accept accepts a link and registers it to be detached when its entity changes, its token expires or it is
// idle. After registering the link, it looks the entity up again so that no deletion is missed: the lookup detects
// an earlier deletion, and a later deletion detaches the registered link.
func (c *connection) accept(l *amqp.Link, a *attachment, entity broker.Entity, how amqp.Acceptance) error {
	c.enroll(a)
	if entity != nil {
		c.server.audience.join(c, l, entity)
		if gone := c.gone(l, entity); gone != nil {
			c.refuse(l, gone)
			c.strike(l)
			return gone
		}
	}
	if err := l.Accept(how); err != nil {
		c.strike(l)
		return err
	}
	return nil
}

// gone returns an error if the entity has been deleted, or deleted and recreated, since it was looked up.
func (c *connection) gone(l *amqp.Link, entity broker.Entity) *amqp.Error {
	switch now, err := c.server.namespace.Find(entity.Path()); {
	case err != nil:
		return c.server.notFound(entity.Path())
	case now != entity:
		return entityChanged(l)
	}
	return nil
}

// enroll registers a link, so that connection.watch detaches it when it is idle or its token expires.
func (c *connection) enroll(a *attachment) {
	c.mu.Lock()
	c.links[a.link] = a
	if a.path != "" { // $cbs links do not keep a connection open
		c.open++
		c.hadLink = true
	}
	c.mu.Unlock()
	c.wakeWatch()
}

// touchNamed resets the idle time of the link that a $management request names in associated-link-name.
func (c *connection) touchNamed(name string) {
	if name == "" {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for l, a := range c.links {
		if l.Peer.Name == name {
			a.touch()
		}
	}
}

// strike unregisters a link, so that it is no longer watched for entity changes, idleness or token expiry.
func (c *connection) strike(l *amqp.Link) {
	c.server.audience.leave(l)
	c.mu.Lock()
	if a := c.links[l]; a != nil && a.path != "" {
		c.open--
		c.linkless = time.Now() // starts the connection's idle timeout if no links to entities remain
	}
	delete(c.links, l)
	c.mu.Unlock()
	c.wakeWatch()
}

// authorize returns a *claimError unless an unexpired token covers path and grants one of the rights. address is
// the path as the client spelled it, for the error message.
func (c *connection) authorize(path, address string, rights Rights) error {
	if c.allowedUntil(entityText(path), rights).After(c.server.hub.Now()) || c.server.hub.Off("servicebus.claims") {
		return nil
	}
	return &claimError{need: rights.named(), resource: c.server.resource(address)}
}

// allowedUntil returns the latest expiry of the tokens that grant one of the rights on path, or the zero time if
// there are none.
func (c *connection) allowedUntil(path string, rights Rights) time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.allowedLocked(path, rights)
}

func (c *connection) allowedLocked(path string, rights Rights) time.Time {
	var until time.Time
	for resource, g := range c.tokens {
		if g.rights&rights != 0 && g.until.After(until) && (resource == "" || covers(resource, path)) {
			until = g.until
		}
	}
	return until
}

func (s *Server) resource(address string) string { return "sb://" + s.name + "/" + address }

func (s *Server) notFound(path string) *amqp.Error {
	return amqp.Errorf(amqp.ErrCondNotFound, "The messaging entity '%s' could not be found.", s.resource(path))
}

// refuse rejects an attach. If the link has already closed, the failure is only logged.
func (c *connection) refuse(l *amqp.Link, e *amqp.Error) { c.log("refuse link", l.Refuse(e)) }

// closable is link data with resources to release before the client is notified that the link has closed.
type closable interface{ close() }

// detach releases a link's resources and then detaches it, or rejects it if it is not attached yet.
func (c *connection) detach(l *amqp.Link, e *amqp.Error) {
	if held, ok := l.Data.(closable); ok {
		held.close()
	}
	c.log("detach link", l.Detach(e))
}

// endSession releases a link's resources and then ends its AMQP session.
func (c *connection) endSession(l *amqp.Link, e *amqp.Error) {
	if held, ok := l.Data.(closable); ok {
		held.close()
	}
	c.log("end session", l.EndSession(e))
}
