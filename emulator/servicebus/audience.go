package servicebus

import (
	"context"
	"sync"

	"oneeffect/emulator/amqp"
	"oneeffect/emulator/servicebus/broker"
)

// audience tracks the links to each entity and detaches them when the entity is updated or deleted. One
// goroutine per entity with links waits for the change.
type audience struct {
	server *Server

	mu      sync.Mutex
	groups  map[broker.Entity]*group // the group that new links to each entity join
	every   map[*group]struct{}      // all groups, including those that are being detached
	members map[*amqp.Link]*group
}

// group is the set of links attached to an entity since its last update.
type group struct {
	entity  broker.Entity
	changed <-chan struct{} // closed when the entity is updated or deleted
	links   map[*amqp.Link]*connection
	empty   chan struct{} // closed when the last link leaves
	ended   chan struct{} // closed when the group's goroutine has finished
}

func newAudience(s *Server) *audience {
	return &audience{server: s, groups: make(map[broker.Entity]*group), every: make(map[*group]struct{}), members: make(map[*amqp.Link]*group)}
}

// join adds a link to the group of links that are attached to e. The link is removed automatically when e is
// updated or deleted.
func (a *audience) join(c *connection, l *amqp.Link, e broker.Entity) {
	a.mu.Lock()
	defer a.mu.Unlock()
	g := a.groups[e]
	if g == nil {
		if a.server.enter() != nil {
			return // the server is closing all connections
		}
		g = &group{
			entity: e, changed: e.Changed(), links: make(map[*amqp.Link]*connection),
			empty: make(chan struct{}), ended: make(chan struct{}),
		}
		a.groups[e] = g
		a.every[g] = struct{}{}
		go func() {
			defer a.server.work.Done()
			a.wait(g)
		}()
	}
	g.links[l] = c
	a.members[l] = g
}

// leave removes a link from its group.
func (a *audience) leave(l *amqp.Link) {
	a.mu.Lock()
	defer a.mu.Unlock()
	g := a.members[l]
	if g == nil {
		return
	}
	delete(a.members, l)
	delete(g.links, l)
	if len(g.links) == 0 {
		delete(a.groups, g.entity)
		close(g.empty)
	}
}

// settle waits until the links of every changed entity are detached, or ctx is done. The management API calls it before
// it responds to a PUT or DELETE. Otherwise a client that has the response could still receive on an old link, just
// before that link is detached.
func (a *audience) settle(ctx context.Context) {
	var ending []*group
	a.mu.Lock()
	for g := range a.every {
		select {
		case <-g.changed:
			ending = append(ending, g)
		default:
		}
	}
	a.mu.Unlock()
	for _, g := range ending {
		select {
		case <-g.ended:
		case <-ctx.Done():
			return
		}
	}
}

// wait detaches a group's links when its entity changes. Links attached after that join a new group.
func (a *audience) wait(g *group) {
	defer a.forget(g)
	select {
	case <-g.empty:
		return
	case <-g.changed:
	}
	a.mu.Lock()
	if a.groups[g.entity] == g {
		delete(a.groups, g.entity)
	}
	links := g.links
	for l := range links {
		delete(a.members, l)
	}
	g.links = nil
	a.mu.Unlock()
	for l, c := range links {
		c.detachChanged(l)
	}
}

// forget removes a group of links whose goroutine has finished, and unblocks the audience.settle calls that wait for it.
func (a *audience) forget(g *group) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.every, g)
	close(g.ended)
}

// detachChanged detaches a link whose entity was updated or deleted.
func (c *connection) detachChanged(l *amqp.Link) {
	if c.server.hub.Off("servicebus.change-detaches") {
		return
	}
	c.detach(l, entityChanged(l))
}

// entityChanged returns Azure's error for a link whose entity was updated or deleted.
func entityChanged(l *amqp.Link) *amqp.Error {
	code, what := "publisher", "sender"
	if l.Outgoing() {
		code, what = "consumer", "receiver"
	}
	return forced(l, code, "Message "+what+" was closed because entity has been deleted, updated or unexpectedly reloaded.")
}

// forced returns Azure's error for a link that the server detaches on its own initiative.
func forced(l *amqp.Link, code, details string) *amqp.Error {
	return amqp.Errorf(amqp.ErrCondDetachForced, "The link '%s' is force detached. Code: %s. Details: %s", l.Peer.Name, code, details)
}
