package model

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/core/worker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/queues"
)

// formerSetup configures a worker after -type-from was set, which changes the ids of new claims. One handler serves all
// message types, so a claim's task type does not reveal its message type. Only the message itself does.
var formerSetup = registry.Setup{
	Service: registry.ServiceWorker, Consumer: "q", Format: decoder.FormatJSON, Key: ".body.id", Type: "h", TypeFrom: ".body.kind",
}

var formerMessage = delivery.Dead{Metadata: delivery.Metadata{Subject: "order 7"}, Body: []byte(`{"id":"7","kind":"order"}`)}

var formerSignals = []string{"first", "second"}

const twinSubject, resendSubject = "order 7 again", "order 7 later"

// formerCase configures one search in which a workflow's claim has a former id: the id from before -type-from was set.
type formerCase struct {
	sleeps bool // the workflow sleeps before it waits for signals; that sleep has just ended when the search starts

	// early is how many of the two signals are sent before the search starts.
	early int
	// If rival is set, the second process is another worker instead of the sender of the signals. That worker handles a
	// duplicate of the message, and rival is the duplicate's Subject. With twinSubject, the duplicate has already
	// started a task of its own before -type-from was set.
	rival string
	// If superseded is set, a resend of the message completes under the present id before the search starts. The worker
	// then handles the timeout of the original task's first wait.
	superseded bool
	// If crashes is set, the search also tries a crash of the first worker before each of its requests.
	crashes bool

	// The key index maps a message's key to its claims. Each of these mutants skips one access to it. In order: the
	// worker's write when the workflow waits, its write on a delivery, and the second read by the signal's sender.
	noIndexOnWait, noIndexOnDelivery, noSecondRead bool

	// This mutant never stores Claim.MovingTo. That field names the one task that may take the signals from a
	// placeholder, which is a claim that holds only signals.
	noMovingTo bool

	// This mutant never stores which task consumes a signal.
	noConsumption bool
}

// formerWorld is the stored state that the worker and the sender of the signals share.
type formerWorld struct {
	formerCase
	t       *testing.T
	claims  map[string]claim.Stored
	entries []claim.BusinessKeyEntry
	woken   bool

	// consumptions records which task consumes each signal, by signal id. It is nil in the searches that check that a
	// signal reaches only one task's claim. A task may then consume any signal in its claim.
	consumptions map[string]claim.Consumption

	finishes bool // the workflow function returns at once
	accepted int  // the signals for which the sender got no error
}

// formerProcess is the worker or the sender of the signals. It also acts as that process's Cosmos DB and Service Bus.
type formerProcess struct {
	*formerWorld
	queues.Claims
	queues.Bus

	// Before each request, the process waits on proceed until the test picks it to run. It makes the request if it
	// receives true, and crashes if it receives false. proceed is nil for a process that runs alone and never waits.
	proceed       chan bool
	paused        chan struct{} // the process sends on it before each request, and when it is done
	responses     string        // everything that the process has observed, which determines what it does next
	crashed, done bool
	indexReads    int // reads of the key index while sending the current signal
}

// start runs a process until its first request.
func (w *formerWorld) start(run func(*formerProcess)) *formerProcess {
	p := &formerProcess{formerWorld: w, proceed: make(chan bool), paused: make(chan struct{})}
	go func() {
		run(p)
		p.done = true
		p.paused <- struct{}{}
	}()
	<-p.paused
	return p
}

// request pauses the process until the search of interleavings picks it to run next, and then calls do. It fails
// if the search has crashed the process instead.
func (p *formerProcess) request(do func() (response string)) error {
	if p.proceed != nil && !p.crashed {
		p.paused <- struct{}{}
		p.crashed = !<-p.proceed
	}
	if p.crashed {
		return message.ErrRefused
	}
	p.responses += do() + ";"
	return nil
}

func (p *formerProcess) Record(id string) claim.Record                   { return formerRecord{nil, p, id} }
func (p *formerProcess) CheckFormat(context.Context) error               { return nil }
func (p *formerProcess) Encode() ([]byte, error)                         { return nil, nil }
func (p *formerProcess) Message(context.Context, string) ([]byte, error) { return nil, nil }
func (p *formerProcess) ReadStored([]byte) (delivery.Dead, error)        { return formerMessage, nil }

func (p *formerProcess) SendStored(context.Context, string, []byte, map[string]string) error {
	p.woken = true
	return nil
}

func (p *formerProcess) KeyEntries(context.Context, string, string) (entries []claim.BusinessKeyEntry, err error) {
	if p.indexReads++; p.noSecondRead && p.indexReads > 1 {
		return nil, nil
	}
	err = p.request(func() string {
		entries = slices.Clone(p.entries)
		return strconv.Itoa(len(entries))
	})
	return entries, err
}

func (p *formerProcess) IndexBusinessKey(_ context.Context, _, _ string, e claim.BusinessKeyEntry, retention time.Duration) error {
	if onDelivery := retention == claim.EarlyRetention; onDelivery && p.noIndexOnDelivery || !onDelivery && p.noIndexOnWait || slices.Contains(p.entries, e) {
		return nil
	}
	return p.request(func() string {
		p.entries = append(p.entries, e)
		return "indexed"
	})
}

func (p *formerProcess) RecordConsumption(_ context.Context, task claim.BusinessKeyEntry, s journal.Signal) (first claim.Consumption, err error) {
	if p.consumptions == nil {
		return claim.Consumption{ClaimID: task.ClaimID}, nil
	}
	err = p.request(func() string {
		if _, exists := p.consumptions[s.ID]; !exists || p.noConsumption {
			p.consumptions[s.ID] = claim.Consumption{ClaimID: task.ClaimID, Shared: s.Shared, At: time.Now()}
		}
		first = p.consumptions[s.ID]
		return first.ClaimID
	})
	return first, err
}

type formerRecord struct {
	claim.Attachments
	*formerProcess
	id string
}

func (r formerRecord) Read(context.Context) (stored claim.Stored, err error) {
	err = r.request(func() string {
		stored = r.claims[r.id]
		return string(stored.ETag)
	})
	if stored.Age = time.Since(stored.WrittenAt); err == nil && stored.ETag == "" {
		return claim.Stored{}, message.ErrNotFound
	}
	return stored, err
}

func (r formerRecord) Delete(_ context.Context, unchanged claim.ETag) (conflict error) {
	err := r.request(func() string {
		if r.claims[r.id].ETag == unchanged {
			delete(r.claims, r.id)
		} else {
			conflict = message.ErrConflict
		}
		return fmt.Sprint(conflict)
	})
	return errors.Join(err, conflict)
}

func (r formerRecord) Exists(ctx context.Context) (bool, error) {
	// If the claim exists, the caller's next request reads it, and pauses the process. So return without a pause here,
	// which leaves the search fewer orders of requests to try.
	if r.claims[r.id].ETag != "" {
		return true, nil
	}
	_, err := r.Read(ctx)
	if errors.Is(err, message.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

func (r formerRecord) Create(_ context.Context, c claim.Claim) (claim.ETag, error) {
	return r.write(c, "", message.ErrExists)
}

func (r formerRecord) Replace(_ context.Context, c claim.Claim, unchanged claim.ETag) (claim.ETag, error) {
	return r.write(c, unchanged, message.ErrConflict)
}

func (r formerRecord) write(c claim.Claim, unchanged claim.ETag, conflict error) (etag claim.ETag, err error) {
	if r.noMovingTo {
		c.MovingTo = ""
	}
	err = r.request(func() string {
		if r.claims[r.id].ETag == unchanged {
			etag = unchanged + claim.ETag(strconv.Itoa(len(c.Signals)))
			// A claim may be deleted and created again with another signal. Add the signal's name, so that the ETags
			// differ.
			if unchanged == "" && len(c.Signals) > 0 {
				etag += claim.ETag(c.Signals[0].Name)
			}
			r.claims[r.id] = claim.Stored{Claim: c, ETag: etag, WrittenAt: time.Now()}
		}
		return string(etag)
	})
	if err == nil && etag == "" {
		err = conflict
	}
	return etag, err
}

// noRecords acts as a lagging Cosmos DB replica, on which no message types and no claims are stored yet.
type noRecords struct{ queues.Records }

func (noRecords) Scopes(context.Context) ([]registry.Scope, error) { return nil, nil }
func (noRecords) KeyEntries(context.Context, string, string) ([]claim.BusinessKeyEntry, error) {
	return nil, nil
}
func (noRecords) Unfinished(context.Context, string, string) (claim.Candidates, error) {
	return claim.Candidates{}, nil
}
func (noRecords) Claim(context.Context, string) (claim.Stored, error) {
	return claim.Stored{}, message.ErrNotFound
}

func (w *formerWorld) function(ask handler.Ask, _ handler.Call) (handler.Outcome, error) {
	if w.finishes {
		return outcomes[succeeded], nil
	}
	if w.sleeps {
		ask(handler.Request{Kind: handler.AskSleep, Step: handler.Step{Name: "pause"}, Wait: time.Hour})
	}
	for _, name := range formerSignals {
		ask(handler.Request{Kind: handler.AskSignal, Step: handler.Step{Name: name}, Wait: 24 * time.Hour, Read: func(message.StepResult) error { return nil }})
	}
	return outcomes[succeeded], nil
}

func (p *formerProcess) deliver(subject, typeFrom string) {
	p.deliverBody(subject, typeFrom, formerMessage.Body)
}

func (p *formerProcess) deliverBody(subject, typeFrom string, body []byte) {
	s := formerSetup
	consumer, err := decoder.NewConsumer(decoder.Options{Format: s.Format, Key: s.Key, Type: s.Type, TypeFrom: typeFrom, Consumer: s.Consumer}, []string{s.Type})
	if err != nil {
		p.t.Error(err)
		return
	}
	w := &worker.Worker{
		Decode: consumer.Decode, Claims: &claim.Manager{Store: p, Timeout: time.Minute, Policy: flowPolicy},
		Handlers:        map[string]*handler.Handler{s.Type: {Workflow: p.function, Retry: handler.RetryPolicy{Attempts: 3, BackoffMax: time.Second}}},
		KeyWindowMargin: time.Minute, CleanupTimeout: time.Minute, Log: slog.New(slog.DiscardHandler),
		StoreMessage: func(context.Context, string, []byte, time.Duration) error { return nil }, IndexBusinessKey: p.IndexBusinessKey,
		RecordConsumption: p.RecordConsumption,
	}
	d := delivery.Delivery{Metadata: formerMessage.Metadata, Body: body, Count: 2, Message: p, LockedAt: time.Now(), Received: time.Now()}
	d.Subject, d.OriginalEnqueuedAt = subject, time.Now()
	w.Handle(p.t.Context(), d)
}

func (p *formerProcess) sendSignals(names []string) {
	o := &queues.Source{From: decoder.Source{Queue: "q"}, Setup: &formerSetup, Bus: p, Claims: p, Records: noRecords{}, Timeout: time.Minute}
	for _, name := range names {
		// Forget the responses to the previous signal's requests. They do not affect how this signal is sent, and would
		// make equal states look different to the search.
		p.indexReads, p.responses = 0, name
		if _, err := o.Signal(p.t.Context(), tasks.Ref{Key: "7", MessageType: "order"}, tasks.SignalRequest{Name: name, Key: name}); err == nil {
			p.accepted++
		} else if !p.superseded {
			p.t.Error(err)
		}
	}
}

// formerMove is an event that the test can make happen next: a request by the worker or by the other process, or
// the worker's crash.
type formerMove int

const (
	workerRequests formerMove = iota
	otherRequests
	workerCrashes
)

// formerChooser picks which of the possible moves happens next.
type formerChooser func(state string, moves []formerMove) formerMove

func (c formerCase) newWorld(t *testing.T) *formerWorld {
	return &formerWorld{formerCase: c, t: t, claims: map[string]claim.Stored{}}
}

// play runs the worker and another process until both finish, and returns the violated rule or "". The other process
// sends the signals. If c.rival is set, it is instead a second worker that handles a duplicate of the message.
func (c formerCase) play(t *testing.T, choose formerChooser) string {
	w := c.newWorld(t)
	alone, compete := &formerProcess{formerWorld: w}, func(p *formerProcess) { p.sendSignals(formerSignals[c.early:]) }
	alone.deliver(formerMessage.Subject, "")
	if c.rival == twinSubject {
		alone.deliver(twinSubject, "")
	}
	if c.superseded {
		w.finishes = true
		alone.deliver(resendSubject, formerSetup.TypeFrom)
		w.finishes, compete = false, func(p *formerProcess) { p.sendSignals(formerSignals[:1]) }
		time.Sleep(23 * time.Hour)
	}
	time.Sleep(time.Hour + time.Minute)
	alone.sendSignals(formerSignals[:c.early])
	if c.rival != "" {
		compete = func(p *formerProcess) { p.deliver(c.rival, formerSetup.TypeFrom) }
	}

	receiver := w.start(func(p *formerProcess) {
		if c.sleeps || c.superseded {
			p.deliver(formerMessage.Subject, formerSetup.TypeFrom)
		}
	})
	w.interleave(receiver, w.start(compete), choose)
	if receiver.crashed { // Service Bus delivers the message again
		time.Sleep(time.Hour)
		alone.deliver(formerMessage.Subject, formerSetup.TypeFrom)
	}
	if c.rival != "" {
		alone.sendSignals(formerSignals) // repeats must change nothing
	}
	return w.violation()
}

// interleave lets two processes make their requests until both are done. Only the first can crash.
func (w *formerWorld) interleave(receiver, other *formerProcess, choose formerChooser) {
	for !receiver.done || !other.done {
		var moves []formerMove
		if !other.done {
			moves = append(moves, otherRequests)
		}
		if !receiver.done {
			moves = append(moves, workerRequests)
		}
		if !receiver.done && w.crashes {
			moves = append(moves, workerCrashes)
		}
		move, p := choose(fmt.Sprint(w.state(), receiver.responses, receiver.crashed, other.responses, other.done), moves), receiver
		if move == otherRequests {
			p = other
		}
		p.proceed <- move != workerCrashes
		<-p.paused
	}
}

// state summarises what is stored.
func (w *formerWorld) state() string {
	claims := map[string]string{} // fmt sorts a map's keys, so equal states give equal strings
	for id, stored := range w.claims {
		c := &stored.Claim
		claims[id] = fmt.Sprint(stored.ETag, c.Status, c.Released, c.MovingTo)
		for _, s := range c.Signals {
			claims[id] += s.Name
		}
	}
	return fmt.Sprint(claims, w.entries, w.woken, w.accepted, w.consumptions)
}

// violation returns the rule that the final state breaks, or "".
func (w *formerWorld) violation() string {
	if former := w.claims[decoder.ClaimID("q", formerMessage.Subject, "7")].Claim; w.superseded {
		if len(former.Signals) != w.accepted || (former.Status == claim.StatusCancelled) != (w.accepted == 0) {
			return fmt.Sprintf("%d signals were accepted, and the former task is %s with %d", w.accepted, former.Status, len(former.Signals))
		}
		return ""
	}
	var receivers []claim.Claim
	for _, stored := range w.claims {
		if stored.Claim.AwaitsMessage() {
			return "the signals remain in a placeholder"
		}
		if len(stored.Claim.Signals) > 0 {
			receivers = append(receivers, stored.Claim)
		}
	}
	switch {
	case len(receivers) != 1:
		return fmt.Sprintf("%d tasks have signals", len(receivers))
	case len(receivers[0].Signals) != 2 || receivers[0].Signals[0].Name != "first":
		return fmt.Sprintf("the claim has the signals %v", receivers[0].Signals)
	// A task with the present id needs no wake-up: it has only just started, and sleeps before it waits for a signal.
	case receivers[0].Status != claim.StatusCompleted && !w.woken && receivers[0].ID != decoder.ClaimID("q", "order", "7"):
		return "the workflow has no wake-up"
	}
	return ""
}

// search tries every order of the two processes' requests, and stops at the first violation.
func (c formerCase) search(t *testing.T) (states int, violation string) {
	return searchOrders(t, c.play)
}

func searchOrders(t *testing.T, play func(*testing.T, formerChooser) string) (states int, violation string) {
	seen := map[string]bool{}
	for queue := [][]formerMove{nil}; len(queue) > 0 && violation == "" && !t.Failed(); queue = queue[1:] {
		path, step := queue[0], 0
		synctest.Test(t, func(t *testing.T) {
			violation = play(t, func(state string, moves []formerMove) formerMove {
				if step == len(path) {
					for _, other := range moves[1:] {
						if !seen[state] {
							queue = append(queue, append(slices.Clone(path), other))
						}
					}
					seen[state], path = true, append(path, moves[0])
				}
				step++
				return path[step-1]
			})
		})
		if violation != "" {
			violation = fmt.Sprint(violation, " after the moves ", path)
		}
	}
	return len(seen), violation
}

// A signal reaches a workflow whose claim still has its id from before -type-from was set (claim/C30).
func TestFormerID_SignalsReachTheWorkflowInOrder(t *testing.T) {
	cases := []formerCase{{}, {sleeps: true, early: 1, crashes: *deep}}
	if *deep {
		cases = append(cases, formerCase{sleeps: true, crashes: true})
	}
	for _, c := range cases {
		states, violation := c.search(t)
		if t.Logf("%+v: %d states", c, states); violation != "" {
			t.Errorf("%+v: %s", c, violation)
		}
	}
}

// A signal is addressed by message type and key, and two tasks can share both. Exactly one of the two must get the
// signals that were stored while they slept (claim/C30).
func TestFormerID_OneOfTwoTasksGetsTheSignals(t *testing.T) {
	for _, rival := range []string{twinSubject, resendSubject} {
		states, violation := formerCase{sleeps: true, early: 2, rival: rival, crashes: *deep || rival == resendSubject}.search(t)
		if t.Logf("%s: %d states", rival, states); violation != "" {
			t.Errorf("%s: %s", rival, violation)
		}
	}
}

// A task waits under its former claim id, and a resend of its message has completed under the present id. The waiting
// task either accepts a signal and continues, or is cancelled and rejects the signal (worker/W8).
func TestFormerID_SupersededTaskAcceptsNoSignal(t *testing.T) {
	states, violation := formerCase{superseded: true, crashes: true}.search(t)
	if t.Logf("%d states", states); violation != "" {
		t.Error(violation)
	}
}

func TestFormerID_SearchCatchesMutants(t *testing.T) {
	for _, c := range []formerCase{
		{noIndexOnWait: true}, {sleeps: true, early: 1, noIndexOnDelivery: true}, {sleeps: true, early: 1, noSecondRead: true},
		{sleeps: true, early: 2, rival: twinSubject, noMovingTo: true}, {sleeps: true, early: 2, rival: resendSubject, noMovingTo: true},
	} {
		if _, violation := c.search(t); violation == "" {
			t.Errorf("%+v: no violation", c)
		}
	}
}
