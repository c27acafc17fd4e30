package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"oneeffect"
	"oneeffect/emulator/control"
	brokeremulator "oneeffect/emulator/servicebus"
	engine "oneeffect/emulator/servicebus/broker"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/workersvc"
)

// The feature "try-steps" runs workflows whose TryStep calls a text service that rejects, hangs and loses responses. The
// tasks have their own queue, workers and downstream.
const (
	trySteps, visitsQueue, receptionist = "try-steps", "visits", "receptionist" // the feature, its queue, and its kind of process

	booksVisit = "a visit is booked"

	triesAgain     = "a workflow tries again after none"
	triesInVain    = "a TryStep returns unknown without an effect"
	triesUnnoticed = "a TryStep returns unknown with an effect"
)

// checkTried names the check that a TryStep is called at most once, always returns the same, returns what its downstream
// has done, and fails no task (worker/W15). The feature also uses checkOnce and checkEnds.
const checkTried = "W15"

// checkOnlyTried names the check that an exclusive task or a child that fails after only TrySteps needs no operator
// (worker/W22).
const checkOnlyTried = "W22"

// The types of the tasks. A reminder is exclusive, and fails after its TrySteps. So does a recall's child, without a key.
const visitType, reminderType, recallType, recalledType = "visit", "reminder", "recall", "recalled"

var receptionists = []string{receptionist + "-1", receptionist + "-2"}

// visitsPlan has what happens to each task, by its key.
type visitsPlan struct {
	Texts     map[string][2]string // what the text service does with the first and the second try
	Types     map[string]string
	CalledOff map[string]bool // the workflow function returns an error at its end
}

// textTry is what has been observed of one TryStep.
type textTry struct {
	calls, effects int
	returned       oneeffect.Effect
}

type textTries struct {
	mu     sync.Mutex
	byTask map[string]*[2]textTry
}

func (l *textTries) update(task string, n int, change func(*textTry)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byTask == nil {
		l.byTask = map[string]*[2]textTry{}
	}
	if l.byTask[task] == nil {
		l.byTask[task] = new([2]textTry)
	}
	change(&l.byTask[task][n])
}

func init() {
	crashPoints[receptionist] = []control.Match{{Service: "cosmos", Operation: "replace", Entity: "claims"}, {Service: "servicebus", Operation: "send"}}
	register(feature{
		name: trySteps, chance: 0.05, steady: true, taskless: true, causes: azureFails, stage: stageFaults,
		excludes: []string{failover}, // this feature's operator sends no lost message again
		checks:   []string{checkTried, checkOnlyTried},
		counts:   []string{booksVisit, triesAgain, triesInVain, triesUnnoticed},
		generate: (*choice).planVisits,
		entities: func(_ *plan, c *brokeremulator.Config) {
			c.Namespace.Queues = append(c.Namespace.Queues, engine.QueueConfig{Name: visitsQueue})
		},
		processes: map[string]func(*simulation, *running){receptionist: (*simulation).startReceptionist},
		actions:   map[string]func(*simulation, step){booksVisit: inBackground((*simulation).bookVisit)},
		round: func(s *simulation) bool {
			pending := len(s.unfinishedVisits()) > 0
			if pending {
				s.attendGivenUp(visitsQueue)
			}
			return pending
		},
		check: (*simulation).checkVisits,
	})
}

func (c *choice) planVisits() {
	p := planning[visitsPlan](c)
	p.Texts, p.Types, p.CalledOff = map[string][2]string{}, map[string]string{}, map[string]bool{}
	c.plan.Others = append(c.plan.Others, receptionists...)
	text := func() string {
		return oneOf(c, "sends", "sends", "rejects", "throttles", "loses request", "loses response", "hangs", "panics")
	}
	for n, taskType := range append(slices.Repeat([]string{visitType}, 10), reminderType, reminderType, reminderType, recallType, recallType) {
		task, at := fmt.Sprint("visit", n), c.time(time.Minute, 12*time.Minute)
		p.Texts[task], p.Types[task], p.CalledOff[task] = [2]string{text(), text()}, taskType, c.oneIn(2)
		for range oneOf(c, 1, 1, 2) {
			c.add(step{At: at, Kind: booksVisit, Body: task})
		}
		c.disturbStage(oneOf(c, receptionists...), at+oneOf(c, -second, second))
	}
}

func (s *simulation) bookVisit(st step) {
	taskType := planned[visitsPlan](s.plan).Types[st.Body]
	s.insist("booking "+st.Body, func() bool { return s.tryProduce(visitsQueue, foreign(decoder.FormatJSON, taskType, st.Body)) })
	s.count(st.Kind)
}

func (s *simulation) startReceptionist(r *running) {
	config := s.consumerConfig(r.id, visitsQueue)
	config.Key = foreignFormats[decoder.FormatJSON]
	id, w := r.id, oneeffect.NewWorker(config)
	applies := func(_ context.Context, t oneeffect.Task[rental]) error {
		return s.applyEffect(id, t.Payload.For, t.IdempotencyKey)
	}
	withResult := func(ctx context.Context, t oneeffect.Task[rental]) (int, error) { return 0, applies(ctx, t) }
	oneeffect.HandleWorkflow(w, visitType, func(wf *oneeffect.Workflow[rental]) (int, error) {
		_, _ = oneeffect.RunStep(wf, "charge", idempotentChange, withResult)
		wf.Compensate("refund", idempotentChange, applies)
		if s.tryText(wf, id, 0) == oneeffect.EffectNone {
			wf.Sleep("pause", 20*second)
			s.tryText(wf, id, 1)
		}
		if wf.Sleep("visit", time.Minute); planned[visitsPlan](s.plan).CalledOff[wf.Payload.For] {
			return 0, errors.New("called off")
		}
		return 0, nil
	})
	reminds := func(wf *oneeffect.Workflow[rental]) (int, error) {
		s.tryText(wf, id, 0)
		wf.Sleep("reply", 20*second)
		return 0, errors.New("called off")
	}
	oneeffect.HandleWorkflow(w, reminderType, reminds, oneeffect.WithExclusive(func(rental) string { return visitsQueue }))
	oneeffect.HandleWorkflow(w, recalledType, reminds)
	oneeffect.HandleWorkflow(w, recallType, func(wf *oneeffect.Workflow[rental]) (int, error) {
		oneeffect.RunChildren[struct{}](wf, "recall", []oneeffect.Child{{Name: "patient", Type: recalledType, Payload: wf.Payload}})
		return 0, nil
	})
	s.runConsumer(r, w, nil)
}

// tryText runs the TryStep with the given number, and compares its result with that of earlier runs.
func (s *simulation) tryText(wf *oneeffect.Workflow[rental], process string, n int) oneeffect.Effect {
	task, tries := wf.Payload.For, stateOf[textTries](s)
	does := planned[visitsPlan](s.plan).Texts[task][n]
	effect := oneeffect.TryStep(wf, fmt.Sprint("text:", n), func(ctx context.Context, _ oneeffect.Task[rental]) error {
		tries.update(task, n, func(t *textTry) { t.calls++ })
		time.Sleep(2 * second) // long enough for a crash
		switch {
		case s.hub.Isolated(process), does == "loses request":
			return errors.New("no response")
		case does == "rejects":
			return oneeffect.Permanent(errors.New("no such number"))
		case does == "throttles":
			return oneeffect.RetryAfter(time.Hour, errors.New("too many texts"))
		}
		tries.update(task, n, func(t *textTry) { t.effects++ })
		switch does {
		case "loses response":
			return errors.New("no response")
		case "panics":
			panic("the text service's SDK panics")
		case "hangs":
			<-ctx.Done()
			return ctx.Err()
		}
		return nil
	})
	tries.update(task, n, func(t *textTry) {
		s.expect(checkTried, t.returned == "" || t.returned == effect, "try %d of %s has returned %s, and now returns %s", n, task, t.returned, effect)
		t.returned = effect
	})
	return effect
}

func (s *simulation) unfinishedVisits() (keys []string) {
	for key, versions := range s.claimsByKey(visitsQueue) {
		if !versions[len(versions)-1].ended() {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

func (s *simulation) checkVisits() {
	unfinished := s.unfinishedVisits()
	s.expect(checkEnds, len(unfinished) == 0, "visits are unfinished: %q", unfinished)
	for task, versions := range s.claimsByKey(visitsQueue) {
		texts := 0
		for n := range 2 {
			stateOf[textTries](s).update(task, n, func(t *textTry) {
				texts += t.effects
				s.checkTry(task, n, *t)
			})
		}
		s.expect(checkOnce, texts <= 1, "%s has sent %d texts", task, texts)
		switch last, payments := versions[len(versions)-1], s.effectCount(task); {
		case last.TaskType == recallType: // it has ended, so its child has given it an error
		case last.TaskType != visitType:
			final := last.Failure == nil || last.Failure.Reason != message.WorkflowFailed || last.Failure.Outcome == "compensated"
			s.expect(checkOnlyTried, final, "%s is %s with the effect %s after only a TryStep", task, last.Status, last.effect)
		case last.Status == "COMPLETED":
			s.expect(checkOnce, payments == 1, "%s has completed with %d charges and refunds", task, payments)
		case last.Status == "FAILED" && last.Starts < workersvc.Defaults().MaxAttempts:
			refunded := last.Failure.Reason == message.WorkflowFailed && last.Failure.Outcome == "compensated" && payments == 2
			s.expect(checkTried, refunded, "%s has failed as %+v, with %d charges and refunds", task, *last.Failure, payments)
		}
	}
}

func (s *simulation) checkTry(task string, n int, t textTry) {
	truthful := (t.returned != oneeffect.EffectApplied || t.effects == 1) && (t.returned != oneeffect.EffectNone || t.effects == 0)
	s.expect(checkTried, t.calls <= 1 && truthful, "try %d of %s has returned %q after %d calls with %d effects", n, task, t.returned, t.calls, t.effects)
	if n > 0 && t.calls > 0 {
		s.count(triesAgain)
	}
	if t.returned == oneeffect.EffectUnknown && t.effects == 0 {
		s.count(triesInVain)
	} else if t.returned == oneeffect.EffectUnknown {
		s.count(triesUnnoticed)
	}
}
