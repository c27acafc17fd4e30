package model

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/typestate"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/message"
)

// familyDelivery describes one delivery of a message of the parent or of a child.
type familyDelivery struct {
	task     relative
	run      int
	asserted bool // the replay asserts that nothing was applied, and requests a new key
	rejected bool // the downstream rejects the child's call
	stops    bool // the parent's function stops, as after a faulty deployment
}

// familyFault is what happens to one request of a delivery.
type familyFault string

const (
	requestStalls familyFault = "stalls before"
	requestFails  familyFault = "fails at"
	responseLost  familyFault = "loses the response to"
)

// familyExchange is a request with its response.
type familyExchange struct {
	request string
	stored  claim.Stored
	err     error
}

// stalledWorker is a delivery that has stopped before a request. A goroutine cannot be copied with a state, so the
// search resumes it by handling the message again with the recorded responses.
type stalledWorker struct {
	familyDelivery
	past  []familyExchange
	owner string
	key   string // what the worker has observed, which determines what it does next
}

// familyProcess is a worker during one delivery, or an operator during one action. It also acts as that process's
// Cosmos DB, Service Bus and downstream, and applies their changes to its own copy of the state.
type familyProcess struct {
	familyState
	familyDelivery
	search   *familySearch
	operator bool
	resolves bool
	leaseEnd time.Time // until then, the process finds the lease of a held claim valid

	fault   familyFault
	faultAt int // an index of exchanges
	resumed *stalledWorker

	mu        sync.Mutex
	exchanges []familyExchange
	faultable []int // the indexes of the exchanges at which the search injects faults
	owner     string
	acquired  bool
	children  int  // Children.Total in its last write
	returned  bool // RunChildren has returned in this delivery
	frozen    bool
	sends     [relatives]bool
}

func (p *familyProcess) repeatsPast() bool {
	return p.resumed != nil && len(p.exchanges) < len(p.resumed.past)
}

func (p *familyProcess) request(verb string, r relative, do func() (claim.Stored, error)) (claim.Stored, error) {
	if r > childWithKey && p.task == parentTask {
		time.Sleep(time.Duration(r*r) * time.Microsecond) // gives the parallel requests for the children a fixed order
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	n, x := len(p.exchanges), familyExchange{request: verb + " " + relativeNames[r], err: message.ErrRefused}
	switch {
	case p.frozen:
		return x.stored, x.err
	case p.repeatsPast():
		if was := p.resumed.past[n].request; was != x.request {
			p.search.t.Errorf("the worker is not deterministic: it requested %q, and now %q", was, x.request)
		}
		x = p.resumed.past[n]
	case p.fault == "" || n != p.faultAt:
		x.stored, x.err = do()
	case p.fault == responseLost:
		_, _ = do()
		x.err = message.ErrUnknown
	case p.fault == requestStalls:
		p.frozen, p.stalled = true, &stalledWorker{p.familyDelivery, p.exchanges, p.owner, fmt.Sprint(p.task, p.rejected, p.asserted)}
		for _, earlier := range p.exchanges {
			p.stalled.key += earlier.request + familyClaimKey(&earlier.stored.Claim)
		}
	}
	// The other searches cover the faults of an acquisition, and of the steps after the children.
	if p.acquired && (!p.returned || p.claims[parentTask].Claim.Children.Open > 0) {
		p.faultable = append(p.faultable, n)
	}
	p.exchanges = append(p.exchanges, x)
	return x.stored, x.err
}

type familyRecord struct {
	claim.Attachments
	*familyProcess
	of relative
}

func (p *familyProcess) Record(id string) claim.Record { return familyRecord{nil, p, p.relativeOf(id)} }

// ExpireAttachments has nothing to do, because no task of this model has any. A takeover cannot know that.
func (familyRecord) ExpireAttachments(context.Context, *claim.Claim, time.Duration) error { return nil }

func (p *familyProcess) relativeOf(id string) relative {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(relativeIDs[:], id)
	if i < 0 {
		p.frozen = true
		p.require(false, childRunsTwice)
	}
	return relative(max(i, 0))
}

func (r familyRecord) Read(context.Context) (claim.Stored, error) {
	return r.request("read", r.of, func() (claim.Stored, error) {
		if r.claims[r.of] == nil {
			return claim.Stored{}, message.ErrNotFound
		}
		s := r.claims[r.of].Stored
		// Every retry is due, and every unfinished child is overdue.
		s.Claim.NotBefore, s.Claim.Children.CheckAt = time.Time{}, time.Time{}
		if time.Now().After(r.leaseEnd) {
			s.Age = time.Hour
		}
		if r.resumed != nil && s.Claim.Owner == r.resumed.owner {
			s.Claim.Owner = r.owner
		}
		if alter := r.search.mutant.read; alter != nil {
			alter(r.familyProcess, &s)
		}
		return s, nil
	})
}

func (r familyRecord) Exists(ctx context.Context) (bool, error) {
	_, err := r.Read(ctx)
	if errors.Is(err, message.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (r familyRecord) Delete(context.Context, claim.ETag) error {
	panic("this search has no placeholders")
}

func (r familyRecord) Create(_ context.Context, c claim.Claim) (claim.ETag, error) {
	return r.write(c, "", message.ErrExists)
}

func (r familyRecord) Replace(_ context.Context, c claim.Claim, unchanged claim.ETag) (claim.ETag, error) {
	return r.write(c, unchanged, message.ErrConflict)
}

func (r familyRecord) write(c claim.Claim, unchanged claim.ETag, conflict error) (claim.ETag, error) {
	s, err := r.request("write", r.of, func() (claim.Stored, error) {
		if old := r.claims[r.of]; old == nil && unchanged != "" || old != nil && old.ETag != unchanged {
			return claim.Stored{}, conflict
		}
		if r.writes++; r.of == parentTask {
			r.noteParent(&c)
		}
		next := claim.Stored{Claim: c, ETag: claim.ETag(strconv.Itoa(r.writes))}
		r.claims[r.of] = &familyClaim{Stored: next}
		return next, nil
	})
	if err == nil && r.of == r.task {
		r.acquired, r.owner, r.children = true, c.Owner, c.Children.Total
	}
	return s.ETag, err
}

// sendChildren sends only the first child. A batch equals several such sends with nothing between them.
func (p *familyProcess) sendChildren(_ context.Context, children []delivery.Child) (int, error) {
	m := children[0]
	child := p.relativeOf(m.ID)
	_, err := p.request("send", child, func() (claim.Stored, error) {
		p.require(p.resumed != nil || p.claims[parentTask].Claim.Children.Created, childSentEarly)
		p.sent[child], p.sends[child] = &m, true
		return claim.Stored{}, nil
	})
	return 1, err
}

var errChildRejected = errors.New("a child was rejected")

// callChild is the downstream of both children.
func (p *familyProcess) callChild(_ context.Context, c handler.Call) handler.Outcome {
	_, err := p.request("call", p.task, func() (claim.Stored, error) {
		p.require(!p.claims[parentTask].Claim.Stopped() || p.resumed != nil, childCallsAfterCancel)
		p.require(p.task < firstSuccessor || !p.signalled || p.role(p.task) != childWithKey, successorLacksSignal)
		if own := p.claims[p.task]; p.task >= firstSuccessor && c.Key != "" && own != nil && own.Claim.KeyRun == 0 {
			p.require(c.Key == p.rejectedKey, successorChangesKey)
		}
		switch key := cmp.Or(c.Key, "none"); {
		case c.Key != "" && p.applied[childWithKey] == key:
		case p.rejected:
			p.rejectedKey = cmp.Or(c.Key, p.rejectedKey)
			return claim.Stored{}, errChildRejected
		default:
			p.apply(p.task, key)
		}
		return claim.Stored{}, nil
	})
	switch {
	case errors.Is(err, errChildRejected):
		return outcomes[rejected]
	case err != nil:
		return outcomes[givenUp]
	}
	return outcomes[succeeded]
}

func familyStep(name string, idempotent bool, call func(context.Context, handler.Call) handler.Outcome) handler.Step {
	return handler.Step{Name: name, Idempotent: idempotent, KeyWindow: 24 * time.Hour, Timeout: time.Second, HonoursContext: true, Call: call}
}

// parentFunction runs both children, and fails unless both have completed. Only the car has a compensation.
func (p *familyProcess) parentFunction(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
	if p.stops {
		ask(handler.Request{Kind: handler.AskStop, Reason: message.WorkflowStopped})
	}
	var results []handler.ChildResult
	request := handler.Request{
		Kind: handler.AskChildren, Step: handler.Step{Name: "reserve", Idempotent: true, NeedsValue: true},
		Read: func(r message.StepResult) error { return json.Unmarshal(r.Value, &results) },
	}
	for _, name := range relativeNames[childWithKey:firstSuccessor] {
		request.Children = append(request.Children, handler.Child{Name: name, Type: name, Payload: []byte("{}")})
	}
	ask(request)
	// A stalled worker may get the results from before a replay. It has lost the claim, so it must not act on them.
	outdated := p.resumed != nil && p.children < p.claims[parentTask].Claim.Children.Total
	p.returned, p.continued = true, p.continued || !outdated
	if results[1].Error == nil {
		ask(handler.Request{Kind: handler.AskCompensate, Step: familyStep("release", true, func(context.Context, handler.Call) handler.Outcome {
			p.require(!outdated, parentOvertakes)
			p.compensated = true
			return outcomes[succeeded]
		})})
	}
	var err error
	for i, r := range results {
		late := p.applied[i+1] == afterRejection // the parent may have read the rejection first
		if p.require(outdated || late || (r.Error == nil) == (p.applied[i+1] != ""), parentMisinformed); r.Error != nil {
			err = errChildRejected
		}
	}
	return outcomes[succeeded], err
}

func (p *familyProcess) manager() *claim.Manager {
	policy := flowPolicy
	policy.MaxStarts = 100 // never reached, so that a state need not include Claim.Starts
	return &claim.Manager{Store: p, Timeout: time.Minute, Policy: policy}
}

// decode uses the product's decoder for a child's message. That of the parent is fixed.
func (p *familyProcess) decode(ctx context.Context, d delivery.Delivery) (t worker.Task, err error) {
	if m := p.sent[p.task]; m != nil {
		d.Subject, d.Body, d.Properties = m.Type, m.Payload, map[string]any{delivery.PropertyChild: m.Key}
		t, err = p.search.consumer.Decode(ctx, d)
	} else {
		t = worker.Task{Source: claim.ExistingQueue, Fingerprint: fingerprint, Origin: &claim.Origin{}, Task: message.Task{
			ExecutionID: relativeIDs[parentTask], Type: relativeNames[parentTask], Deadline: at(0).Add(message.TaskLifetime), NotAfter: at(0).Add(message.TaskLifetime),
		}}
	}
	t.Run, t.Asserted, t.NewKey = p.run, p.asserted, p.asserted
	t.NeedsClaim = t.NeedsClaim && !p.search.mutant.messageCreatesClaim
	return t, err
}

func (p *familyProcess) deliver() {
	h := &handler.Handler{Workflow: p.parentFunction, Retry: handler.RetryPolicy{Attempts: 1, BackoffMax: time.Second}}
	if p.task != parentTask {
		h.Workflow, h.Steps = nil, []handler.Step{familyStep("", p.role(p.task) == childWithKey, p.callChild)}
	}
	w := &worker.Worker{
		Decode: p.decode, Claims: p.manager(), Handlers: map[string]*handler.Handler{relativeNames[p.role(p.task)]: h},
		KeyWindowMargin: time.Minute, CleanupTimeout: time.Minute, Log: slog.New(slog.DiscardHandler), SendChildren: p.sendChildren,
		TypeStates: func(context.Context) (none typestate.States, _ error) { return none, nil },
	}
	d := delivery.Delivery{Count: 2, LockedAt: at(0), Received: time.Now()}
	d.OriginalEnqueuedAt = at(0)
	s := w.Handle(p.search.t.Context(), d)
	if c := p.claims[p.task]; c != nil && c.Claim.Status == claim.StatusInProgress {
		p.require(s.Action == delivery.ScheduleRetry, familyLosesMessage)
	}
}
