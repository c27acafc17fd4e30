package servicebus

import (
	"fmt"
	"net/http"

	"oneeffect/emulator/amqp"
	"oneeffect/emulator/control"
	"oneeffect/emulator/servicebus/broker"
)

const (
	// maxPeek and maxPeekBytes limit the number and total size of the messages that one peek returns.
	maxPeek      = 250
	maxPeekBytes = 1 << 20
	shortPeek    = 2 // replaces maxPeek while the switch servicebus.peek-full is off
	// maxNumbers limits the lock tokens or sequence numbers in one request.
	maxNumbers = 5_000
)

// management is an entity's $management node.
type management struct {
	*attachment
	connection *connection
	entity     broker.Entity
	name       string // the entity's path
}

var _ incoming = (*management)(nil)

func (c *connection) attachManagement(l *amqp.Link, path string) {
	entity, err := c.server.namespace.Find(path)
	if err != nil {
		c.refuse(l, c.server.notFound(path))
		return
	}
	address := entity.Path() + managementSuffix
	if err := c.authorize(address, path+managementSuffix, Send|Listen); err != nil {
		c.refuse(l, wireError(err))
		return
	}
	a := managementAttachment(l, entityText(address), Send|Listen)
	if l.Outgoing() {
		c.attachReplier(l, a, entity, managementNames)
		return
	}
	l.Data = &management{attachment: a, connection: c, entity: entity, name: entityText(entity.Path())}
	c.log("accept link", c.accept(l, a, entity, amqp.Acceptance{Credit: senderCredit}))
}

// plan is a parsed request that is ready to run. Fault rules match against op.
type plan struct {
	op   control.Op
	run  func() reply
	lose func() // expires the request's lock for a lose-lock fault; nil if it uses no lock

	credits int // the request's own cost in throttling credits; each returned message costs one more
}

func (n *management) transfer(d *amqp.Delivery) {
	c := n.connection
	r, err := parseRequest(d)
	if err != nil {
		c.log("settle request", d.Settle(amqp.Rejected{Error: amqp.Errorf(amqp.ErrCondDecodeError, "%s", err)}))
		return
	}
	c.log("settle request", d.Settle(amqp.Accepted{}))
	c.touchNamed(r.text("associated-link-name"))
	p, err := n.plan(r)
	if err != nil {
		c.reply(r, managementNames, refused(err))
		return
	}
	p.op.Entity = n.name
	c.request(r, managementNames, c.metered(p))
}

// plan parses and authorizes a request. An unsupported operation is rejected with an error that names it.
func (n *management) plan(r *request) (plan, error) {
	operation := r.text("operation")
	if operation == "" {
		return plan{}, fmt.Errorf("request without an operation: %w", broker.ErrInvalid)
	}
	read, ok := managementOperations[operation]
	if !ok {
		return plan{}, fmt.Errorf("operation %s: it is %w", operation, broker.ErrUnsupported)
	}
	body, ok := r.body.(amqp.Map)
	if !ok {
		return plan{}, fmt.Errorf("%s: %w: the body must be a map", operation, broker.ErrInvalid)
	}
	if err := n.connection.authorize(n.path, n.name, read.right); err != nil {
		return plan{}, err
	}
	if read.onQueue != nil {
		q, ok := n.entity.(*broker.Queue)
		if !ok {
			return plan{}, fmt.Errorf("%s on a topic: %w: its messages are in its subscriptions", operation, broker.ErrInvalid)
		}
		return read.onQueue(n, q, body)
	}
	return read.onEntity(n, body)
}

// reading holds the access right that a $management operation requires, and the operation's parser. Only one parser is
// set: onEntity if the operation also works on a topic, or onQueue if it needs a queue or subscription.
type reading struct {
	right    Rights
	onEntity func(*management, amqp.Map) (plan, error)
	onQueue  func(*management, *broker.Queue, amqp.Map) (plan, error)
}

// managementOperations lists the supported $management operations. Azure prefixes all names with com.microsoft.
var managementOperations = map[string]reading{
	"com.microsoft:schedule-message":           {right: Send, onEntity: (*management).schedule},
	"com.microsoft:cancel-scheduled-message":   {right: Send, onEntity: (*management).cancel},
	"com.microsoft:peek-message":               {right: Listen, onEntity: (*management).peek},
	"com.microsoft:renew-lock":                 {right: Listen, onQueue: (*management).renew},
	"com.microsoft:update-disposition":         {right: Listen, onQueue: (*management).update},
	"com.microsoft:receive-by-sequence-number": {right: Listen, onQueue: (*management).receiveDeferred},
	"com.microsoft:renew-session-lock":         {right: Listen, onQueue: (*management).renewSession},
	"com.microsoft:get-session-state":          {right: Listen, onQueue: (*management).sessionState},
	"com.microsoft:set-session-state":          {right: Listen, onQueue: (*management).setSessionState},
	"com.microsoft:get-message-sessions":       {right: Listen, onQueue: (*management).listSessions},
	"com.microsoft:add-rule":                   {right: Listen, onQueue: (*management).addRule},
	"com.microsoft:remove-rule":                {right: Listen, onQueue: (*management).removeRule},
	"com.microsoft:enumerate-rules":            {right: Listen, onQueue: (*management).listRules},
}

// values reads a field that holds a non-empty AMQP array or list of T.
func values[T any](body amqp.Map, name string) ([]T, error) {
	v, _ := body.Get(name)
	items, ok := amqp.Slice[T](v)
	if !ok || len(items) == 0 || len(items) > maxNumbers {
		return nil, fmt.Errorf("%s: %w: 1 to %d values are needed, got %T", name, broker.ErrInvalid, maxNumbers, v)
	}
	return items, nil
}

func tokensOf(body amqp.Map) ([]broker.Token, error) {
	ids, err := values[amqp.UUID](body, "lock-tokens")
	tokens := make([]broker.Token, len(ids))
	for i, id := range ids {
		tokens[i] = broker.Token(id)
	}
	return tokens, err
}

// textOf reads a string field. The empty string is valid, because it can be a session ID.
func textOf(body amqp.Map, name string) (string, error) {
	v, _ := body.Get(name)
	s, ok := v.(string)
	if !ok {
		return "", fmt.Errorf("%s: %w: a string is needed, got %T", name, broker.ErrInvalid, v)
	}
	return s, nil
}

// numberOf reads a field of any AMQP integer type.
func numberOf(body amqp.Map, name string) (int64, error) {
	v, _ := body.Get(name)
	i, ok := amqp.Integer(v)
	if !ok {
		return 0, fmt.Errorf("%s: %w: a whole number is needed, got %T", name, broker.ErrInvalid, v)
	}
	return i, nil
}

// done returns a 200 reply with the given body.
func done(body ...amqp.Entry) reply {
	return reply{status: http.StatusOK, description: "OK", body: body}
}
