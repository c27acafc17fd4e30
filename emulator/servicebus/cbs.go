package servicebus

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"oneeffect/emulator/amqp"
	"oneeffect/emulator/control"
)

// cbs is the claims-based security node ($cbs), to which clients send put-token requests.
type cbs struct {
	connection *connection
	*attachment
}

var _ incoming = cbs{}

// attachCBS attaches the request or reply link of $cbs. A connection may have only one request link at a time. It may
// attach another once that link is detached or the link's AMQP session has ended. The second case matters because
// clients end the session without detaching the link.
func (c *connection) attachCBS(l *amqp.Link) {
	if l.Outgoing() {
		c.attachReplier(l, managementAttachment(l, "", 0), nil, cbsNames)
		return
	}
	c.mu.Lock()
	taken := c.cbs != nil
	if !taken {
		c.cbs = l
	}
	c.mu.Unlock()
	if taken {
		c.refuse(l, amqp.Errorf(amqp.ErrCondNotAllowed, "Only one $cbs sender link is allowed per connection."))
		return
	}
	n := cbs{c, managementAttachment(l, "", 0)}
	l.Data = n
	c.log("accept link", c.accept(l, n.attachment, nil, amqp.Acceptance{Credit: senderCredit}))
}

func (n cbs) transfer(d *amqp.Delivery) {
	c := n.connection
	r, err := parseRequest(d)
	if err != nil {
		c.log("settle request", d.Settle(amqp.Rejected{Error: amqp.Errorf(amqp.ErrCondDecodeError, "%s", err)}))
		return
	}
	c.log("settle request", d.Settle(amqp.Accepted{}))
	_, path, _ := strings.Cut(resourcePath(r.text("name")), "/")
	c.request(r, cbsNames, plan{op: control.Op{Operation: "put-token", Entity: path}, run: func() reply { return c.putToken(r, path) }})
}

// putToken validates a token and stores it for path. It responds 404 if the entity does not exist, because
// clients detect a missing entity from this response.
func (c *connection) putToken(r *request, path string) reply {
	if operation := r.text("operation"); operation != "put-token" {
		return reply{status: http.StatusNotImplemented, description: fmt.Sprintf("operation %q of $cbs is not supported by this emulator", operation)}
	}
	token, _ := r.body.(string)
	var given grant
	var err error
	switch kind := r.text("type"); kind {
	case "servicebus.windows.net:sastoken":
		given, err = checkSAS(token, r.text("name"), c.server.keys, c.server.hub.Now())
	case "jwt":
		given, err = c.server.checkJWT(token, r.text("name"))
	default:
		err = badTokenf("InvalidToken: token type %q is not known", kind)
	}
	if err != nil && c.server.hub.Off("servicebus.auth") {
		given, err = grant{until: c.server.hub.Now().Add(time.Hour), rights: AllRights}, nil
	}
	if err != nil {
		return reply{status: http.StatusUnauthorized, description: err.Error()}
	}
	entity, _ := cutSuffixFold(path, managementSuffix)
	if entity != "" {
		if _, err := c.server.namespace.Find(entity); err != nil && !c.server.hub.Off("servicebus.put-token-not-found") {
			return reply{status: http.StatusNotFound, description: c.server.notFound(entity).Description}
		}
	}
	c.mu.Lock()
	c.tokens[path] = given
	c.mu.Unlock()
	c.wakeWatch()
	return reply{status: http.StatusAccepted, description: "Accepted"}
}
