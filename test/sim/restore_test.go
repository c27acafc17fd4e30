package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect"
	cosmosemulator "oneeffect/emulator/cosmos"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/tasks/queues"
	"oneeffect/internal/wiring/process"
)

// A restore rewinds every claim, so the checks of TestHistories do not hold across one. These histories have their own.

// parcel is the payload of a task whose steps are a keyed charge, an optional sleep, a letter without a key and a keyed notice.
type parcel struct {
	ID                 string
	Sleep, Slow, Delay int64 // in nanoseconds; Slow is how long the letter takes, and Delay how long the notice is throttled
}

// post is a downstream that counts the effects of each task's steps.
type post struct {
	mu        sync.Mutex
	effects   map[string]int
	throttled map[string]bool
}

func (p *post) count(id, step string) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.effects[id+step]
}

// call applies a step. Only a repeat of the letter is a second effect.
func (p *post) call(order parcel, step string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if step == "notice" && order.Delay > 0 && !p.throttled[order.ID] {
		p.throttled[order.ID] = true
		return oneeffect.RetryAfter(time.Duration(order.Delay), errors.New("busy"))
	}
	if step == "letter" || p.effects[order.ID+step] == 0 {
		p.effects[order.ID+step]++
	}
	return nil
}

func (w *world) postWorker(id string, p *post) (stop func()) {
	var at process.Settings
	deps := w.connect(&at, id)
	worker := oneeffect.NewWorker(oneeffect.Config{
		ID: id, Queue: ordersQueue.Queue, Format: oneeffect.FormatJSON, Key: ".body.ID", Logger: deps.Log,
		ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport,
	})
	oneeffect.HandleWorkflow(worker, "parcel", func(wf *oneeffect.Workflow[parcel]) (int, error) {
		for _, step := range []string{"charge", "letter", "notice"} {
			kind := oneeffect.Idempotent(24 * time.Hour)
			if step == "letter" {
				if kind = oneeffect.AtMostOnce(); wf.Payload.Sleep > 0 {
					wf.Sleep("pack", time.Duration(wf.Payload.Sleep))
				}
			}
			_, err := oneeffect.RunStep(wf, step, kind, func(_ context.Context, t oneeffect.Task[parcel]) (int, error) {
				if w.hub.Isolated(id) {
					return 0, errors.New("no response")
				}
				err := p.call(t.Payload, step)
				if step == "letter" {
					time.Sleep(time.Duration(t.Payload.Slow))
				}
				return 0, err
			})
			if err != nil {
				return 0, err
			}
		}
		return 0, nil
	})
	return w.Go(func(ctx context.Context) error {
		if err := worker.Run(ctx); !w.hub.Isolated(id) {
			return err
		}
		return nil
	})
}

// Whenever the backup was made and the worker was killed, no letter is sent twice after a restore, or after claims are
// deleted. Each task finishes, or has a dead letter (claim/C49, worker/W23, worker/W24).
func TestLostClaims_RepeatNoEffect(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inStandaloneWorld(t, func(_ *testing.T, w *world) { w.loseClaims(stream(seed, "lost claims"), seed%3 != 0) })
		})
	}
}

func (w *world) loseClaims(r *rand.Rand, byRestore bool) {
	const tasks = 16
	p := &post{effects: map[string]int{}, throttled: map[string]bool{}}
	upTo := func(d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }
	sometimes := func(d time.Duration) time.Duration { return time.Duration(r.IntN(2)) * (time.Second + upTo(d)) }
	stop, backupAt := w.postWorker("worker-1", p), r.IntN(tasks)
	var backup *cosmosemulator.Backup
	for n := range tasks {
		time.Sleep(time.Second + upTo(4*time.Second))
		body := fmt.Appendf(nil, `{"ID":"%d","Sleep":%d,"Slow":%d,"Delay":%d}`, n, sometimes(3*time.Minute), sometimes(15*time.Second), sometimes(2*time.Minute))
		if w.produce(ordersQueue, &azservicebus.Message{MessageID: new(strconv.Itoa(n)), Subject: new("parcel"), Body: body}); n == backupAt {
			backup = w.Cosmos.Backup()
		}
	}
	if time.Sleep(time.Second); byRestore {
		w.hub.Isolate("worker-1")
	}
	stop()
	if byRestore {
		w.restore(backup)
	} else {
		claims, err := w.CosmosSDK("test").NewContainer("oneeffect", "claims")
		w.Must(err)
		for n := range tasks {
			id := decoder.ClaimID(ordersQueue.Queue, "parcel", strconv.Itoa(n))
			_, _ = claims.DeleteItem(w.t.Context(), azcosmos.NewPartitionKeyString(id), id, nil) // a task that has not started has none
		}
	}
	w.postWorker("worker-2", p)
	time.Sleep(10 * time.Minute)

	dead := map[string]bool{}
	for _, l := range w.inspectDead(ordersQueue.Queue) {
		if dead[l.OriginalID] = true; !l.NeedsCheck() {
			w.t.Errorf("task %s: its dead letter %s has the verdict %q, which needs no check", l.OriginalID, l.Reason, l.Verdict)
		}
	}
	for n := range tasks {
		if id := strconv.Itoa(n); p.count(id, "letter") > 1 || p.count(id, "notice") == 0 && !dead[id] {
			w.t.Errorf("task %s has %d letters, %d notices and a dead letter: %t", id, p.count(id, "letter"), p.count(id, "notice"), dead[id])
		}
	}
	if len(dead) == 0 {
		w.t.Error("the loss has affected no task")
	}
}

// restore replaces the account, and accepts that as an operator does.
func (w *world) restore(backup *cosmosemulator.Backup) {
	time.Sleep(2 * time.Second) // the clock of Cosmos DB has whole seconds
	w.Must(w.Restore(backup, cosmosemulator.Options{}))
	w.openClients()
	source := &queues.Source{From: ordersQueue, Actor: "operator", Claims: w.db.Claims(), Records: w.db.Finder(), Timeout: storeTimeout}
	_, err := source.Accept(w.t.Context(), queues.AcceptRequest{Restored: true, Reason: "restore"})
	w.Must(err)
}
