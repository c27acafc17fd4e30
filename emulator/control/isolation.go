package control

// isolation is one client's isolation state. c is closed while the client is isolated.
type isolation struct {
	c        chan struct{}
	isolated bool
}

// Isolate blocks all traffic of a client until Rejoin, as if the client had crashed. Use it to simulate a kill in a
// synctest bubble, where cancelling the client would run cleanup code that a killed process never runs.
//
// AMQP services drop the client's connections, and close new ones after accepting them. HTTP services neither apply
// a request nor respond; they abort when its context is cancelled. Before and After return Silence, and treat the
// client's held operations as disconnected.
func (h *Hub) Isolate(client string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := h.isolationOf(client)
	if !i.isolated {
		i.isolated = true
		close(i.c)
	}
}

// Rejoin ends a client's isolation.
func (h *Hub) Rejoin(client string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i := h.isolationOf(client); i.isolated {
		h.isolation[client] = &isolation{c: make(chan struct{})}
	}
}

// Isolated reports whether Isolate is blocking all traffic of the client.
func (h *Hub) Isolated(client string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	i, ok := h.isolation[client]
	return ok && i.isolated
}

// IsolatedC returns a channel that is closed when the client is isolated. Call it again after Rejoin.
func (h *Hub) IsolatedC(client string) <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.isolationOf(client).c
}

// isolationOf returns a client's entry, creating it if necessary. The caller holds h.mu. Entries are never
// deleted, because there are only a few client names.
func (h *Hub) isolationOf(client string) *isolation {
	i, ok := h.isolation[client]
	if !ok {
		i = &isolation{c: make(chan struct{})}
		h.isolation[client] = i
	}
	return i
}
