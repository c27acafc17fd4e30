package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
)

// rival is one of the two tasks, or noRival in an item that does not exist.
type rival uint8

const (
	rivalA rival = iota
	rivalB
	noRival
)

var (
	rivalNames = []string{"A", "B", ""}
	accounts   = []string{"account 1", "account 2"} // the exclusive keys; each is also the fingerprint of its payload
	keyHashes  = []string{exclusive.Hash(accounts[0]), exclusive.Hash(accounts[1])}
)

// keyDelivery describes one delivery of a task's message.
type keyDelivery struct {
	task     rival
	account  uint8
	plain    bool // the worker's handler lacks the option
	retry    bool // the message is a scheduled retry, so a waiter first only reads
	overdue  bool // a wait for the key has reached its deadline
	lateness lateness
	lapsed   bool // the message has expired
	replay   bool
	asserted bool
	repair   bool
}

// keyVerb is a kind of request. The zero value means that the delivery has ended.
type keyVerb uint8

const (
	readsClaim keyVerb = iota + 1
	writesClaim
	readsItem
	writesItem
	deletesItem
	callsStep
	pollsStep
	deadLettersExpired
)

// keyRequest is a worker's request, without its ETag and other unique values.
type keyRequest struct {
	verb    keyVerb
	task    rival // whose claim is read or written, or whom the item is to name
	account uint8
	primary bool
	creates bool
	newest  bool          // a write's ETag is the last that the worker has received for the document
	seizes  bool          // the written claim names this worker as its owner
	version *claimVersion // the written claim
	step    string
}

func (r keyRequest) calls() bool { return r.verb == callsStep || r.verb == pollsStep }

func (r keyRequest) String() string {
	verb := [...]string{"ends", "reads the claim of", "writes the claim of", "reads the item of", "writes the item of", "deletes the item of", "calls", "polls", "dead-letters an expired message for"}[r.verb]
	switch r.verb {
	case readsClaim:
		return verb + " " + rivalNames[r.task]
	case writesClaim:
		return fmt.Sprint(verb, " ", rivalNames[r.task], ": ", r.version.key)
	case callsStep, pollsStep:
		return verb + " " + r.step
	}
	return verb + " " + accounts[r.account]
}

// keyResponse is what a worker gets for a request.
type keyResponse struct {
	err     error
	applied bool          // a write is stored, even if err is set
	version *claimVersion // nil if the claim does not exist
	aged    bool
	owned   bool // the claim has this worker's owner and nonce
	holder  rival
	outcome handler.Kind
}

// keyNode is a worker that is about to make a request. A goroutine cannot be copied with a state, so the search finds
// each next request by handling the message again with the recorded responses.
type keyNode struct {
	keyDelivery
	id       int
	request  keyRequest
	past     []keyResponse
	memory   keyMemory
	acquired bool
	next     map[keyResponse]*keyNode
}

// keyMemory is what decides a worker's later requests. A confirmed write makes the responses before it irrelevant, so
// workers with different pasts share a node.
type keyMemory struct {
	keyDelivery
	written    *claimVersion
	tookItem   bool
	afterwards string // the responses since the last confirmed write
}

// after returns the node that follows a response, or nil if the delivery ends.
func (x *keySearch) after(n *keyNode, r keyResponse) *keyNode {
	next, known := n.next[r]
	if known {
		return next
	}
	m, asked, past := n.memory, n.request, append(slices.Clip(n.past), r)
	switch {
	case asked.verb == writesClaim && asked.seizes && r.err == nil:
		m.keyDelivery = keyDelivery{task: n.task, account: n.account, plain: n.plain, lapsed: n.lapsed, overdue: n.overdue && !m.tookItem, lateness: n.lateness}
		m.written, m.afterwards = asked.version, x.nextRequest(n.keyDelivery, past).String()
	case n.freesExpiredKey() && r.err != nil && !errors.Is(r.err, message.ErrRefused): // each round of the update is like the second
		m.afterwards = "another update;"
	case asked.verb == writesItem && r.err == nil:
		m.tookItem, m.overdue, m.afterwards = true, false, "taken;"
	case asked.verb == writesItem && !errors.Is(r.err, message.ErrRefused): // each round of Take is like the second
		m.afterwards = "another round;"
	case asked.verb == readsClaim && asked.task != n.task && r.err == nil: // only what the worker concludes matters
		m.afterwards += fmt.Sprint(x.nextRequest(n.keyDelivery, past), ";")
	default:
		m.afterwards += fmt.Sprintf("%v %v %p %v %v %d %d;", r.err, r.applied, r.version, r.aged, r.owned, r.holder, r.outcome)
	}
	n.next[r] = x.node(n.keyDelivery, m, past)
	return n.next[r]
}

func (x *keySearch) node(d keyDelivery, m keyMemory, past []keyResponse) *keyNode {
	n, known := x.nodes[m]
	if known {
		return n
	}
	if request := x.nextRequest(d, past); request.verb != 0 {
		n = &keyNode{d, len(x.nodes) + 1, request, past, m, m.written != nil, map[keyResponse]*keyNode{}}
	}
	x.nodes[m] = n
	return n
}

func (x *keySearch) nextRequest(d keyDelivery, past []keyResponse) keyRequest {
	p := &keyProcess{keyDelivery: d, search: x, past: past}
	p.deliver()
	return p.request
}

// keyProcess is a worker during one delivery, with its Cosmos DB and its downstream. It answers the first requests from
// past, records the next, and then ends the delivery with errors.
type keyProcess struct {
	keyDelivery
	search *keySearch
	past   []keyResponse

	answered            int
	request             keyRequest
	own                 claim.Claim // its last write that was applied
	claimETag, itemETag claim.ETag
}

func (p *keyProcess) ask(r keyRequest) (keyResponse, claim.ETag) {
	if p.answered == len(p.past) {
		if p.request = cmp.Or(p.request, r); r.verb == readsClaim { // a lease would repeat a refused read
			return keyResponse{}, ""
		}
		return keyResponse{err: message.ErrRefused, outcome: handler.NotApplied}, ""
	}
	p.answered++
	return p.past[p.answered-1], claim.ETag(strconv.Itoa(p.answered))
}

func (p *keyProcess) Record(id string) claim.Record {
	return &keyRecord{process: p, task: rival(slices.Index(rivalNames, id))}
}

type keyRecord struct {
	claim.Attachments
	process *keyProcess
	task    rival
	primary *claim.Stored // what Exists has found; the session token keeps the next read from being older
}

func (r *keyRecord) read(primary bool) (claim.Stored, error) {
	p := r.process
	response, etag := p.ask(keyRequest{verb: readsClaim, task: r.task, primary: primary})
	if response.err != nil || response.version == nil {
		return claim.Stored{}, cmp.Or(response.err, message.ErrNotFound)
	}
	s := response.version.stored(response.aged)
	if s.ETag = etag; r.task == p.task {
		p.claimETag = etag
	} else if alter := p.search.mutant.holder; alter != nil {
		alter(&s)
	}
	if c := &s.Claim; response.owned {
		c.Owner, c.Fence, c.Nonce, c.Attempts, c.Run = p.own.Owner, p.own.Fence, p.own.Nonce, p.own.Attempts, p.own.Run
		c.Workflow, c.Waiting, c.Exclusion.Wait, c.Replays = p.own.Workflow, p.own.Waiting, p.own.Exclusion.Wait, p.own.Replays
	}
	return s, nil
}

func (r *keyRecord) Read(context.Context) (claim.Stored, error) {
	if s := r.primary; s != nil {
		r.primary = nil
		return *s, nil
	}
	return r.read(false)
}

func (r *keyRecord) Exists(context.Context) (bool, error) {
	s, err := r.read(true)
	if s.ETag != "" {
		r.primary = &s
	} else if errors.Is(err, message.ErrNotFound) {
		err = nil
	}
	return s.ETag != "", err
}

func (r *keyRecord) Create(ctx context.Context, c claim.Claim) (claim.ETag, error) {
	return r.Replace(ctx, c, "")
}

func (r *keyRecord) Replace(_ context.Context, c claim.Claim, unchanged claim.ETag) (claim.ETag, error) {
	p := r.process
	request := keyRequest{verb: writesClaim, task: r.task, creates: unchanged == "", newest: unchanged == p.claimETag, seizes: c.Owner != ""}
	if p.answered == len(p.past) && p.request.verb == 0 {
		request.version = p.search.version(c)
	}
	response, etag := p.ask(request)
	if response.applied {
		p.own = c
	}
	if response.err == nil {
		p.claimETag = etag
	}
	return etag, response.err
}

func (*keyRecord) Delete(context.Context, claim.ETag) error { panic("this search has no placeholders") }

func accountOf(hash string) uint8 { return uint8(slices.Index(keyHashes, hash)) }

func (p *keyProcess) Read(_ context.Context, key string, primary bool) (exclusive.Item, error) {
	response, etag := p.ask(keyRequest{verb: readsItem, account: accountOf(key), primary: primary})
	if response.err != nil || response.holder == noRival {
		return exclusive.Item{}, response.err
	}
	p.itemETag = etag
	return exclusive.Item{Holder: rivalNames[response.holder], Since: p.takenAt(), ETag: etag}, nil
}

func (p *keyProcess) Write(_ context.Context, key string, item exclusive.Item) (claim.ETag, error) {
	holder := rival(slices.Index(rivalNames, item.Holder))
	response, etag := p.ask(keyRequest{verb: writesItem, task: holder, account: accountOf(key), creates: item.ETag == "", newest: item.ETag == p.itemETag})
	if response.err == nil {
		p.itemETag = etag
	}
	return etag, response.err
}

func (p *keyProcess) Delete(_ context.Context, key string, unchanged claim.ETag) error {
	response, _ := p.ask(keyRequest{verb: deletesItem, task: noRival, account: accountOf(key), newest: unchanged == p.itemETag})
	return response.err
}

// The steps of the handlers. Only stepOnce and stepTry lack an idempotency key.
const (
	stepRead  = "read"
	stepFirst = "first"
	stepLast  = "last"
	stepOnce  = "once"
	stepTry   = "try"
	stepAsync = "async" // may be accepted as an operation

	stepContinue = "continue" // not a step: the workflow starts its next round with the steps that follow
)

func (p *keyProcess) step(name string) handler.Step {
	request := func(verb keyVerb) handler.Func {
		return func(context.Context, handler.Call) handler.Outcome {
			response, _ := p.ask(keyRequest{verb: verb, step: name})
			o := handler.Outcome{Kind: response.outcome, Retry: handler.Final, Operation: handler.Operation{Ref: "operation"}}
			if o.Kind == handler.Unknown && verb == callsStep {
				o.Retry = handler.Free
			}
			return o
		}
	}
	step := familyStep(name, name != stepOnce && name != stepTry, request(callsStep))
	step.Try = name == stepTry
	if step.ReadOnly = name == stepRead; name == stepAsync {
		step.Poll = request(pollsStep)
	}
	return step
}

func (p *keyProcess) handler() *handler.Handler {
	h, names := &handler.Handler{Deadline: time.Hour, Retry: handler.RetryPolicy{Attempts: 1, BackoffMax: time.Second}}, []string{stepLast}
	if p.task == rivalA {
		names = p.search.steps
	}
	for _, name := range names {
		h.Steps = append(h.Steps, p.step(name))
	}
	if steps := h.Steps; names[0] == stepRead || names[0] == stepTry {
		h.Steps, h.Workflow = nil, func(ask handler.Ask, c handler.Call) (handler.Outcome, error) {
			for _, step := range stepsOfRound(steps, c) {
				if rejection := ask(requestFor(step)).Rejection; rejection != nil {
					return handler.Outcome{}, rejection
				}
			}
			return outcomes[succeeded], nil
		}
	}
	if !p.plain {
		h.Exclusive = func(context.Context, handler.Call) (string, error) {
			if p.search.emptyKey && p.task == rivalA {
				return "", nil
			}
			return accounts[p.account], nil
		}
	}
	return h
}

func (p *keyProcess) decode(context.Context, delivery.Delivery) (worker.Task, error) {
	end := at(0).Add(message.TaskLifetime)
	t := worker.Task{Source: claim.ExistingQueue, Fingerprint: accounts[p.account], Origin: &claim.Origin{}, Replayed: p.replayRecord(), Task: message.Task{
		ExecutionID: rivalNames[p.task], Type: "change", Deadline: end, NotAfter: end, Run: 1, Asserted: p.asserted,
	}}
	if p.replay {
		t.Run = 2
	}
	if p.repair {
		t.Repair = &claim.Repair{}
	}
	return t, nil
}

func (p *keyProcess) deliver() {
	claims := &claim.Manager{Store: p, Timeout: time.Second, Policy: keyPolicy}
	w := &worker.Worker{
		Decode: p.decode, Claims: claims, ExclusiveKeys: &exclusive.Keys{Store: p, Claims: claims}, Handlers: map[string]*handler.Handler{"change": p.handler()},
		KeyWindowMargin: time.Minute, CleanupTimeout: time.Minute, Log: slog.New(slog.DiscardHandler),
	}
	d := delivery.Delivery{Count: 2, LockedAt: p.now(), Received: time.Now()}
	if d.OriginalEnqueuedAt = at(0); p.retry {
		d.OriginalID = "original"
	}
	if p.lapsed {
		d.ExpiresAt = d.LockedAt
	}
	if w.Handle(p.search.t.Context(), d).Reason == message.MessageExpired {
		p.ask(keyRequest{verb: deadLettersExpired, account: p.account})
	}
	if p.answered < len(p.past) {
		p.search.t.Errorf("the worker is not deterministic: it made %d requests, and now %d", len(p.past), p.answered)
	}
}
