package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/core/exclusive"
	"oneeffect/internal/decode/decoder"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"
)

// The feature "accounts" sends bursts of changes to three accounts, each of which is an exclusive key. The changes
// have their own queue, workers and downstream.
const (
	accounts, teller = "accounts", "teller" // the feature and its queue, and its kind of process

	creditType   = "credit"   // one idempotent step, and a short deadline
	debitType    = "debit"    // one non-idempotent step
	transferType = "transfer" // an idempotent and a non-idempotent step
	reviewType   = "review"   // a workflow: a read-only step, a step with a compensation, a sleep or a child, and a last step
	entryType    = "entry"    // the child of a review; it is not exclusive itself

	sendsChange = "a change to an account is sent"
)

// creditDeadline is shorter than some backlogs, and than many failures remain.
const creditDeadline = time.Minute

// The steps of the changes. A handler with one step uses stepPost.
const stepRead, stepReserve, stepRelease, stepEntry, stepPost = "read", "reserve", "release", "entry", "post"

var (
	tellers      = []string{teller + "-1", teller + "-2"}
	accountNames = []string{"a", "b", "c"}
)

// accountChange is a task with an exclusive key. Its name, such as "change3", is its message's id.
type accountChange struct {
	Type, Account, ClaimID string
	Takes                  time.Duration // the duration of a call
	Sleep                  time.Duration // for a review; 0: it runs a child instead
	Continues              bool          // a review passes its read to Continue
	TimeToLive             time.Duration // of its first message; 0: unlimited

	Step   string        // the step whose first calls go wrong, or ""
	Mishap bookingMishap // what happens to them
	Calls  int           // how many they are

	Patience time.Duration // how long the operator leaves a failure alone
	Remedy   string        // what the operator then tries first, such as cancelsChange
}

// changeIsRejected is the mishap of a call that the downstream rejects.
const changeIsRejected bookingMishap = "rejected"

type changePayload struct {
	Name, Account string
	Read          int `json:",omitempty"` // in a review's second round: the number of its read
}

type accountsPlan struct{ Changes map[string]*accountChange }

func init() {
	cosmos := func(operation string) control.Match {
		return control.Match{Service: "cosmos", Operation: operation, Entity: "claims"}
	}
	crashPoints[teller] = []control.Match{cosmos("create"), cosmos("replace"), cosmos("replace"), cosmos("delete"), {Service: "servicebus", Operation: "send"}}
	register(feature{
		name: accounts, chance: 0.07, steady: true, taskless: true, causes: azureFails, stage: stageFaults,
		// The checks measure the replay delay in true time, and this feature's operator sends no lost message again.
		excludes: []string{"server-clock-jumps", failover},
		checks:   []string{checkApart, checkFresh, checkFreed, checkCertain, checkPatient},
		counts:   slices.Concat([]string{sendsChange, failsBehindHolder, outlastsDeadline, discardsHolder, restartsChange, expiresHolder}, changeRemedies, keyWaits, keyHandovers),
		generate: (*choice).planChanges,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: accounts, DeadLetterExpired: true})
		},
		start: func(s *simulation) { // the first account starts with the item of a holder whose claim has expired
			_, err := s.db.ExclusiveKeys().Write(s.Context(), exclusive.Hash(accountNames[0]), exclusive.Item{Holder: "expired"})
			s.Must(err)
		},
		processes: map[string]func(*simulation, *running){teller: (*simulation).startTeller},
		actions: map[string]func(*simulation, step){
			sendsChange:   inBackground(func(s *simulation, st step) { s.sendChange(st.Target, s.change(st.Target).TimeToLive) }),
			cancelsChange: inBackground(func(s *simulation, st step) { s.cancelChange(s.change(st.Target).ClaimID) }),
		},
		round: (*simulation).attendChanges,
		check: (*simulation).checkAccounts,
	})
}

// planChanges plans two bursts for each account, and faults of the workers during every burst.
func (c *choice) planChanges() {
	c.plan.Others = append(c.plan.Others, tellers...)
	planning[accountsPlan](c).Changes = map[string]*accountChange{}
	for _, account := range slices.Concat(accountNames, accountNames) {
		at := c.time(5*second, 10*time.Minute)
		for range 2 + c.IntN(2) {
			c.addChange(account, at+oneOf(c, 0, c.time(0, 10*second)))
		}
		c.disturbStage(oneOf(c, tellers...), at-second)
		during := at + c.time(0, 8*second)
		switch c.IntN(4) {
		case 0:
			c.add(step{At: during, For: c.time(10*second, 150*second), Kind: pauses, Target: oneOf(c, tellers...)})
		case 1: // the holder's lease expires
			for _, slot := range tellers {
				c.add(step{At: during, For: c.time(70*second, 2*time.Minute), Kind: kills, Target: slot})
			}
		}
		if commits := c.IntN(5); commits > 0 && c.plan.has(replicaLag) {
			c.add(step{At: at, For: time.Minute, Kind: lagsCommits, Entity: "claims", N: commits})
		}
	}
}

func (c *choice) addChange(account string, at time.Duration) {
	changes := planning[accountsPlan](c).Changes
	name, taskType := fmt.Sprint("change", len(changes)), oneOf(c, creditType, debitType, transferType, reviewType, reviewType)
	change := &accountChange{
		Type: taskType, Account: account, ClaimID: decoder.ClaimID(accounts, taskType, name),
		Takes: oneOf(c, c.time(0, second), c.time(0, 10*second)), Sleep: oneOf(c, 0, c.time(second, 90*second)),
		Patience: c.time(0, 5*time.Minute), Remedy: oneOf(c, replaysChange, replaysChange, repairsChange, cancelsChange, erasesChange),
	}
	changes[name] = change
	if c.oneIn(2) {
		change.Step, change.Calls = stepPost, oneOf(c, 1, 1, callAttempts)
		change.Mishap = oneOf(c, changeIsRejected, changeIsRejected, changeIsRejected, bookingIsLost, bookingIsUnconfirmed, bookingIsLate)
		if (taskType == transferType || taskType == reviewType) && c.oneIn(3) {
			change.Step = stepReserve
		}
	}
	c.varyHolder(change)
	for range oneOf(c, 1, 1, 2) {
		c.add(step{At: at, Kind: sendsChange, Target: name})
	}
	if !c.oneIn(6) {
		return
	}
	if taskType == reviewType && change.Sleep == 0 { // the cancel may find a child whose call is still under way
		change.Step, change.Mishap, change.Calls = stepEntry, bookingIsLate, callAttempts
	}
	c.add(step{At: at + c.time(0, 40*second), Kind: cancelsChange, Target: name})
}

func (s *simulation) change(name string) *accountChange {
	return planned[accountsPlan](s.plan).Changes[name]
}

func (p changePayload) body() []byte {
	body, _ := json.Marshal(p) // a struct of strings always encodes
	return body
}

func (s *simulation) sendChange(name string, ttl time.Duration) {
	change := s.change(name)
	m := &azservicebus.Message{MessageID: &name, Subject: &change.Type, Body: changePayload{Name: name, Account: change.Account}.body()}
	if ttl > 0 {
		m.TimeToLive = &ttl
	}
	s.insist("sending "+name, func() bool { return s.tryProduce(accounts, m) })
	s.count(sendsChange)
}

type changeTask = oneeffect.Task[changePayload]

// tellerCode has the handlers of one worker.
type tellerCode struct {
	*simulation
	process string
}

var idempotentChange = oneeffect.Idempotent(7 * 24 * time.Hour)

func (s *simulation) startTeller(r *running) {
	code, key := tellerCode{s, r.id}, oneeffect.WithExclusive(func(p changePayload) string { return p.Account })
	attempts := oneeffect.WithAttempts(callAttempts)
	s.startConsumer(r, accounts, func(w *oneeffect.Worker) {
		oneeffect.Handle(w, creditType, idempotentChange, code.call(stepPost, 0), key, attempts, oneeffect.WithDeadline(creditDeadline))
		oneeffect.Handle(w, debitType, oneeffect.AtMostOnce(), code.call(stepPost, 0), key)
		transfer := oneeffect.HandleSteps[changePayload](w, transferType, key, attempts)
		oneeffect.AddStep(transfer, stepReserve, idempotentChange, code.call(stepReserve, 0))
		oneeffect.AddStep(transfer, stepPost, oneeffect.AtMostOnce(), code.call(stepPost, 0))
		oneeffect.HandleWorkflow(w, reviewType, code.review, key, attempts)
		oneeffect.Handle(w, entryType, idempotentChange, code.call(stepEntry, 0), attempts)
	})
}

func (code tellerCode) review(wf *oneeffect.Workflow[changePayload]) (int, error) {
	read, err := code.readAccount(wf)
	if err == nil {
		_, err = oneeffect.RunStep(wf, stepReserve, idempotentChange, code.call(stepReserve, read))
	}
	if err != nil {
		return 0, err
	}
	wf.Compensate(stepRelease, idempotentChange, func(ctx context.Context, t changeTask) error {
		_, err := code.call(stepRelease, read)(ctx, t)
		return err
	})
	if sleep := code.change(wf.Payload.Name).Sleep; sleep > 0 {
		wf.Sleep("settle", sleep)
	} else {
		err = oneeffect.RunChildren[int](wf, "book", []oneeffect.Child{{Name: stepEntry, Type: entryType, Payload: wf.Payload}})[0].Err
	}
	if err != nil {
		return 0, err
	}
	return oneeffect.RunStep(wf, stepPost, oneeffect.AtMostOnce(), code.call(stepPost, read))
}

// call returns a step's function, whose result is the call's number. read is the number of the read that the step relies on, or 0.
func (code tellerCode) call(step string, read int) func(context.Context, changeTask) (int, error) {
	return func(ctx context.Context, t changeTask) (int, error) {
		if code.hub.Isolated(code.process) {
			return 0, errors.New("no response")
		}
		change := code.change(t.Payload.Name)
		code.note("an account is called", t.Payload.Name, t.Payload.Account+" "+step, 0)
		number, err := stateOf[accountLedger](code.simulation).receive(change, accountCall{
			changePayload: changePayload{Name: t.Payload.Name, Account: t.Payload.Account}, step: step, key: t.IdempotencyKey, read: read, at: time.Now(), commits: code.h.commitCount(),
		})
		select {
		case <-time.After(change.Takes):
			return number, err
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}
