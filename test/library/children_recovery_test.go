package library_test

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"oneeffect"
	"oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/taskctl/cli"
	"oneeffect/internal/taskctl/command"
	"oneeffect/internal/tasks/advice"
	"oneeffect/internal/wiring/process"
	"oneeffect/test/fixture"
	"oneeffect/test/fixture/services"
)

// shippingFailure is one way in which the call "ship" fails, with what the operator then intends.
type shippingFailure struct {
	err        error // the result of the first call
	applied    bool  // that call has its effect nevertheless
	atMostOnce bool
	unpaid     bool // no step precedes the call
	refunds    bool // the step before it has a compensation
	byHand     bool // the operator ships the order

	asStep  advice.Condition   // selects the line of advice to follow
	asChild []advice.Condition // the lines for a child, if they differ

	effects string
	keys    int // how many idempotency keys "ship" sends
}

// Moving a call from RunStep to RunChildren changes no effect of following the advice (claim/C37, claim/C38).
func TestChildren_RecoverAsAStepDoes(t *testing.T) {
	t.Parallel()
	const all = "charge ship notify"
	silent := errors.New("no response")
	forbidden := oneeffect.FromStatus(http.StatusForbidden, nil, errors.New("no permission"))
	stored := oneeffect.FromStatus(http.StatusPaymentRequired, http.Header{"Idempotent-Replayed": {"true"}}, errors.New("no credit"))
	busy := oneeffect.RetryAfter(5*time.Minute, errors.New("busy"))
	type lines = []advice.Condition
	for name, failure := range map[string]shippingFailure{
		"rejected":                 {err: forbidden, asStep: advice.CauseFixed, effects: all, keys: 1},
		"rejected without a key":   {err: forbidden, atMostOnce: true, asStep: advice.CauseFixed, effects: all},
		"rejection stored":         {err: stored, asStep: advice.CauseFixed, effects: all, keys: 2},
		"rejected and compensated": {err: forbidden, refunds: true, asStep: advice.NothingLeft, effects: "charge refund", keys: 1},
		"rejected and given up":    {err: forbidden, unpaid: true, asStep: advice.NotWanted, keys: 1},
		"wrong payload":            {err: forbidden, unpaid: true, asStep: advice.PayloadWrong, effects: "ship notify", keys: 2},
		"out of tries":             {err: silent, refunds: true, asStep: advice.CauseFixed, effects: all, keys: 1},
		"unknown and applied":      {err: silent, atMostOnce: true, refunds: true, applied: true, asStep: advice.EffectFound, effects: all},
		"unknown and not applied":  {err: silent, atMostOnce: true, refunds: true, asStep: advice.EffectMissing, effects: all},
		"unknown and given up":     {err: silent, atMostOnce: true, asStep: advice.NotWanted, asChild: lines{advice.DoubtGivenUp}, effects: "charge"},
		"retrying and given up":    {err: busy, asStep: advice.NotWanted, asChild: lines{advice.ChildGivenUp}, effects: "charge", keys: 1},
		"retrying and done by hand": {
			err: busy, refunds: true, byHand: true, asStep: advice.NotWanted, asChild: lines{advice.BeforeByHand, advice.ByHand}, effects: all, keys: 1,
		},
	} {
		for form, child := range map[string]bool{"step": false, "child": true} {
			t.Run(name+"/"+form, func(t *testing.T) {
				t.Parallel()
				d := openShippingDesk(t, failure, child)
				d.attend()
				d.mu.Lock()
				defer d.mu.Unlock()
				if got := strings.Join(d.done, " "); got != failure.effects || len(d.sentKeys) != failure.keys {
					t.Errorf("got the effects %q with the keys %q, want %q with %d", got, d.sentKeys, failure.effects, failure.keys)
				}
			})
		}
	}
}

// shippingDesk runs the order "7" and taskctl, in real time.
type shippingDesk struct {
	relayWorld
	shippingFailure
	child bool
	env   process.Environment

	mu             sync.Mutex
	called         bool
	done, sentKeys []string
}

func openShippingDesk(t *testing.T, failure shippingFailure, child bool) *shippingDesk {
	var o fixture.Options
	o.ServiceBus.Namespace.Queues = []broker.QueueConfig{{Name: "in"}}
	f := fixture.New(t, o)
	d := &shippingDesk{relayWorld: relayWorld{Fixture: f, t: t, bus: f.ServiceBusSDK("shop")}, shippingFailure: failure, child: child}
	d.env = process.Environment{"SERVICEBUS_CONNECTION_STRING=" + f.ListenServiceBus(), "ONEEFFECT_TASKCTL_COSMOS_ENDPOINT=" + f.ListenHTTP(f.Cosmos)}
	var at process.Settings
	deps := services.Connect(f, &at, "depot")
	w := oneeffect.NewWorker(oneeffect.Config{
		ID: "depot", Logger: deps.Log, ServiceBusConnectionString: at.ConnectionString, CosmosEndpoint: at.Endpoint, CosmosKey: at.CosmosKey,
		ServiceBusDialer: deps.Dial, CosmosTransport: deps.CosmosTransport, Queue: "in", Format: oneeffect.FormatJSON, Key: ".messageId",
	})
	oneeffect.HandleWorkflow(w, "t", d.order, oneeffect.WithAttempts(1))
	oneeffect.Handle(w, "ship", d.idempotency(), d.ship, oneeffect.WithAttempts(1))
	f.Go(w.Run)
	d.produce("7", "1")
	return d
}

func (d *shippingDesk) idempotency() oneeffect.Idempotency {
	if d.atMostOnce {
		return oneeffect.AtMostOnce()
	}
	return oneeffect.Idempotent(24 * time.Hour)
}

func (d *shippingDesk) order(wf *oneeffect.Workflow[int]) (_ string, err error) {
	step := func(name string) (string, error) {
		return oneeffect.RunStep(wf, name, oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[int]) (string, error) { return d.apply(name), nil })
	}
	if !d.unpaid {
		_, _ = step("charge")
	}
	if d.refunds {
		wf.Compensate("refund", oneeffect.AtMostOnce(), func(context.Context, oneeffect.Task[int]) error {
			d.apply("refund")
			return nil
		})
	}
	if d.child {
		err = oneeffect.RunChildren[string](wf, "ship", []oneeffect.Child{{Name: "parcel", Type: "ship", Payload: wf.Payload}})[0].Err
	} else {
		_, err = oneeffect.RunStep(wf, "ship", d.idempotency(), d.ship)
	}
	if err != nil {
		return "", err
	}
	return step("notify")
}

func (d *shippingDesk) apply(effect string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.done = append(d.done, effect)
	return effect
}

func (d *shippingDesk) ship(_ context.Context, t oneeffect.Task[int]) (_ string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if key := t.IdempotencyKey; key != "" && !slices.Contains(d.sentKeys, key) {
		d.sentKeys = append(d.sentKeys, key)
	}
	if !d.called {
		d.called, err = true, d.err
	}
	if err == nil || d.applied {
		d.done = append(d.done, "ship")
	}
	return "parcel", err
}

// attend follows the advice, and waits for the end of the order.
func (d *shippingDesk) attend() {
	task, conditions := parentID, []advice.Condition{d.asStep}
	if d.child && d.asChild != nil {
		task, conditions = claim.ChildID(parentID, 1), d.asChild
	}
	claims := d.OpenCosmos("reader").Claims()
	phase := func(id string) claim.Phase {
		stored, _ := claims.Record(id).Read(d.Context()) // after an error, the caller tries again
		return stored.Claim.Phase()
	}
	d.until("the failure", func() bool { return phase(task) == claim.PhaseRetrying || d.deadLetters() != "" })
	if d.byHand {
		d.apply("ship")
	}
	for _, when := range conditions {
		d.follow("get "+task+" --queue in", when)
	}
	d.until("the end", func() bool {
		p := phase(parentID)
		return p == claim.PhaseCompleted || p == claim.PhaseCancelled || p == claim.PhaseFailed && !strings.HasSuffix(d.effects, "notify")
	})
	if d.byHand && phase(parentID) == claim.PhaseCancelled { // that advice is to finish the whole task by hand
		d.apply("notify")
	}
}

// follow runs the command that the output of get advises under a condition. It follows a reference to a child.
func (d *shippingDesk) follow(get string, when advice.Condition) {
	out := d.taskctl(get)
	for line := range strings.Lines(out) {
		switch _, advised, _ := strings.Cut(line, ": taskctl "); {
		case strings.Contains(line, string(advice.ChildStuck)):
			d.follow(advised, when)
			return
		case strings.HasPrefix(line, "next: "+string(when)):
			d.taskctl(advised)
			return
		}
	}
	d.t.Fatalf("%s has no advice %q:\n%s", get, when, out)
}

// taskctl fills in the placeholders of a command, and runs it without the wait before an assertion.
func (d *shippingDesk) taskctl(line string) string {
	args := strings.Fields(strings.NewReplacer("<TEXT>", "advised", "<REF>", "parcel", "VALUE", `"parcel"`, "--assert-not-applied", "--assert-not-applied --replay-settle=0s").Replace(line))
	if i := slices.Index(args, "'@FILE'"); i >= 0 {
		path := filepath.Join(d.t.TempDir(), "payload.json")
		d.Must(os.WriteFile(path, []byte("2"), 0o600))
		args[i] = "@" + path
	}
	var out bytes.Buffer
	if code := cli.Run(d.Context(), args, d.env, &out, &out); code != command.ExitOK {
		d.t.Fatalf("%q exits with %d:\n%s", args, code, &out)
	}
	return out.String()
}

func (d *shippingDesk) until(what string, reached func() bool) {
	for start := time.Now(); !reached(); time.Sleep(50 * time.Millisecond) {
		if time.Since(start) > time.Minute {
			d.t.Fatalf("timed out waiting for %s:\n%s", what, d.taskctl("get 7 --queue in"))
		}
	}
}
