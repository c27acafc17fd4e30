package paths

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

const (
	apiURL    = "http://api.example"
	keyWindow = 24 * time.Hour
)

// api is the downstream. It follows a script for each route and counts what it applies.
// A route is a step's name, alone or followed by /poll, /lookup or /health.
type api struct {
	server   http.Server
	accepted chan net.Conn
	closed   chan struct{}

	mu       sync.Mutex
	scripts  map[string][]reply
	requests []request
	effects  []effect
	conns    []*conn
	down     bool
	cut      map[string]bool // the workers that have crashed
}

// request is a request that reached the downstream.
type request struct {
	at                time.Time
	route, order, key string
	body, worker      string
	// Whether the request's connection had carried an earlier request, and whether the caller hung up.
	reused, interrupted bool
}

// effect is one thing that the downstream did.
type effect struct {
	at               time.Time
	step, order, key string
}

// conn is the server's end of a connection.
type conn struct {
	net.Conn
	worker string
	used   bool
}

type connKey struct{}

func newAPI() *api {
	a := &api{accepted: make(chan net.Conn), closed: make(chan struct{}), scripts: map[string][]reply{}, cut: map[string]bool{}}
	a.server.Handler = a
	a.server.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	go func() { _ = a.server.Serve(a) }() // Serve returns when the server is closed
	return a
}

func (a *api) Accept() (net.Conn, error) {
	select {
	case c := <-a.accepted:
		return c, nil
	case <-a.closed:
		return nil, net.ErrClosed
	}
}

func (a *api) Addr() net.Addr { return &net.TCPAddr{} }

func (a *api) Close() error {
	close(a.closed)
	return nil
}

// transport returns a worker's default transport, with in-memory connections to this downstream.
func (a *api) transport(worker string) *http.Transport {
	t := defaultTransport()
	t.Proxy = nil
	t.DialContext = func(context.Context, string, string) (net.Conn, error) {
		a.mu.Lock()
		if a.down || a.cut[worker] {
			a.mu.Unlock()
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		}
		near, far := net.Pipe()
		c := &conn{Conn: far, worker: worker}
		a.conns = append(a.conns, c)
		a.mu.Unlock()
		select {
		case a.accepted <- c:
			return near, nil
		case <-a.closed:
			return nil, net.ErrClosed
		}
	}
	return t
}

// refuseConnections(true) closes every connection and refuses new ones. refuseConnections(false) accepts them again.
func (a *api) refuseConnections(down bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.down = down
	for _, c := range a.conns {
		c.Close()
	}
}

// cutOff disconnects one worker for good.
func (a *api) cutOff(worker string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.cut[worker] = true
	for _, c := range a.conns {
		if c.worker == worker {
			c.Close()
		}
	}
}

// script sets the replies to a route's next requests. The last one repeats.
func (a *api) script(route string, replies ...reply) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.scripts[route] = replies
}

func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	c := r.Context().Value(connKey{}).(*conn)
	x := &exchange{api: a, w: w, ctx: r.Context(), request: request{
		at: time.Now(), route: strings.TrimPrefix(r.URL.Path, "/"), order: r.URL.Query().Get("order"),
		key: r.Header.Get("Idempotency-Key"), body: string(body), worker: c.worker, reused: c.used,
	}}
	if c.used = true; x.order == "" {
		x.order = orderOf(body)
	}
	a.mu.Lock()
	x.index, a.requests = len(a.requests), append(a.requests, x.request)
	next := reply(ok)
	if script := a.scripts[x.route]; len(script) > 0 {
		next, a.scripts[x.route] = script[0], script[min(1, len(script)-1):]
	}
	a.mu.Unlock()
	next(x)
}

func orderOf(body []byte) string {
	var p payload
	_ = json.Unmarshal(body, &p) // if the request has no body, the order is ""
	return p.Order
}

// calls returns the requests for a route, oldest first.
func (a *api) calls(route string) []request {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(a.requests), func(r request) bool { return r.route != route })
}

// applied lists the steps that had an effect for an order or its child tasks, such as "charge ship". A step that was
// applied twice is listed twice.
func (a *api) applied(order string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var steps []string
	for _, e := range a.effects {
		if e.order == order || strings.HasPrefix(e.order, order+":") {
			steps = append(steps, e.step)
		}
	}
	return strings.Join(steps, " ")
}

// exchange is a request in progress.
type exchange struct {
	request
	index int
	api   *api
	w     http.ResponseWriter
	ctx   context.Context
}

func (x *exchange) step() string {
	step, _, _ := strings.Cut(x.route, "/")
	return step
}

// apply causes the step's effect, unless its key was applied within the key window.
func (x *exchange) apply() {
	x.api.mu.Lock()
	defer x.api.mu.Unlock()
	if x.key == "" || !slices.ContainsFunc(x.api.effects, func(e effect) bool { return e.key == x.key && time.Since(e.at) < keyWindow }) {
		x.api.effects = append(x.api.effects, effect{at: time.Now(), step: x.step(), order: x.order, key: x.key})
	}
}

// respond sends a JSON body with the resource's id and the given state. headers alternates names and values.
func (x *exchange) respond(status int, state string, headers ...string) {
	for pair := range slices.Chunk(headers, 2) {
		x.w.Header().Set(pair[0], pair[1])
	}
	x.w.Header().Set("Content-Type", "application/json")
	x.w.WriteHeader(status)
	fmt.Fprintf(x.w, `{"id":"%s-%s","state":%q}`, x.step(), x.order, state)
}

// wait sleeps for d, or aborts the request if the caller disconnects first.
func (x *exchange) wait(d time.Duration) {
	select {
	case <-time.After(d):
	case <-x.ctx.Done():
		x.api.mu.Lock()
		defer x.api.mu.Unlock()
		x.api.requests[x.index].interrupted = true
		panic(http.ErrAbortHandler)
	}
}

// reply is how the downstream treats one request.
type reply func(*exchange)

// ok is the behaviour of a healthy downstream.
func ok(x *exchange) {
	switch strings.TrimPrefix(x.route, x.step()) {
	case "":
		x.apply()
		x.respond(http.StatusCreated, "done")
	case "/lookup":
		if !slices.Contains(strings.Fields(x.api.applied(x.order)), x.step()) {
			x.respond(http.StatusNotFound, "missing")
			return
		}
		fallthrough
	default:
		x.respond(http.StatusOK, "done")
	}
}

// loseRequest breaks the connection and applies nothing.
func loseRequest(*exchange) { panic(http.ErrAbortHandler) }

// loseResponse applies the request and breaks the connection.
func loseResponse(x *exchange) {
	x.apply()
	panic(http.ErrAbortHandler)
}

// hang applies the request and never responds.
func hang(x *exchange) { slow(365 * day)(x) }

// slow applies the request at once and responds after d.
func slow(d time.Duration) reply {
	return func(x *exchange) {
		x.apply()
		x.wait(d)
		x.respond(http.StatusCreated, "done")
	}
}

// status responds with the given status code, and applies nothing.
func status(code int, headers ...string) reply {
	return func(x *exchange) { x.respond(code, "error", headers...) }
}

// applyThen applies the request, and responds with an error all the same.
func applyThen(code int) reply {
	return func(x *exchange) {
		x.apply()
		x.respond(code, "error")
	}
}

// result applies the request, and responds with this JSON.
func result(text string) reply {
	return func(x *exchange) {
		x.apply()
		x.w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(x.w, text)
	}
}

// accept applies the request, and responds with 202 and an operation to poll.
func accept(x *exchange) {
	x.apply()
	acceptOnly(x)
}

// acceptOnly responds with 202 and an operation to poll, but applies nothing.
func acceptOnly(x *exchange) {
	x.respond(http.StatusAccepted, "running", "Operation-Location", apiURL+"/"+x.route+"/poll?order="+x.order)
}

// operation responds to a poll with the given state of the operation.
func operation(state string, headers ...string) reply {
	return func(x *exchange) { x.respond(http.StatusOK, state, headers...) }
}

// only uses the first reply for orders whose id has the prefix, and the second reply for all other orders.
func only(prefix string, theirs, others reply) reply {
	return func(x *exchange) {
		if strings.HasPrefix(x.order, prefix) {
			theirs(x)
		} else {
			others(x)
		}
	}
}

// describe lists the first requests, for the output of a failed test.
func (a *api) describe() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var text strings.Builder
	for _, r := range a.requests[:min(len(a.requests), 40)] {
		fmt.Fprintf(&text, "%v %s: %s of %q, key %q\n", r.at.Sub(a.requests[0].at).Round(time.Millisecond), r.worker, r.route, r.order, r.key)
	}
	return text.String()
}
