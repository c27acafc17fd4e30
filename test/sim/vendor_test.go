package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/emulator/downstream"
	"oneeffect/internal/call/httpcall"
)

// behaviour is what the downstream does with one request.
type behaviour string

// These failures occur before the downstream looks up the idempotency key, so they can also hit a repeated
// request.
const (
	breaksBefore behaviour = "vendor: breaks the connection"
	throttles    behaviour = "vendor: 429 with Retry-After"
	unavailable  behaviour = "vendor: 503"
	forbids      behaviour = "vendor: 403"
	unauthorised behaviour = "vendor: 401"
)

// These are the JSON responses of a gateway in front of the downstream. Only gatewayTimesOut lets the request through.
// The others reject it before the downstream sees it, even if its idempotency key already has a stored response.
const (
	gatewayFails       behaviour = "gateway: 502"
	gatewayUnavailable behaviour = "gateway: 503"
	gatewayThrottles   behaviour = "gateway: 429"
	gatewayTimesOut    behaviour = "gateway: 504 with an error field after the effect"
)

// These behaviours apply only to a request whose idempotency key has no stored response.
const (
	succeeds       behaviour = "vendor: succeeds"
	succeedsSlowly behaviour = "vendor: succeeds slowly"
	breaksAfter    behaviour = "vendor: applies and breaks the connection"
	landsLate      behaviour = "vendor: breaks the connection and applies later"
	hangs          behaviour = "vendor: applies and does not respond"
	failsBefore    behaviour = "vendor: 500"
	failsAfter     behaviour = "vendor: applies and responds 500"
	storesFailure  behaviour = "vendor: applies and stores a 500"
	storesDecline  behaviour = "vendor: stores a 402"
	operationFails behaviour = "vendor: the operation fails"
	conflicts      behaviour = "vendor: rejects with a 409"
	gatewayRepeats behaviour = "gateway: passes on the 409 for its own repeat"
)

// A simulation never scripts these responses. The fake downstream gives them when an idempotency key repeats, or during
// an outage.
const (
	keyInUse behaviour = "vendor: 409 for a key in use"
	repeats  behaviour = "vendor: repeats a stored response"
	isDown   behaviour = "vendor: outage"
)

var gatewayBehaviours = []behaviour{breaksBefore, throttles, unavailable, forbids, unauthorised, gatewayFails, gatewayUnavailable, gatewayThrottles}

// mishap is one scripted response of the downstream. Depending on Does, the field Takes is the delay of the
// response, the duration of the polled operation, or the Retry-After.
type mishap struct {
	Does  behaviour
	Takes time.Duration
}

// vendorOutage takes one endpoint down.
type vendorOutage struct {
	Feature, Step string
	Status        int // the HTTP status during the outage; 0 refuses connections
	From, Until   time.Duration

	Takes       time.Duration // the delay of each response
	Slot        string        // if set, the outage affects only this worker and its replacements
	Tenant      string        // if set, the outage affects only this tenant's calls
	RetryAfter  bool          // each response has a Retry-After until the end of the outage
	HidesHealth bool          // the health check still passes during the outage
}

// response returns the response to a request during the outage, given the time since the simulation started.
func (o vendorOutage) response(since time.Duration) vendorResponse {
	r := vendorResponse{status: o.Status, after: o.Takes}
	if o.RetryAfter {
		r.header = http.Header{"Retry-After": {fmt.Sprint(int((o.Until-since)/second) + 1)}}
	}
	return r
}

// visit records one downstream request of any kind (call, poll, lookup or health check), with its response.
type visit struct {
	worker, task    string
	step            vendorStep
	kind            string // visitCall, visitPoll, visitHealth, or "" for a lookup
	sent, responded time.Time
	status          int
	did             behaviour
}

const visitCall, visitPoll, visitHealth = "call", "poll", "health check"

const keyWindow = 24 * time.Hour

// ledgerEntry is one effect that the downstream has applied. It is recorded at once, but may become visible to
// lookups and operators only later.
type ledgerEntry struct {
	step    string
	item    int
	visible time.Time
	byHand  bool
	seq     uint64 // the position of the event log when the effect was recorded
}

// arrival records one request that asks the downstream to apply an effect.
type arrival struct {
	step string // the endpoint's name or, in a workflow, the step's unique name
	at   time.Time
	seq  uint64 // the position of the event log when the request was sent
	vendorRequest
	did behaviour
}

type vendorResponse struct {
	status  int // the HTTP status; 0 breaks the connection instead
	after   time.Duration
	header  http.Header
	body    vendorResult
	gateway downstream.GatewayBody // if set, the response comes from a simulated API gateway
}

type storedResponse struct {
	vendorResponse
	at, inUseUntil time.Time
}

type vendorOperation struct {
	result vendorResult
	ends   time.Time
}

// vendor is the downstream of a simulation. It is a net/http server on in-memory connections, so clients reuse
// connections and resend as they do on a network.
type vendor struct {
	hub      *control.Hub
	witness  *witness
	count    func(string)
	tasks    map[string]*taskSpec
	outages  []vendorOutage
	actedOn  func(feature string, tasks ...string)
	started  time.Time
	server   http.Server
	accepted chan net.Conn
	closed   chan struct{}

	mu         sync.Mutex
	scripts    map[string][]mishap // the scripted responses that are not used yet, by effectID
	keys       map[string]storedResponse
	operations []vendorOperation
	ledger     map[string][]ledgerEntry // the applied effects, by task
	arrivals   map[string][]arrival     // by task id: the received requests that asked the downstream to apply an effect
	// sent holds the MessageIds of sends to outgoingQueue: true if the message is enqueued, false if a fault has hit
	// its send and it has not arrived. The map is nil if the simulation has no such queue.
	sent      map[string]bool
	read      uint64               // the last event that readOutgoing has seen
	jumped    time.Duration        // the sum of the emulators' clock jumps that readOutgoing has seen
	responded map[string]time.Time // for each task, when the last response to a call, poll or lookup was sent
	visits    []visit

	minAttempts map[string]int // by idempotency key: the first attempt that may still apply it; see transact
}

func effectID(task, step string, item int) string { return fmt.Sprintf("%s.%s.%d", task, step, item) }

func newVendor(s *simulation) *vendor {
	v := &vendor{
		hub: s.hub, witness: s.h.witness, count: s.count, actedOn: s.actedOn, tasks: s.plan.Specs, outages: s.plan.Outages, started: time.Now(), accepted: make(chan net.Conn), closed: make(chan struct{}),
		scripts: map[string][]mishap{}, keys: map[string]storedResponse{}, minAttempts: map[string]int{},
		ledger: map[string][]ledgerEntry{}, arrivals: map[string][]arrival{}, responded: map[string]time.Time{},
	}
	for id, script := range s.plan.Scripts {
		v.scripts[id] = script
	}
	v.server.Handler = v
	go func() { _ = v.server.Serve(v) }() // Serve returns when the server is closed
	return v
}

// Accept, Addr and Close implement net.Listener for v.server.
func (v *vendor) Accept() (net.Conn, error) {
	select {
	case conn := <-v.accepted:
		return conn, nil
	case <-v.closed:
		return nil, net.ErrClosed
	}
}

func (v *vendor) Addr() net.Addr { return &net.UnixAddr{Name: "vendor"} }

func (v *vendor) Close() error {
	close(v.closed)
	return nil
}

// workerConn reports the calling worker as its remote address.
type workerConn struct {
	net.Conn
	worker string
}

func (c workerConn) RemoteAddr() net.Addr { return &net.UnixAddr{Name: c.worker} }

// transport returns the product's default transport, connected to the downstream.
func (v *vendor) transport(worker string) *http.Transport {
	t := httpcall.NewPool(4)
	t.Proxy = nil
	t.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		if outage, down := v.outageAt(address, worker); down && outage.Status == 0 {
			v.count(string(isDown))
			return nil, refused
		}
		client, server := net.Pipe()
		select {
		case v.accepted <- workerConn{server, worker}:
			return client, nil
		case <-v.closed:
			return nil, refused
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return t
}

func stepAt(host string) vendorStep {
	name, _, _ := strings.Cut(host, ".")
	if i := slices.IndexFunc(vendorSteps, func(s vendorStep) bool { return s.name == name }); i >= 0 {
		return vendorSteps[i]
	}
	panic("the vendor has no host " + host)
}

func (v *vendor) outageAt(host, worker string) (outage vendorOutage, down bool) {
	for _, o := range v.outages {
		if since := time.Since(v.started); stepAt(host).name == o.Step && since >= o.From && since < o.Until && cmp.Or(o.Slot, slotOf(worker)) == slotOf(worker) {
			return o, true
		}
	}
	return outage, false
}

func (v *vendor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var request vendorRequest
	body, err := io.ReadAll(r.Body)
	if err != nil || v.hub.Isolated(r.RemoteAddr) || r.Method == http.MethodPost && json.Unmarshal(body, &request) != nil {
		panic(http.ErrAbortHandler)
	}
	response := v.respondByRules(r, request)
	select {
	case <-time.After(response.after):
	case <-r.Context().Done():
		return
	}
	if response.status == 0 {
		panic(http.ErrAbortHandler)
	}
	if response.gateway != "" {
		downstream.GatewayError{Status: response.status, Body: response.gateway}.Write(w)
		return
	}
	if stepAt(r.Host).reportsError(response.status) {
		response.body.Error = http.StatusText(response.status)
	}
	for name, values := range response.header {
		w.Header()[name] = values
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(response.status)
	_ = json.NewEncoder(w).Encode(response.body) // fails harmlessly if the client has disconnected
}

// respond handles a downstream request. If a fault rule has intercepted it, the fault determines the response, and
// nothing is applied.
func (v *vendor) respond(r *http.Request, request vendorRequest, sent moment, fault control.Decision) (response vendorResponse) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.readOutgoing()
	step, key, did := stepAt(r.Host), r.Header.Get("Idempotency-Key"), succeeds
	outage, down := v.outageAt(r.Host, r.RemoteAddr)
	down = down && (outage.Tenant == "" || outage.Tenant == tenantOf(request.For))
	var operation int
	switch _, err := fmt.Sscanf(r.URL.Path, "/operations/%d", &operation); {
	case fault.Kind != control.Proceed:
		did, response = faultyResponse(fault)
	case down && (!outage.HidesHealth || r.URL.Path != "/health"):
		did, response = isDown, outage.response(time.Since(v.started))
		v.actedOn(outage.Feature, request.For)
	case r.Header.Get(attemptHeader) != "":
		attempt, _ := strconv.Atoi(r.Header.Get(attemptHeader))
		did, response = v.transact(key, attempt, request)
	case r.Method == http.MethodPost:
		did, response = v.post(step, key, request)
	case r.URL.Path == "/effects":
		response = v.lookUp(step, r.URL.Query().Get("for"), r.URL.Query().Get("id"))
	case err == nil:
		response = vendorResponse{status: http.StatusOK, body: v.operations[operation].result}
		request.For, _, _ = strings.Cut(response.body.ID, ".")
		if time.Now().Before(v.operations[operation].ends) {
			response.body.Status = "Running"
		}
	default:
		response.status = http.StatusOK // the health check
	}
	if r.Method == http.MethodPost {
		v.arrived(arrival{cmp.Or(request.Name, step.name), sent.at, sent.seq, request, did})
	}
	v.responded[cmp.Or(request.For, r.URL.Query().Get("for"))] = time.Now().Add(response.after)
	v.visits = append(v.visits, visit{r.RemoteAddr, request.For, step, visitKind(r), sent.at, time.Now().Add(response.after), response.status, did})
	v.count(string(did))
	v.hub.Record(control.Event{
		Service: "vendor", Kind: string(did), Client: r.RemoteAddr, CorrelationID: request.For, Key: key,
		Method: r.Method, Path: step.name + r.URL.Path, Status: response.status, Effects: len(v.ledger[request.For]),
	})
	return response
}

func visitKind(r *http.Request) string {
	switch {
	case r.Method == http.MethodPost:
		return visitCall
	case r.URL.Path == "/health":
		return visitHealth
	case strings.HasPrefix(r.URL.Path, "/operations/"):
		return visitPoll
	}
	return ""
}

// visited returns the selected requests, in the order of sending.
func (v *vendor) visited(selected func(visit) bool) []visit {
	v.mu.Lock()
	defer v.mu.Unlock()
	all := slices.DeleteFunc(slices.Clone(v.visits), func(r visit) bool { return !selected(r) })
	slices.SortStableFunc(all, func(a, b visit) int { return a.sent.Compare(b.sent) })
	return all
}

// lookUp responds to a lookup. The response has the effect's id if the effect is visible by now, and otherwise an
// empty id.
func (v *vendor) lookUp(step vendorStep, task, id string) vendorResponse {
	if !slices.ContainsFunc(v.ledger[task], func(e ledgerEntry) bool {
		return effectID(task, step.name, e.item) == id && e.step == step.name && !e.visible.After(time.Now())
	}) {
		id = ""
	}
	return vendorResponse{status: http.StatusOK, body: vendorResult{ID: id}}
}

// post handles a POST, which asks the downstream to apply an effect. It uses the next response that is scripted for
// that effect, if there is one.
func (v *vendor) post(step vendorStep, key string, request vendorRequest) (behaviour, vendorResponse) {
	id, next := effectID(request.For, step.name, request.Item), mishap{Does: succeeds, Takes: 10 * time.Second}
	if t := v.tasks[request.For]; t != nil && t.Slow {
		next = mishap{succeedsSlowly, 5 * time.Second}
	}
	if len(v.scripts[id]) > 0 {
		next = v.scripts[id][0]
	}
	stored, known := v.keys[key]
	if known && time.Since(stored.at) < step.keyWindow() && !slices.Contains(gatewayBehaviours, next.Does) {
		if time.Now().Before(stored.inUseUntil) {
			return keyInUse, vendorResponse{status: http.StatusConflict}
		}
		stored.header = http.Header{"Idempotent-Replayed": {"true"}, "Operation-Location": stored.header["Operation-Location"]}
		return repeats, stored.vendorResponse
	}
	v.scripts[id] = v.scripts[id][min(1, len(v.scripts[id])):]
	store := func(r vendorResponse, inUse time.Duration) vendorResponse {
		if step.idempotent {
			v.keys[key] = storedResponse{r, time.Now(), time.Now().Add(inUse)}
		}
		return r
	}
	apply := func() vendorResponse { return v.apply(step, request, next) }
	var response vendorResponse
	switch next.Does {
	case breaksBefore:
	case throttles:
		response = vendorResponse{status: http.StatusTooManyRequests, header: http.Header{"Retry-After": {fmt.Sprint(int(next.Takes.Seconds()))}}}
	case unavailable:
		response.status = http.StatusServiceUnavailable
	case forbids:
		response.status = http.StatusForbidden
	case unauthorised:
		response.status = http.StatusUnauthorized
	case gatewayFails:
		response = vendorResponse{status: http.StatusBadGateway, gateway: downstream.GatewayJSON}
	case gatewayUnavailable:
		response = vendorResponse{status: http.StatusServiceUnavailable, gateway: downstream.GatewayJSON}
	case gatewayThrottles:
		response = vendorResponse{status: http.StatusTooManyRequests, gateway: downstream.GatewayJSON}
	case gatewayTimesOut:
		store(apply(), 0)
		response = vendorResponse{status: http.StatusGatewayTimeout, gateway: downstream.GatewayJSONError}
	case gatewayRepeats:
		store(apply(), next.Takes)
		fallthrough
	case conflicts:
		response.status = http.StatusConflict
	case failsBefore:
		response.status = http.StatusInternalServerError
	case storesDecline:
		response = store(vendorResponse{status: http.StatusPaymentRequired}, 0)
	case storesFailure:
		apply()
		response = store(vendorResponse{status: http.StatusInternalServerError}, 0)
	case failsAfter:
		store(apply(), 0)
		response.status = http.StatusInternalServerError
	case breaksAfter, landsLate:
		store(apply(), next.Takes)
	case hangs:
		store(apply(), next.Takes)
		response.after = 2 * step.callTimeout()
	case succeedsSlowly:
		response = store(apply(), next.Takes)
		response.after = next.Takes
	default:
		response = store(apply(), 0)
	}
	return next.Does, response
}

// apply records a request's effect and returns the success response. For a polled step it also starts the operation.
func (v *vendor) apply(step vendorStep, request vendorRequest, m mishap) vendorResponse {
	result := vendorResult{ID: effectID(request.For, step.name, request.Item), Status: "Succeeded"}
	result.Pad = v.tasks[request.For].padding(result.ID, request.Rev)
	entry := ledgerEntry{step: step.name, item: request.Item, visible: time.Now(), seq: v.hub.Last()}
	if step.polled || m.Does == landsLate {
		entry.visible = entry.visible.Add(m.Takes)
	}
	if m.Does == operationFails {
		result.Status = "Failed"
	} else {
		v.ledger[request.For] = append(v.ledger[request.For], entry)
	}
	if !step.polled {
		return vendorResponse{status: http.StatusCreated, body: result}
	}
	v.operations = append(v.operations, vendorOperation{result, entry.visible})
	return vendorResponse{status: http.StatusAccepted, header: http.Header{"Operation-Location": {fmt.Sprint("/operations/", len(v.operations)-1)}}}
}

// entries returns a task's effects, including those that a search of the downstream would not find yet.
func (v *vendor) entries(task string) []ledgerEntry {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.readOutgoing()
	return slices.Clone(v.ledger[task])
}

func (v *vendor) requests(task string) []arrival {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.readOutgoing()
	return slices.Clone(v.arrivals[task])
}

// shows reports whether an operator who checks the downstream now would find the given effect.
func (v *vendor) shows(task, step string, item int) bool {
	return slices.ContainsFunc(v.entries(task), func(e ledgerEntry) bool { return e.step == step && e.item == item && !e.visible.After(time.Now()) })
}

// missing returns the indexes of the step's effects that an operator would not find in the downstream now. A step has
// step.items effects.
func (v *vendor) missing(task string, step vendorStep) (items []int) {
	for item := range step.items {
		if !v.shows(task, step.name, item) {
			items = append(items, item)
		}
	}
	return items
}

// finishByHand applies the effects that a step still lacks, as an operator does in the downstream's portal.
func (v *vendor) finishByHand(task string, step vendorStep) {
	items := v.missing(task, step)
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, item := range items {
		v.ledger[task] = append(v.ledger[task], ledgerEntry{step: step.name, item: item, visible: time.Now(), byHand: true})
	}
}
