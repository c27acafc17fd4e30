package harness

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/message"
)

// The IDs and names that appear in the demo.
const (
	task           = "82f3"
	letter         = "82f4"
	worker1        = "worker-1"
	worker2        = "worker-2"
	orchestratorID = "orchestrator"
	holdRule       = "completion-of-worker-1"
	subscription   = message.TaskEvents + "/subscriptions/" + message.Orchestrator
)

// arrow is one message of the demo's sequence diagram. Its observe function finds proof of that message in the
// records of Service Bus, Cosmos DB or the downstream. It never relies on what a worker reports.
type arrow struct {
	between string
	text    string
	observe func(context.Context, *demonstration) (sight, error)
}

// sight is the proof that one step of the demo has happened: its time, and a description of the event.
type sight struct {
	at     time.Time
	source string
}

func saw(e event, where, format string, args ...any) sight {
	return sight{e.At, fmt.Sprintf("%s event %d: %s", where, e.Seq, fmt.Sprintf(format, args...))}
}

var arrows = []arrow{
	{"Service Bus -> worker 1", "deliver " + task + ", attempt 1", func(ctx context.Context, d *demonstration) (sight, error) {
		return d.delivered(ctx, worker1, 1)
	}},
	{"worker 1 -> claim", "claim " + task + ", IN_PROGRESS, lease", claimed},
	{"worker 1 -> downstream", "POST /customers, Idempotency-Key " + task, func(ctx context.Context, d *demonstration) (sight, error) {
		return d.called(ctx, worker1)
	}},
	{"downstream -> worker 1", "201 Created", created},
	{"worker 1", "killed before the result is recorded", killed},
	{"Service Bus -> worker 2", "lock expired, deliver " + task + " again", redelivered},
	{"worker 2 -> claim", "IN_PROGRESS with a stale lease: take over", takenOver},
	{"worker 2 -> downstream", "POST /customers, Idempotency-Key " + task, func(ctx context.Context, d *demonstration) (sight, error) {
		return d.called(ctx, worker2)
	}},
	{"downstream -> worker 2", "200 OK, the same resource", replayed},
	{"worker 2 -> claim", "COMPLETED with the result", recorded},
	{"worker 2 -> Service Bus", "TaskCompleted, then complete the message", published},
	{"Service Bus -> orchestrator", "completion of " + task, announced},
	{"orchestrator -> Cosmos DB", "RUNNING to COMPLETED if the ETag matches", moved},
	{"Cosmos DB -> orchestrator", "duplicate: no-op, message settled", ignored},
}

func (d *demonstration) delivered(ctx context.Context, to string, count int) (sight, error) {
	e, err := d.events.await(ctx, func(e event) bool {
		return e.Kind == "delivered" && e.Entity == message.Tasks && e.Key == task && e.Client == to
	})
	if err != nil {
		return sight{}, err
	}
	if e.Delivery != count {
		return sight{}, fmt.Errorf("delivery %d of %s to %s, want %d", e.Delivery, task, to, count)
	}
	return saw(e, "Service Bus", "delivered to %s, count %d", to, count), nil
}

// readClaim reads the claim of the demo's task from Cosmos DB.
func (d *demonstration) readClaim(ctx context.Context) (claim.Stored, error) {
	return d.store.Claims().Record(task).Read(ctx)
}

func claimed(ctx context.Context, d *demonstration) (sight, error) {
	e, err := d.events.await(ctx, func(e event) bool {
		return e.Entity == "claims" && e.Operation == "create" && e.Client == worker1 && e.Key == task && e.Status == http.StatusCreated
	})
	if err != nil {
		return sight{}, err
	}
	s, err := d.readClaim(ctx)
	if err != nil {
		return sight{}, err
	}
	c := s.Claim
	if c.Status != claim.StatusInProgress || c.Fence != 1 || !strings.HasPrefix(c.Owner, worker1+"/") {
		return sight{}, fmt.Errorf("the claim is %s, fence %d, owner %s", c.Status, c.Fence, c.Owner)
	}
	return saw(e, "Cosmos DB", "claim %s, fence %d, lease %d s", c.Status, c.Fence, c.LeaseSeconds), nil
}

func (d *demonstration) called(ctx context.Context, by string) (sight, error) {
	e, err := d.events.await(ctx, func(e event) bool {
		return e.Service == "downstream" && e.Kind == "call" && e.Path == "/customers" && e.Client == by && e.Key == task
	})
	if err != nil {
		return sight{}, err
	}
	return saw(e, "ledger", "%s %s by %s", e.Method, e.Path, by), nil
}

func (d *demonstration) reply(ctx context.Context, to string) (event, error) {
	return d.events.await(ctx, func(e event) bool {
		return e.Service == "downstream" && e.Kind == "reply" && e.Path == "/customers" && e.Client == to && e.Key == task
	})
}

func created(ctx context.Context, d *demonstration) (sight, error) {
	e, err := d.reply(ctx, worker1)
	if err != nil {
		return sight{}, err
	}
	if e.Status != http.StatusCreated || e.Effects != 1 {
		return sight{}, fmt.Errorf("HTTP %d with %d effects, want 201 with 1", e.Status, e.Effects)
	}
	d.resource = e.Resource
	return saw(e, "ledger", "%d, %s, %s", e.Status, e.Resource, plural(e.Effects, "effect")), nil
}

// killed waits until the emulator has intercepted the write that would record the result, and then kills worker 1.
func killed(ctx context.Context, d *demonstration) (sight, error) {
	if _, err := d.events.await(ctx, func(e event) bool { return e.Kind == "rule-reached" && e.Rule == holdRule }); err != nil {
		return sight{}, fmt.Errorf("wait for worker 1 to write its result: %w", err)
	}
	if d.lie != lieNoKill {
		d.worker1.kill()
	}
	// Wait until the worker has disconnected from both Service Bus and Cosmos DB, so that a worker that is still
	// running is not mistaken for a dead one.
	gone, err := d.events.await(ctx, func(e event) bool { return e.Kind == "disconnected" && e.Client == worker1 })
	if err != nil {
		return sight{}, fmt.Errorf("wait for worker 1 to disconnect from Service Bus: %w", err)
	}
	if _, err := d.events.await(ctx, func(e event) bool { return e.Kind == "peer-gone" && e.Rule == holdRule }); err != nil {
		return sight{}, fmt.Errorf("wait for worker 1 to disconnect from Cosmos DB: %w", err)
	}
	if !d.worker1.killed() {
		return sight{}, errors.New("worker 1 was not terminated by SIGKILL")
	}
	if d.stands, err = d.readClaim(ctx); err != nil {
		return sight{}, err
	}
	if c := d.stands.Claim; c.Status != claim.StatusInProgress || c.Fence != 1 {
		return sight{}, fmt.Errorf("the claim is %s, fence %d", c.Status, c.Fence)
	}
	return saw(gone, "Service Bus", "connection lost; SIGKILL; claim still %s, fence 1", claim.StatusInProgress), nil
}

func redelivered(ctx context.Context, d *demonstration) (sight, error) {
	if _, err := d.worker(ctx, worker2, d.handlers, demoWorker...); err != nil {
		return sight{}, err
	}
	expired, err := d.events.await(ctx, func(e event) bool {
		return e.Kind == "lock-expired" && e.Entity == message.Tasks && e.Key == task
	})
	if err != nil {
		return sight{}, fmt.Errorf("wait for the message lock to expire: %w", err)
	}
	s, err := d.delivered(ctx, worker2, 2)
	if err != nil {
		return sight{}, err
	}
	s.source = fmt.Sprintf("Service Bus event %d: lock expired; %s", expired.Seq, s.source)
	return s, nil
}

// takenOver checks that worker 2 replaced exactly the version of the claim that worker 1 left, and only after
// its lease had expired by the Cosmos DB clock.
func takenOver(ctx context.Context, d *demonstration) (sight, error) {
	if d.stands.ETag == "" {
		return sight{}, errors.New("worker 1's claim was not read after the kill")
	}
	e, err := d.events.await(ctx, func(e event) bool {
		return e.Entity == "claims" && e.Operation == "replace" && e.Client == worker2 && e.Key == task && e.Status == http.StatusOK
	})
	if err != nil {
		return sight{}, err
	}
	read, err := d.events.await(ctx, func(e event) bool {
		return e.Entity == "claims" && e.Operation == "read" && e.Client == worker2 && e.Key == task && e.Status == http.StatusOK
	})
	if err != nil {
		return sight{}, err
	}
	left, err := d.events.await(ctx, func(e event) bool {
		return e.Entity == "claims" && e.ETagAfter == string(d.stands.ETag) && e.Client == worker1
	})
	if err != nil {
		return sight{}, err
	}
	lease := time.Duration(d.stands.Claim.LeaseSeconds) * time.Second
	if age := e.At.Sub(left.At); read.Seq > e.Seq || e.ETagBefore != string(d.stands.ETag) || age <= lease {
		return sight{}, fmt.Errorf("the takeover replaced ETag %s at age %v; want ETag %s, read first and older than %v", e.ETagBefore, age, d.stands.ETag, lease)
	}
	return saw(e, "Cosmos DB", "read by event %d; replaced by %s, %.1f s after its last write, lease %v", read.Seq, worker2, e.At.Sub(left.At).Seconds(), lease), nil
}

func replayed(ctx context.Context, d *demonstration) (sight, error) {
	e, err := d.reply(ctx, worker2)
	if err != nil {
		return sight{}, err
	}
	if e.Status != http.StatusOK || e.Resource != d.resource || e.Effects != 1 {
		return sight{}, fmt.Errorf("HTTP %d, %s, %s; the first call created %s", e.Status, e.Resource, plural(e.Effects, "effect"), d.resource)
	}
	return saw(e, "ledger", "%d, %s, %s", e.Status, e.Resource, plural(e.Effects, "effect")), nil
}

func recorded(ctx context.Context, d *demonstration) (sight, error) {
	e, err := d.events.await(ctx, func(e event) bool {
		return e.Entity == "claims" && e.Operation == "replace" && e.Client == worker2 && e.Status == http.StatusOK && e.BodyStatus == string(claim.StatusCompleted)
	})
	if err != nil {
		return sight{}, err
	}
	s, err := d.readClaim(ctx)
	if err != nil {
		return sight{}, err
	}
	if c := s.Claim; c.Status != claim.StatusCompleted || c.Fence != 2 || c.Result == nil {
		return sight{}, fmt.Errorf("the claim is %s, fence %d", c.Status, c.Fence)
	}
	return saw(e, "Cosmos DB", "claim %s, fence %d, result %s", s.Claim.Status, s.Claim.Fence, s.Claim.Result.Ref), nil
}

// published checks that worker 2 published TaskCompleted before it completed the task message.
func published(ctx context.Context, d *demonstration) (sight, error) {
	var err error
	d.completed, err = d.events.await(ctx, func(e event) bool {
		return e.Kind == "enqueued" && strings.HasPrefix(e.Entity, message.TaskEvents) && e.Key == task+"/completed" && e.Client == worker2
	})
	if err != nil {
		return sight{}, err
	}
	settled, err := d.events.await(ctx, func(e event) bool {
		return e.Kind == "settled" && e.Entity == message.Tasks && e.Key == task && e.Client == worker2
	})
	if err != nil {
		return sight{}, err
	}
	if settled.Disposition != "completed" || settled.Seq < d.completed.Seq {
		return sight{}, fmt.Errorf("settled as %q by event %d, published by event %d", settled.Disposition, settled.Seq, d.completed.Seq)
	}
	return saw(d.completed, "Service Bus", "%s enqueued; event %d: message completed", d.completed.Key, settled.Seq), nil
}

func announced(ctx context.Context, d *demonstration) (sight, error) {
	e, err := d.events.await(ctx, func(e event) bool {
		return e.Kind == "delivered" && e.Entity == subscription && e.Key == task+"/completed" && e.Client == orchestratorID
	})
	if err != nil {
		return sight{}, err
	}
	return saw(e, "Service Bus", "delivered to %s", e.Client), nil
}

func moved(ctx context.Context, d *demonstration) (sight, error) {
	var err error
	d.moved, err = d.transitionSeen(ctx)
	if err != nil {
		return sight{}, err
	}
	s, err := d.store.Executions().Load(ctx, task)
	if err != nil {
		return sight{}, err
	}
	if s.Execution.Status != execution.Completed || d.moved.ETagBefore != d.ticket {
		return sight{}, fmt.Errorf("the execution is %s; the transition replaced ETag %s, want %s", s.Execution.Status, d.moved.ETagBefore, d.ticket)
	}
	return saw(d.moved, "Cosmos DB", "execution %s, replacing its initial ETag", s.Execution.Status), nil
}

func (d *demonstration) transitionSeen(ctx context.Context) (event, error) {
	return d.events.await(ctx, transitionOfTask)
}

func transitionOfTask(e event) bool {
	return e.Entity == "executions" && e.Operation == "patch" && e.Key == task && e.Status == http.StatusOK
}

// ignored sends TaskCompleted a second time, as a redelivery would. It checks that the orchestrator completes
// the duplicate message and does not write the execution again.
func ignored(ctx context.Context, d *demonstration) (sight, error) {
	if d.lie != lieNoDuplicate {
		if err := d.repeat(ctx); err != nil {
			return sight{}, err
		}
	}
	again, err := d.events.await(ctx, func(e event) bool {
		return e.Kind == "delivered" && e.Entity == subscription && e.Key == task+"/completed" && e.Seq > d.moved.Seq
	})
	if err != nil {
		return sight{}, fmt.Errorf("wait for the duplicate completion to be delivered: %w", err)
	}
	// The original has the same key, and may be settled after the duplicate's delivery.
	settled, err := d.events.await(ctx, func(e event) bool {
		return e.Kind == "settled" && e.Entity == subscription && e.Sequence == again.Sequence && e.Seq > again.Seq
	})
	if err != nil {
		return sight{}, fmt.Errorf("wait for the duplicate completion to be settled: %w", err)
	}
	s, err := d.store.Executions().Load(ctx, task)
	if err != nil {
		return sight{}, err
	}
	writes := d.events.count(transitionOfTask)
	if settled.Disposition != "completed" || string(s.ETag) != d.moved.ETagAfter || writes != 1 {
		return sight{}, fmt.Errorf("settled as %q, the execution was written %d times", settled.Disposition, writes)
	}
	return saw(settled, "Service Bus", "duplicate completion settled; execution unchanged, ETag %s", s.ETag), nil
}

// repeat publishes a duplicate of the TaskCompleted event that worker 2 published.
func (d *demonstration) repeat(ctx context.Context) error {
	s, err := d.readClaim(ctx)
	if err != nil {
		return err
	}
	c := s.Claim
	if c.Result == nil {
		return errors.New("cannot send a duplicate completion: the claim has no result")
	}
	m, err := message.Completed{
		ExecutionID: c.ID, Run: c.Run, Fence: c.Fence, ResultRef: c.Result.Ref, ResultDigest: c.Result.Digest, ExecutionETag: d.ticket,
	}.Message(time.Now())
	if err != nil {
		return err
	}
	topic, err := d.bus.Sender(message.TaskEvents)
	if err != nil {
		return err
	}
	return topic.Send(ctx, m)
}
