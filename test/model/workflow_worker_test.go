package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
)

// The model checker for workflows runs the real worker.Worker.Handle. Handle's next request depends only on its message
// and on the responses so far, so the possible sequences of responses form a tree. To find the request at a new node,
// the checker runs Handle again and feeds it the responses on the path to that node.

// node identifies the sequence of responses that a worker has received so far, as an index into the tree of all such
// sequences. 0 is an idle worker.
type node int32

// branch is the edge that leads to a node in the tree of a worker's possible requests. For a root it has the
// delivered message. For any other node it has the parent, and the response to the parent's request.
type branch struct {
	parent   node
	response response

	message  flowMessage
	function uint8
	hour     uint8 // the broker's time, for the whole delivery
}

// request is what a worker does next.
type request struct {
	kind     requestKind
	repeated bool // the workflow function has received the same signal twice
	waited   bool // the workflow function has reached a wait for a signal

	condition, next version  // for a write: the expected and the new version; next.expired is not set
	function        uint8    // for a write: the index of the workflow function that makes it
	step            flowStep // for a call or lookup: its step
	keyOf           flowStep // for a call: the step whose idempotency key it carries
	keyRun          uint8    // for a call: the run number in that key (journal.Journal.KeyRun)

	action  delivery.Action // for a settlement: what happens to the message
	due     uint8           // for a settlement: the hour for which the retry message is scheduled
	resumes bool            // for a settlement: the retry message continues a workflow
	run     uint8           // for a settlement: the run to record in the dead letter; 0 keeps the message's run
}

type requestKind uint8

const (
	reads requestKind = iota + 1
	writes
	calls
	looksUp
	settles
)

// response is what the model returns for one request of the worker, such as a claim write or a downstream call.
type response struct {
	version version // for a read: the version of the claim that the worker sees
	result  result
	stalled bool // the worker froze during the request, and its lease has almost expired
}

type result uint8

const (
	succeeded  result = iota
	conflicted        // a write's condition failed
	unanswered        // a write or call may have been applied
	// givenUp is like unanswered, but the worker does not try again. For a call, it means that this was the last try.
	givenUp
	rejected     // a call was rejected permanently, or a lookup found nothing
	notConnected // a call was not sent
)

var (
	storeErrors = map[result]error{conflicted: message.ErrConflict, unanswered: message.ErrUnknown, givenUp: message.ErrRefused}
	outcomes    = map[result]handler.Outcome{
		succeeded:    {Kind: handler.Applied},
		unanswered:   {Kind: handler.Unknown, Retry: handler.Free},
		givenUp:      {Kind: handler.Unknown, Retry: handler.Counted},
		rejected:     {Kind: handler.NotApplied, Retry: handler.Final},
		notConnected: {Kind: handler.NotApplied, Retry: handler.Free, Cause: handler.NotSent},
	}
)

// follow returns the node for the worker's next request after branch b. It finds that request by rerunning the
// delivery along the path to b, and caches the result.
func (m *flowModel) follow(b branch) node {
	if n, known := m.nodes[b]; known {
		return n
	}
	x := &rerun{model: m, root: b}
	for ; x.root.parent != 0; x.root = m.branches[x.root.parent] {
		x.path = append(x.path, x.root)
	}
	slices.Reverse(x.path)
	x.handle()
	n, known := m.settlements[x.request]
	if !known {
		n = node(len(m.requests))
		m.requests, m.branches = append(m.requests, x.request), append(m.branches, b)
	}
	if x.request.kind == settles { // a settlement ends the delivery, so all paths to it share one node
		m.settlements[x.request] = n
	}
	m.nodes[b] = n
	return n
}

// rerun is one call of Worker.Handle with prepared responses. It acts as the worker's claim.Store and downstream.
type rerun struct {
	claim.Attachments
	model   *flowModel
	root    branch
	path    []branch // the prepared responses that the worker has yet to get
	request request  // the worker's first request after the prepared responses have run out

	written  []claim.Claim // each claim that the worker wrote, with the owner, fence and nonce that a version omits
	versions []version     // the claim versions that the worker has seen; their indexes serve as ETags
	stalled  time.Duration
	received []string // the signals that the function has seen
	waited   bool     // the workflow function has reached a wait for a signal
	waiting  bool     // the workflow function's wait for a signal has not returned yet
	patch    bool     // Patched has returned true in some run of the function
}

func (x *rerun) handle() {
	m, msg := x.model, x.root.message
	task := worker.Task{Source: claim.TaskQueue, Fingerprint: fingerprint, Task: message.Task{
		ExecutionID: taskID, Run: int(msg.run), Asserted: msg.asserted, NewKey: msg.newKey, Resent: msg.resent, Signals: int(msg.signals),
		Deadline: at(0).Add(message.DefaultDeadline), NotAfter: at(0).Add(message.TaskLifetime),
	}}
	if m.existing {
		task.Source, task.Origin = claim.ExistingQueue, &claim.Origin{}
		if msg.signals > 0 {
			task.WakeUp = msg.id()
		}
	}
	m.rules.decode(&task)
	h := &handler.Handler{Workflow: x.function, Retry: handler.RetryPolicy{Attempts: 1, BackoffMax: time.Second}}
	if m.form == fixedList {
		h.Workflow = nil
		for _, s := range listedSteps {
			h.Steps = append(h.Steps, x.step(s))
		}
	}
	w := &worker.Worker{
		Decode:          func(context.Context, delivery.Delivery) (worker.Task, error) { return task, nil },
		Claims:          &claim.Manager{Store: x, Timeout: time.Minute, Policy: flowPolicy, Clock: x.clock},
		Handlers:        map[string]*handler.Handler{"": h},
		KeyWindowMargin: time.Minute, CleanupTimeout: time.Minute, Log: slog.New(slog.DiscardHandler),

		StoreMessage:     func(context.Context, string, []byte, time.Duration) error { return nil },
		IndexBusinessKey: func(context.Context, string, string, claim.BusinessKeyEntry, time.Duration) error { return nil },
	}
	d := delivery.Delivery{Count: 1, Message: x, LockedAt: at(x.root.hour), Received: time.Now()}
	if d.OriginalID = msg.id(); !msg.again {
		d.MessageID = d.OriginalID
	}
	if msg.resumes {
		d.NotAfter = task.NotAfter
	}
	s := w.Handle(m.t.Context(), d)
	if err := w.Wait(m.t.Context()); err != nil {
		m.t.Fatal(err)
	}
	m.rules.settle(&s)
	settlement := request{kind: settles, action: s.Action, run: uint8(s.Run)}
	if s.Action == delivery.ScheduleRetry {
		settlement.due, settlement.resumes = x.root.hour+uint8(s.Delay.Round(time.Hour)/time.Hour), !s.NotAfter.IsZero()
	}
	x.send(settlement)
}

// send returns the next prepared response in x.path. When none is left, it saves the first unanswered request in
// x.request, which is the result of the rerun. It fails that request and all later ones, so that Handle returns.
func (x *rerun) send(r request) response {
	r.repeated = len(slices.Compact(slices.Sorted(slices.Values(x.received)))) < len(x.received)
	r.waited = x.waited && x.model.requested
	if len(x.path) == 0 {
		x.request = cmp.Or(x.request, r)
		return response{result: givenUp}
	}
	if before := x.model.requests[x.path[0].parent]; r != before {
		x.model.t.Fatalf("the worker is not deterministic: it requested %+v, and now %+v", before, r)
	}
	next := x.path[0].response
	if x.path = x.path[1:]; next.stalled {
		// Simulate a stall that leaves 30 seconds of the lease, which is too little to start a call. A stall of the
		// whole lease would race with the lease's timer.
		x.stalled += flowPolicy.Lease - 30*time.Second
	}
	return next
}

func (x *rerun) clock() claim.Reading {
	now := time.Now().Add(x.stalled)
	return claim.Reading{Monotonic: now, Wall: now}
}

func (x *rerun) Encode() ([]byte, error) { return nil, nil }

func (x *rerun) Record(string) claim.Record { return x }

func (x *rerun) Read(context.Context) (claim.Stored, error) {
	r := x.send(request{kind: reads})
	switch {
	case r.result != succeeded:
		return claim.Stored{}, storeErrors[r.result]
	case r.version.claim == 0:
		return claim.Stored{}, message.ErrNotFound
	}
	c := *x.model.claims.get(r.version.claim)
	if r.version.holder != 0 {
		mine := x.written[r.version.write-1]
		c.Owner, c.Nonce, c.Fence = mine.Owner, mine.Nonce, mine.Fence
	}
	if c.Waiting != nil {
		c.Waiting = &claim.Waiting{Reason: c.Waiting.Reason, Fence: c.Fence}
	}
	x.model.rules.read(&c)
	return claim.Stored{Claim: c, ETag: x.etag(r.version), Age: age(r.version.expired)}, nil
}

// Exists is always true, because a worker calls it only for a claim that has been created.
func (x *rerun) Exists(context.Context) (bool, error) { return true, nil }

func (x *rerun) Delete(context.Context, claim.ETag) error { panic("this search has only one claim id") }

func (x *rerun) Create(_ context.Context, c claim.Claim) (claim.ETag, error) {
	etag, err := x.write(c, version{})
	if errors.Is(err, message.ErrConflict) {
		err = message.ErrExists
	}
	return etag, err
}

func (x *rerun) Replace(_ context.Context, c claim.Claim, unchanged claim.ETag) (claim.ETag, error) {
	return x.write(c, x.versions[unchanged[0]])
}

func (x *rerun) write(c claim.Claim, condition version) (claim.ETag, error) {
	if x.waiting && !c.Released && !x.model.rules.savesBeforeTimeout {
		return x.etag(condition), nil
	}
	x.written = append(x.written, c)
	next := version{holder: 1, write: uint8(len(x.written))}
	switch {
	case len(x.path) > 0: // claims.id is slow, so reuse its result from an earlier run of Handle
		next.claim = x.model.requests[x.path[0].parent].next.claim
	case x.request.kind == 0:
		x.model.rules.write(x.model.claims.get(condition.claim), &c)
		next.claim = x.model.claims.id(c)
	}
	if r := x.send(request{kind: writes, condition: condition, next: next, function: x.root.function}); r.result != succeeded {
		return "", storeErrors[r.result]
	}
	return x.etag(next), nil
}

func (x *rerun) etag(v version) claim.ETag {
	if v.expired = false; !slices.Contains(x.versions, v) {
		x.versions = append(x.versions, v)
	}
	return claim.ETag([]byte{byte(slices.Index(x.versions, v))})
}

// flowStep is a step or compensation of the explored workflows.
type flowStep uint8

const (
	charge flowStep = iota
	reserve
	ship  // the downstream may reject this step without using up one of the faults that the model allows
	renew // the step "charge" when it runs in a workflow's second round
	refund
	release
)

var flowSteps = [...]string{"charge", "reserve", "ship", "renew", "refund", "release"}

// name returns the step's name in the workflow function. renew stands for the second round's charge, so its name is
// "charge" too.
func (s flowStep) name() string {
	if s == renew {
		s = charge
	}
	return flowSteps[s]
}

func (s flowStep) idempotent() bool { return s != reserve && s != release }
func (s flowStep) undoes() bool     { return s >= refund }

type flowFunction func(flowAPI) error

// flowAPI is the part of oneeffect.Workflow that the model checker's workflow functions use.
type flowAPI struct {
	*rerun
	ask       handler.Ask
	continued bool // this is the second round
}

func (x *rerun) function(ask handler.Ask, c handler.Call) (handler.Outcome, error) {
	x.received = receivedBefore(string(c.Payload))
	return outcomes[succeeded], x.model.functions[x.root.function](flowAPI{x, ask, len(c.Payload) > 0})
}

func (wf flowAPI) run(s flowStep) error {
	_, err := wf.result(s)
	return err
}

// result runs a step and returns its value, which is empty unless an operator has resolved the step.
func (wf flowAPI) result(s flowStep) (value string, err error) {
	read := func(r message.StepResult) error {
		value = string(r.Value)
		return nil
	}
	if r := wf.ask(handler.Request{Kind: handler.AskStep, Step: wf.step(s), Read: read}).Rejection; r != nil {
		return "", r
	}
	return value, nil
}

func (wf flowAPI) patched() bool {
	is := wf.model.rules.patched(wf.ask(handler.Request{Kind: handler.AskPatched, Step: handler.Step{Name: "change"}}).Patched, wf.patch)
	wf.patch = wf.patch || is
	return is
}

func (wf flowAPI) compensate(s flowStep) {
	wf.ask(handler.Request{Kind: handler.AskCompensate, Step: wf.step(s)})
}

func (wf flowAPI) sleep() {
	wf.ask(handler.Request{Kind: handler.AskSleep, Step: handler.Step{Name: "pause"}, Wait: time.Hour})
}

func (wf flowAPI) signalled(timeout time.Duration) bool {
	wf.waited, wf.waiting = true, true
	defer func() { wf.waiting = false }()
	return !wf.ask(handler.Request{Kind: handler.AskSignal, Step: handler.Step{Name: signalName}, Wait: timeout, Read: wf.receive}).TimedOut
}

func (x *rerun) step(s flowStep) handler.Step {
	step := handler.Step{Name: s.name(), Idempotent: s.idempotent(), KeyWindow: time.Hour, Timeout: time.Second, HonoursContext: true}
	if x.model.form == listedWorkflow {
		step.Listed, step.Digest, step.Last = true, step.Name, s == listedSteps[len(listedSteps)-1]
	}
	step.Call = func(_ context.Context, c handler.Call) handler.Outcome {
		r := request{kind: calls, step: s, keyOf: s}
		before, after, hasRound := strings.Cut(x.model.rules.key(c.Key), secondRound)
		if s == renew && !hasRound {
			r.keyOf = charge
		}
		// The scan fails for a step's original key, which has no "/key/N" suffix, and keyRun stays 0.
		_, _ = fmt.Sscanf(before+after, message.Key(taskID, step.Name)+"/key/%d", &r.keyRun)
		return outcomes[x.send(r).result]
	}
	if s == release {
		step.Lookup = func(context.Context, handler.Call) handler.Outcome {
			return outcomes[x.send(request{kind: looksUp, step: s}).result]
		}
	}
	return step
}
