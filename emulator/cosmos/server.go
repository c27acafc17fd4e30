package cosmos

import (
	"cmp"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
)

// EmulatorKey is the well-known account key of Cosmos DB emulators.
const EmulatorKey = "C2y6yDjf5/R+ob0N8A7Cgv30VRDJIWEHLM+4QDU5DE2nQ9nDuVTqobD4b8mGGyPMbIZnqyMsEcaGQy67XIw/Jw=="

// Options configures a Server. The zero value uses the well-known key.
type Options struct {
	Key         string // account key in base64; EmulatorKey if empty
	Consistency string // default consistency level in the account document; Session if empty
	Endpoint    string // address in the account document; built from the request's Host if empty

	// TokenCheck validates a JSON web token for an audience such as https://localhost. A valid token grants all rights.
	// If nil, only tokens from the SDK's emulator test credential are accepted.
	TokenCheck func(token, audience string) (expires time.Time, err error)

	// ComputeGateway accepts item IDs that Azure's older routing gateway rejects in a path: those with slashes,
	// backslashes, number signs, percent escapes, trailing spaces or control characters. They are rejected by default
	// because clients reach the older gateway first.
	ComputeGateway bool

	// Committed is an optional callback for observing writes independently of clients. It receives every item change in
	// commit order, before any client can read it. It runs under the store's lock, so it must not call the server.
	Committed func(container string, versions []Version)

	// Partitions is the number of physical partitions of a new container: one if zero, at
	// most MaxPartitions. A container with a version 1 partition key always has one.
	Partitions int
}

// Version is the state of an item after a commit.
type Version struct {
	ID   string
	Text []byte // JSON including system properties, or nil if deleted; do not modify
}

// Server emulates one account. It is an http.Handler, needs no listener and starts no goroutines itself.
type Server struct {
	hub       *control.Hub
	options   Options
	signer    *signer // nil if the key is not base64
	store     *store
	transport *inprocess.RoundTripper
}

// New returns an empty in-memory account that uses the clock, rules, switches and event log of h.
func New(h *control.Hub, o Options) *Server { return serve(h, o, newStore(nil, h.Off)) }

func serve(h *control.Hub, o Options, held *store) *Server {
	if o.Key == "" {
		o.Key = EmulatorKey
	}
	if o.Consistency == "" {
		o.Consistency = "Session"
	}
	held.hub, held.committed = h, o.Committed
	// If the key is invalid, the signer is nil, and authorizeKey reports that when a request arrives.
	s := &Server{hub: h, options: o, store: held, signer: newSigner(o.Key)}
	s.transport = inprocess.Transport(s)
	return s
}

// Transport returns an in-process transport to the server, for use as ClientOptions.Transport in azcosmos.
func (s *Server) Transport() *inprocess.RoundTripper { return s.transport }

// ComputeGateway returns a handler for the same account that, like Azure's compute gateway, accepts item IDs with
// characters such as slashes. Its account document advertises the address that the client used.
func (s *Server) ComputeGateway() http.Handler {
	gateway := *s
	gateway.options.ComputeGateway = true
	gateway.options.Endpoint = ""
	return &gateway
}

// Close cancels calls made through Transport and waits for them. All other calls must already have returned. A call
// that is held by a fault rule with Late set ignores the cancellation, and returns when the control.Hub is closed.
func (s *Server) Close() error {
	s.transport.Close()
	if s.store.kept == nil {
		return nil
	}
	return s.store.kept.Close()
}

// call is the state of one request.
type call struct {
	request *http.Request
	target  target
	body    []byte
	op      control.Op

	// call.key parses the body to find the item ID for fault rules. These fields cache the result.
	item         *object // set only for a create or upsert
	itemErr      error
	batch        []operation
	batchFailure *failure
}

// header returns a request header. name must be in canonical form: unlike http.Header.Get, this skips the
// cost of canonicalising it.
func (c *call) header(name string) string { return headerOf(c.request, name) }

func headerOf(r *http.Request, name string) string {
	if all := r.Header[name]; len(all) > 0 {
		return all[0]
	}
	return ""
}

// minimal reports whether the client asked for write responses without a body.
func (c *call) minimal() bool { return strings.EqualFold(c.header("Prefer"), "return=minimal") }

// ServeHTTP handles one REST API request.
//
// A test can cut a client off with Hub.Isolate. ServeHTTP then sends no response, and waits for the client to
// disconnect. net/http detects a disconnect only after the body has been read, so the first check for isolation comes
// after reading the request. The second comes before responding. If a fault rule with Late set holds the request
// between the two checks, the request is applied even if its client is cut off, like a write that is already in flight.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := &call{request: r}
	c.op = control.Op{Service: "cosmos", Client: applicationID(r.UserAgent())}
	refusal := s.read(c)
	s.vanishIfIsolated(c)
	if refusal != nil {
		s.write(w, c, s.record(c, reply{failure: refusal}))
		return
	}
	before := s.hub.Before(r.Context(), c.op)
	if before.Kind != control.Proceed {
		s.write(w, c, s.record(c, decided(before, r)))
		return
	}
	rep := s.dispatch(c)
	s.awaitKept()
	after := s.hub.After(r.Context(), c.op)
	if after.Kind != control.Proceed {
		rep = decided(after, r)
	}
	s.vanishIfIsolated(c)
	s.write(w, c, rep)
}

// mostDrained is the maximum number of bytes read and discarded from an oversized request body.
const mostDrained = 64 << 20

// read reads, authorizes and validates the request, and fills in c. It returns the error response, if any.
func (s *Server) read(c *call) *failure {
	target, refusal := locate(c.request)
	target = s.store.resolveSelfLink(target)
	c.target = target
	c.op.Operation = target.operation(c.request)
	c.op.Entity = strings.ToLower(target.container)
	limit := int64(maxItem)
	if s.hub.Off("cosmos.size-limit") {
		limit = mostDrained
	}
	body, err := c.readBody(limit)
	if err == nil && int64(len(body)) > limit {
		// Drain the body, up to a limit: a client that is still sending would not receive the error response.
		_, err = io.CopyN(io.Discard, c.request.Body, mostDrained)
		if err == io.EOF { //nolint:errorlint // CopyN returns it unwrapped
			err = nil
		}
	}
	if err != nil {
		panic(http.ErrAbortHandler) // the client has disconnected
	}
	if refusal == nil {
		refusal = s.authorize(c.request, target)
	}
	if refusal == nil && int64(len(body)) > limit {
		refusal = refuse(http.StatusRequestEntityTooLarge, "Request size is too large: want at most %d bytes.", maxItem)
	}
	if refusal == nil {
		refusal = s.supported(c)
	}
	if refusal == nil && target.item != "" && !target.byRID && !s.options.ComputeGateway {
		refusal = routable(target.item)
	}
	c.body = body
	c.op.Body = body
	c.op.Key = c.key()
	return refusal
}

// readBody reads at most limit+1 bytes, so that the caller can detect an oversized body.
func (c *call) readBody(limit int64) ([]byte, error) {
	if length := c.request.ContentLength; 0 < length && length <= limit {
		body := make([]byte, length)
		_, err := io.ReadFull(c.request.Body, body)
		return body, err
	}
	return io.ReadAll(io.LimitReader(c.request.Body, limit+1))
}

// consistencyLevels are Azure's consistency levels, strongest first.
var consistencyLevels = []string{"Strong", "BoundedStaleness", "Session", "ConsistentPrefix", "Eventual"}

// ConsistencyLevels returns the valid values of Options.Consistency, strongest first.
func ConsistencyLevels() []string { return slices.Clone(consistencyLevels) }

// consistency returns the request's consistency level, which defaults to the account's.
func (s *Server) consistency(c *call) string {
	return cmp.Or(c.header("X-Ms-Consistency-Level"), s.options.Consistency)
}

// supported rejects an invalid consistency level and headers for unimplemented features. Headers that are
// only hints (priority, caching) are ignored.
func (s *Server) supported(c *call) *failure {
	if level := c.header("X-Ms-Consistency-Level"); level != "" {
		asked := slices.Index(consistencyLevels, level)
		switch {
		case asked < 0:
			return badRequest("The consistency level %q is not one of %s.", level, strings.Join(consistencyLevels, ", "))
		case asked < slices.Index(consistencyLevels, s.options.Consistency):
			return badRequest("ConsistencyLevel %s specified in the request is invalid when service is configured with consistency level %s. "+
				"Ensure the request consistency level is not stronger than the service consistency level.", level, s.options.Consistency)
		}
	}
	if directive := c.header("X-Ms-Indexing-Directive"); directive != "" && !strings.EqualFold(directive, "Default") && !strings.EqualFold(directive, "Include") {
		return notImplemented("the indexing directive " + directive)
	}
	for _, trigger := range [...]string{"X-Ms-Documentdb-Pre-Trigger-Include", "X-Ms-Documentdb-Post-Trigger-Include"} {
		if c.header(trigger) != "" {
			return notImplemented("triggers")
		}
	}
	return nil
}

// key returns the item ID that fault rules match on. For a batch, it is the ID of the first operation. If the body
// cannot be parsed, key saves the error in c. That error is reported later, so that a fault rule can still act on the
// request first.
func (c *call) key() string {
	switch c.op.Operation {
	case "create", "upsert":
		if c.item, c.itemErr = parseObject(c.body); c.itemErr == nil {
			return strings.Clone(c.item.text("id")) // so that the event log does not retain the whole body
		}
	case "batch":
		if c.batch, c.batchFailure = parseBatch(c.body); c.batchFailure == nil {
			return strings.Clone(c.batch[0].id)
		}
	}
	return c.target.item
}

// vanishIfIsolated simulates a network partition. If a test has isolated the client (control.Hub.Isolate), it sends
// no response, waits until the client gives up, and aborts the handler.
func (s *Server) vanishIfIsolated(c *call) {
	if s.hub.Isolated(c.op.Client) {
		vanish(c.request)
	}
}

func vanish(r *http.Request) {
	<-r.Context().Done()
	panic(http.ErrAbortHandler)
}

// decided converts a fault rule's decision to an error response, or aborts the connection.
func decided(d control.Decision, r *http.Request) reply {
	switch d.Kind {
	case control.Answer:
		status := cmp.Or(d.Status, http.StatusInternalServerError)
		code, substatus := condition(status, d.Condition)
		message := cmp.Or(d.Description, "Response injected by an emulator fault rule.")
		return reply{failure: &failure{status, substatus, message}, code: code, retryAfter: d.RetryAfter}
	case control.Silence:
		vanish(r)
	}
	panic(http.ErrAbortHandler)
}

// dispatch routes a request to its handler. When it returns, the request has been applied and recorded in the
// event log, in commit order.
func (s *Server) dispatch(c *call) reply {
	switch c.op.Operation {
	case "account":
		if c.request.Method != http.MethodGet {
			return s.record(c, reply{failure: notAllowed(c)})
		}
		return s.record(c, reply{status: http.StatusOK, body: s.account(c.request)})
	case "read", "create", "upsert", "replace", "patch", "delete":
		if !methodFits(c) {
			return s.record(c, reply{failure: notAllowed(c)})
		}
		return s.serveItem(c)
	case "batch":
		return s.serveBatch(c)
	case "query":
		return s.serveQuery(c)
	case "change-feed":
		return s.serveFeed(c)
	}
	switch c.target.resourceType {
	case "dbs":
		return s.serveDatabases(c)
	case "colls":
		return s.serveContainers(c)
	case "pkranges":
		return s.serveRanges(c)
	}
	return s.serveOffers(c)
}

// methodFits reports whether a read, create or upsert uses the right HTTP method. The check is needed because
// target.operation classifies a request with an unrecognised method as one of these operations.
func methodFits(c *call) bool {
	switch c.op.Operation {
	case "read":
		return c.request.Method == http.MethodGet
	case "create", "upsert":
		return c.request.Method == http.MethodPost
	}
	return true
}

func notAllowed(c *call) *failure {
	return refuse(http.StatusMethodNotAllowed, "%s is not a method of %s.", c.request.Method, c.request.URL.EscapedPath())
}

// clock returns the emulator's time and the TTL features that are on. A test can switch off each feature: expiry
// itself, an item's own TTL, and the TTL -1 (never expire). The argument names one more switch, such as
// "cosmos.ttl-read", which disables expiry only for the calling operation.
func (s *Server) clock(rule string) clock {
	return clock{
		seconds: s.hub.Now().Unix(), expiry: !s.hub.Off("cosmos.ttl") && !s.hub.Off(rule),
		own: !s.hub.Off("cosmos.ttl-item"), never: !s.hub.Off("cosmos.ttl-never"),
	}
}

// record finalises the response's status and charge, and adds the request to the event log. Writes call it
// under the store's lock, so their events are in commit order.
func (s *Server) record(c *call, rep reply) reply {
	if rep.failure != nil {
		rep.status = rep.failure.status
	}
	rep.charge = s.consistent(c, max(rep.charge, leastCharge))
	s.hub.Record(control.Event{
		Service: "cosmos", Kind: "request",
		Operation: c.op.Operation, Entity: c.op.Entity, Client: c.op.Client, Key: c.op.Key,
		Method: c.request.Method, Path: c.target.path, Status: rep.status, Charge: rep.charge, Examined: rep.examined,
		ETagBefore: rep.before, ETagAfter: rep.after, BodyStatus: rep.bodyStatus,
	})
	return rep
}
