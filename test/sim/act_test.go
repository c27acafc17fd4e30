package sim

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing/synctest"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/emulator/inprocess"
	"oneeffect/internal/azure/servicebus"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/test/fixture"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus/admin"
)

// inject causes the planned fault s.
func (pl *player) inject(s step) {
	pl.mu.Lock()
	r := pl.slots[s.Target]
	pl.mu.Unlock()
	switch s.Kind {
	case kills, terminates:
		pl.endProcess(r, r.generation, s.Kind, s.For)
	case killsAt, killsLate:
		pl.killAt(r, s)
	case pauses:
		pl.pause(r, s.For)
	case jumpsWorker:
		pl.mu.Lock()
		id, clock := r.id, pl.clocks[r.id]
		pl.mu.Unlock()
		if clock != nil { // only workers and orchestrators have a clock that can jump
			pl.jumpClock(id, clock, s)
		}
	case jumpsAtCall:
		pl.jumpAtCall(r, s)
	case jumpsAhead, jumpsBack:
		synctest.Wait() // wait until every process is idle, so that the clock never jumps in mid-operation
		pl.hub.Jump(s.Jump)
		pl.note("jump", "", s.Jump.String(), 0)
		pl.count(s.Kind)
	case lagsCommits, lagsTime:
		lag := control.Lag{Commits: s.N}
		if s.Kind == lagsTime {
			lag = control.Lag{Duration: control.Duration(s.Jump)}
		}
		if err := pl.hub.SetLag(s.Entity, lag); err != nil {
			pl.reportProblem(err.Error())
			return
		}
		pl.count(s.Kind)
		pl.in(s.For, func() { pl.hub.EndLag(s.Entity) })
	case changes, disables:
		// alter runs in the background, because a fault rule may fail its requests until a later action disarms the
		// rule.
		pl.background.Go(func() { pl.alter(s) })
	case purges:
		pl.steal(s, pl.h.plan.thief(), delivery.Done())
	case deadLettersTask:
		pl.steal(s, pl.h.plan.thief(), delivery.Reject("Broken", "by somebody else"))
	case deadLettersEvent:
		pl.steal(s, events, delivery.Reject("Broken", "by somebody else"))
	default:
		pl.armFor(s, s.Target)
	}
}

// armFor activates the emulators' fault rule s.Rule for the duration s.For. If a process is named, such as
// "worker-1", the rule affects only that process.
func (pl *player) armFor(s step, slot string) (name string) {
	rule := *s.Rule
	pl.mu.Lock()
	pl.armed++
	rule.Name = fmt.Sprintf("f%d", pl.armed)
	pl.rules[rule.Name], pl.ruleFeatures[rule.Name] = s.Kind, s.Feature
	pl.h.detaches[rule.Name] = rule.Do == "detach"
	if slot != "" {
		rule.Match.Client = pl.slots[slot].id
	}
	pl.mu.Unlock()
	if _, err := pl.hub.Arm(rule); err != nil {
		pl.reportProblem(fmt.Sprintf("%s: %v", s.Kind, err))
		return rule.Name
	}
	// Remove the rule after s.For, except for these four kinds of fault, which wait for a matching operation.
	if !slices.Contains([]string{killsAt, killsLate, cancelsAcquired, deadLettersLeased}, s.Kind) {
		pl.in(s.For, func() { _ = pl.hub.Disarm(rule.Name) })
	}
	return rule.Name
}

// endProcess kills or stops a process, and starts a replacement after the given downtime. A killed process is
// disconnected first, so that its clean-up code reaches no service.
func (pl *player) endProcess(r *running, generation int, how string, down time.Duration) {
	pl.mu.Lock()
	if r.down || r.generation != generation {
		pl.mu.Unlock()
		return
	}
	r.down = true
	stop := r.stop
	pl.stopping(r)
	if how != terminates {
		pl.hub.Isolate(r.id)
	} else if r.paused {
		r.paused = false
		pl.hub.Rejoin(r.id)
	}
	pl.note("ended", r.id, how, 0)
	pl.mu.Unlock()
	pl.count(how)
	pl.background.Go(func() {
		if how != terminates {
			// Let the connections fail before stop cancels the process's context. go-amqp 1.7.0 can block for ever in a
			// send that is cancelled just as its link closes. A real kill cannot cause that, because it cancels no
			// context.
			time.Sleep(time.Microsecond)
		}
		stop()
	})
	pl.in(down, func() {
		pl.mu.Lock()
		defer pl.mu.Unlock()
		if r.down {
			pl.startNext(r)
		}
	})
}

// killAt kills a process when one of its requests matches the fault rule s.Rule. For the fault killsAt, that request or
// its response is lost. For killsLate, the request is applied after the replacement process has started.
func (pl *player) killAt(r *running, s step) {
	pl.mu.Lock()
	generation := r.generation
	pl.mu.Unlock()
	name := pl.armFor(s, s.Target)
	pl.mu.Lock()
	delete(pl.rules, name) // so that the statistics count this fault once, as a kill
	pl.mu.Unlock()
	pl.background.Go(func() {
		if _, err := pl.hub.WaitReached(pl.ctx, name); err != nil {
			return
		}
		pl.endProcess(r, generation, s.Kind, s.For)
		pl.in(s.For+30*second, func() { _ = pl.hub.Disarm(name) })
	})
}

// jumpAtCall makes a process's clock jump while it waits for a downstream response.
func (pl *player) jumpAtCall(r *running, s step) {
	name := pl.armFor(s, s.Target)
	pl.mu.Lock()
	delete(pl.rules, name) // so that the statistics count this fault once, as a clock jump
	id, clock := r.id, pl.clocks[r.id]
	pl.mu.Unlock()
	pl.background.Go(func() {
		if _, err := pl.hub.WaitReached(pl.ctx, name); err != nil {
			return
		}
		time.Sleep(second)
		pl.jumpClock(id, clock, s)
	})
}

func (pl *player) jumpClock(process string, clock *atomic.Int64, s step) {
	clock.Add(int64(s.Jump))
	pl.note("clock jump", process, s.Jump.String(), 0)
	pl.count(s.Kind)
}

func (pl *player) pause(r *running, d time.Duration) {
	pl.mu.Lock()
	if r.down || r.paused {
		pl.mu.Unlock()
		return
	}
	r.paused = true
	generation := r.generation
	pl.hub.Isolate(r.id)
	pl.h.faults[pauses]++
	pl.note("cut off", r.id, "", 0)
	pl.mu.Unlock()
	pl.in(d, func() {
		pl.mu.Lock()
		defer pl.mu.Unlock()
		if r.paused && r.generation == generation {
			r.paused = false
			pl.hub.Rejoin(r.id)
			pl.note("rejoined", r.id, "", 0)
		}
	})
}

// steal runs a competing receiver, which is not part of the product, for the duration s.For. That receiver applies
// the given settlement to every message that it gets.
func (pl *player) steal(s step, from servicebus.Receiver, as delivery.Settlement) {
	last := pl.hub.Last()
	stop := pl.consume(from, as)
	pl.background.Go(func() {
		time.Sleep(s.For)
		stop()
		for _, e := range pl.hub.Events(last) {
			if e.Kind == "settled" && e.Client == "test" {
				pl.count(s.Kind)
			}
		}
	})
}

// outlastThrottling retries a management request each second, for an hour. A simulated namespace may get only a
// few throttling credits a second, and one peek can then use up the credits of several minutes.
var outlastThrottling = policy.RetryOptions{MaxRetries: 3600, RetryDelay: second, MaxRetryDelay: second}

// alter disturbs a queue or topic in one of two ways. It updates the entity, which detaches its AMQP links. Or it
// disables the entity for the duration s.For, so that no link can attach.
func (pl *player) alter(s step) {
	set := func(status admin.EntityStatus) {
		transport := inprocess.Transport(pl.ServiceBus.Admin())
		defer transport.Close()
		client, err := admin.NewClientFromConnectionString(fixture.ConnectionString, &admin.ClientOptions{ClientOptions: azcore.ClientOptions{Transport: transport, Retry: outlastThrottling}})
		if err == nil {
			err = setStatus(client, s.Entity, status)
		}
		if err != nil {
			pl.reportProblem(fmt.Sprintf("%s %s: %v", s.Kind, s.Entity, err))
		}
	}
	pl.count(s.Kind)
	if s.Kind == changes {
		set(admin.EntityStatusActive)
		return
	}
	set(admin.EntityStatusDisabled)
	select {
	case <-time.After(s.For):
	case <-pl.ctx.Done():
	}
	set(admin.EntityStatusActive)
}

// setStatus sets the status of a queue or topic through the management API.
func setStatus(client *admin.Client, entity string, status admin.EntityStatus) error {
	if entity == message.Tasks {
		current, err := client.GetQueue(context.Background(), entity, nil)
		if err != nil || current == nil { // current is nil if another fault has deleted the queue
			return err
		}
		current.Status = &status
		_, err = client.UpdateQueue(context.Background(), entity, current.QueueProperties, nil)
		return err
	}
	current, err := client.GetTopic(context.Background(), entity, nil)
	if err != nil {
		return err
	}
	current.Status = &status
	_, err = client.UpdateTopic(context.Background(), entity, current.TopicProperties, nil)
	return err
}

// orchestratorAPI returns the API of a running orchestrator, or nil.
func (pl *player) orchestratorAPI() http.Handler {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	for _, slot := range pl.h.plan.processes() {
		if r := pl.slots[slot]; r.api != nil && !r.down && !r.paused {
			return r.api
		}
	}
	return nil
}

// callAPI sends one request to an orchestrator and returns the status, or 0 if none is running.
func (pl *player) callAPI(method, path, body, etag string) int {
	status, _ := pl.exchange(method, path, body, etag)
	return status
}

// exchange sends a request to the orchestrator's API, and returns the response's status and body.
func (pl *player) exchange(method, path, body, etag string) (status int, response []byte) {
	header := http.Header{}
	if etag != "" {
		header.Set("If-Match", etag)
	}
	return pl.exchangeWith(method, path, body, header)
}

func (pl *player) exchangeWith(method, path, body string, header http.Header) (status int, response []byte) {
	api := pl.orchestratorAPI()
	if api == nil {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 40*second)
	defer cancel()
	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body))
	r.Header = header
	r.Header.Set("Content-Type", "application/json")
	w := httptest.NewRecorder()
	api.ServeHTTP(w, r)
	return w.Code, w.Body.Bytes()
}

// deliver sends a message as another program would. The message may be lost.
func (pl *player) deliver(entity string, m message.Message, err error) {
	if err != nil {
		pl.reportProblem(err.Error())
		return
	}
	sender, err := pl.bus.Sender(entity)
	if err != nil {
		pl.reportProblem(err.Error())
		return
	}
	_ = sender.Send(context.Background(), m)
}
