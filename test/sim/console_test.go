package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"oneeffect/client"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// apiConsole performs an operator's actions through the orchestrator's HTTP API.
type apiConsole struct{ *simulation }

func (c apiConsole) post(path, body string) bool {
	status, response := c.exchange(http.MethodPost, path, body, "")
	if status == http.StatusBadRequest || status == http.StatusUnprocessableEntity {
		c.reportProblem(fmt.Sprintf("POST %s %s: %s", path, body, response))
	}
	if status == http.StatusConflict && strings.HasPrefix(path, "/v1/executions/") {
		c.operator.refusal = detailOf(response)
	}
	return status/100 == 2
}

// detailOf returns the field "detail" of a JSON error response from the API.
func detailOf(response []byte) string {
	var problem struct{ Detail string }
	_ = json.Unmarshal(response, &problem) // for any other response, the detail stays empty
	return problem.Detail
}

func (c apiConsole) deadLetters(id string) (letters []listedLetter, ok bool) {
	var page client.DeadLetterPage
	status, body := c.exchange(http.MethodGet, "/v1/dead-letters?limit=100&key="+url.QueryEscape(id), "", "")
	ok = status == http.StatusOK && json.Unmarshal(body, &page) == nil
	for _, l := range page.DeadLetters {
		letters = append(letters, listedLetter{l.Run, l.Run == l.CurrentRun, false, l.Reason, l.Verdict})
	}
	return letters, ok
}

func (c apiConsole) submit(id string) bool { return c.post("/v1/executions", c.plan.submission(id)) }

func (c apiConsole) get(id string) (taskReport, bool) {
	var e struct {
		client.Execution
		Deadline time.Time `json:"deadline"`
	}
	status, body := c.exchange(http.MethodGet, "/v1/executions/"+id, "", "")
	if status != http.StatusOK {
		return taskReport{}, false
	}
	if err := json.Unmarshal(body, &e); err != nil {
		c.reportProblem(err.Error())
	}
	steps := slices.Sorted(maps.Keys(e.Steps))
	journal := cmp.Or(e.Workflow, &client.Workflow{}).Entries
	for _, entry := range journal {
		if entry.Outcome == "applied" || entry.Outcome == "compensated" {
			steps = append(steps, entry.Name)
		}
	}
	return taskReport{
		id: id, status: string(e.Status), effect: e.Effect, run: e.Run, steps: steps, journal: journal,
		why: e.Replay.Why, waiting: e.Waiting.Reason, waitingText: e.Waiting.Description, warnings: e.Warnings, repairAllowed: e.Replay.RepairAllowed, discarded: e.Discarded, repairs: len(e.Repairs),
		reason: e.Failure.Reason, verdict: e.Replay.Verdict, newKeyAllowed: e.Replay.NewKeyAllowed, notBefore: e.Replay.NotBefore,
		newKeyIfAsserted: e.Replay.NewKeyIfAsserted, ifNotFoundAllowed: e.Replay.IfNotFoundAllowed,
		deadline: e.Deadline, finishedAt: e.EndedAt, failedStep: e.FailedStep,
	}, true
}

func (c apiConsole) replay(r taskReport, how replayChoice) bool {
	return c.post("/v1/executions/"+r.id+"/replay", fmt.Sprintf(`{"reason":"advised","newKey":%t,"assertNothingApplied":%t,"ifNotFound":%t}`, how.newKey, how.asserted, how.ifNotFound))
}

func (c apiConsole) resolve(r taskReport, found resolution) bool {
	return c.post("/v1/executions/"+r.id+"/resolve",
		fmt.Sprintf(`{"reason":"in the ledger","resultRef":%q,"value":%s,"step":%q,"all":%t,"force":%t}`, found.ref, found.value(), found.step, found.all, found.mistyped))
}

func (c apiConsole) replayAllSafe() bool {
	var result client.BulkResponse
	status, body := c.exchange(http.MethodPost, "/v1/dead-letters/replay", `{"reason":"advised","filter":{"verdict":"safe"}}`, "")
	return status == http.StatusOK && json.Unmarshal(body, &result) == nil && result.Failed == 0
}

// queueConsole does what taskctl's commands do on an existing queue, with the same code.
type queueConsole struct{ *simulation }

const consoleTimeout = 40 * time.Second

func (c queueConsole) submit(id string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	return c.produce(ctx, c.plan.sourceName(), c.plan.message(id, c.plan.payload(id))) == nil
}

// deadLetter is a dead letter of the source or of its retry queue.
type deadLetter struct {
	deadletter.Message
	entity string
}

// list returns the dead letters of one task, or of all tasks if id is empty.
func (c queueConsole) list(ctx context.Context, id string) (letters []deadLetter, err error) {
	for _, entity := range c.plan.taskEntities() {
		page, err := stateOf[deadLetterPages](c.simulation).browse(ctx, c.simulation, entity)
		if err != nil {
			return nil, err
		}
		page = slices.DeleteFunc(page, func(dead delivery.Dead) bool { return id != "" && dead.CorrelationID != id })
		inspector := queues.Inspector{Claims: c.db.Claims(), Consumer: message.Tasks}
		if len(page) > 0 {
			fleet, _ := c.db.Fleet(ctx) // like taskctl, continue if the workers' registrations cannot be read
			inspector.Registered = queues.NewRegistered(fleet, c.plan.taskEntities()[0])
		}
		if err := inspector.Search(ctx, c.db.Claims(), page); err != nil {
			return nil, err
		}
		for _, dead := range page {
			l, err := inspector.Inspect(ctx, dead, time.Now())
			if err != nil {
				return nil, err
			}
			letters = append(letters, deadLetter{l, entity})
		}
	}
	slices.SortStableFunc(letters, func(a, b deadLetter) int { return a.remoteness() - b.remoteness() })
	return letters, nil
}

// remoteness ranks a task's dead letters in the order in which an operator considers them:
//   - 0: the dead letter describes the task's current state
//   - 1: it belongs to another run, or is too old for its claim to be found
//   - 2: its payload is a rejected edit, or has been replaced by a repair
func (l deadLetter) remoteness() int {
	switch {
	case l.NeverRan(), l.Claim != nil && max(l.Run, l.FailedRun().Run) < l.Claim.RepairedIn():
		return 2
	case l.OfAnotherRun() && l.Verdict != deadletter.Safe, l.Claim == nil && l.Verdict == deadletter.HorizonExpired:
		return 1
	}
	return 0
}

// get reports the task's claim, and the verdict of its first dead letter.
func (c queueConsole) get(id string) (taskReport, bool) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	r := taskReport{id: id, status: "RUNNING"}
	letters, err := c.list(ctx, id)
	if err != nil {
		return r, false
	}
	var current *claim.Claim
	if len(letters) > 0 {
		current, r.reason, r.verdict = letters[0].Claim, letters[0].Reason, string(letters[0].Verdict)
		r.lackedHandler = letters[0].Reason == message.UnknownTaskType && letters[0].Verdict == deadletter.Inert
	}
	if current == nil {
		// The dead letter of a duplicate may not be linked to the claim. If the claim is completed or cancelled,
		// report that anyway.
		stored, err := c.db.Claims().Record(c.claimID(id)).Read(ctx)
		if err == nil && (len(letters) == 0 || stored.Claim.Status == claim.StatusCompleted || stored.Claim.Status == claim.StatusCancelled) {
			current = &stored.Claim
		}
	}
	if current == nil {
		return r, r.verdict != ""
	}
	if current.Status != claim.StatusInProgress {
		r.status = string(current.Status)
	}
	if current.Failure != nil {
		r.reason = current.Failure.Reason // prefer the claim's reason, because the dead letter may be an earlier run's
	}
	r.effect, r.run, r.steps = current.Effect(), current.Run, slices.Sorted(maps.Keys(current.Steps))
	shown := tasks.OfClaim(claim.Stored{Claim: *current}, time.Now())
	if r.warnings = shown.Warnings; current.Workflow != nil {
		r.journal = shown.Workflow.Entries
		for _, entry := range current.Workflow.Entries {
			if entry.Rejection == nil {
				r.steps = append(r.steps, entry.Name)
			}
		}
	}
	r.failedStep = current.StepToResolve()
	r.repairAllowed, r.repairs = current.Repairable() == nil, len(current.Repairs)
	r.newKeyAllowed, r.newKeyIfAsserted = current.NewKeyAllowed(), current.StoredError()
	r.ifNotFoundAllowed = current.CheckIfNotFound() == nil
	return r, true
}

// act applies an action to the selected dead letters, and then removes them.
func (c queueConsole) act(id string, selected func(deadletter.Message) bool, action func(context.Context, deadletter.Message) error) bool {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	letters, err := c.list(ctx, id)
	if err != nil || !c.takesReplays() {
		return false
	}
	done := map[string][]delivery.Ref{}
	for _, l := range letters {
		if !selected(l.Message) {
			continue
		}
		if err = action(ctx, l.Message); err != nil {
			c.note("taskctl fails", l.CorrelationID, err.Error(), 0)
			if refusal, ok := errors.AsType[claim.ResolveError](err); ok {
				c.operator.refusal = refusal.Error()
			}
			break
		}
		done[l.entity] = append(done[l.entity], l.Ref())
	}
	removed := true
	for entity, refs := range done {
		left, _ := c.bus.DeadLetters(entity).Remove(ctx, refs)
		removed = removed && len(left) == 0
	}
	return removed && err == nil
}

// firstLetter returns a filter that accepts only the first dead letter, like passing a single ID to taskctl.
func firstLetter() func(deadletter.Message) bool {
	n := 0
	return func(deadletter.Message) bool { n++; return n == 1 }
}

func (c queueConsole) sendRun(ctx context.Context, l deadletter.Message, m delivery.Dead) error {
	if err := l.RecordRepair(ctx, c.db.Claims(), storeTimeout, m); err != nil {
		return err
	}
	if err := c.resubmit(ctx, m); err != nil {
		return err
	}
	stateOf[sentRuns](c.simulation).add(l.ClaimID, m)
	// As in taskctl, the replay has succeeded even if it cannot be recorded in the claim.
	if err := l.RecordQueuedRun(ctx, c.db.Claims(), storeTimeout, m); err == nil {
		c.checkQueuedAdvice(ctx, l, m)
	}
	return nil
}

func (c queueConsole) resubmit(ctx context.Context, m delivery.Dead) error {
	sender, err := c.bus.Sender(message.Tasks)
	if err != nil {
		return err
	}
	return sender.Resubmit(ctx, m)
}

func (c queueConsole) replayWith(how replayChoice) func(context.Context, deadletter.Message) error {
	return func(ctx context.Context, l deadletter.Message) error {
		if l.OfAnotherRun() {
			how = replayChoice{} // the product advises a plain replay for the dead letter of another run
		}
		// No other consumer runs here, so the operator asserts that of an inherited dead letter without a check. That must
		// not count as an assertion about a claim that was not found.
		asserted := how.asserted || l.Inherited
		o := deadletter.ReplayOptions{Reason: "advised", NewKey: how.newKey, Asserted: asserted, IfNotFound: how.ifNotFound, ReplayDelay: c.pace.replaySettle}
		m, err := l.Replay(o)
		if errors.Is(err, deadletter.ErrSuperseded) {
			// Another operator's repair has not started. As the error advises, repair the task with the payload that should run.
			o.Body, o.ForgetSignals = l.Body, true
			m, err = l.Replay(o)
		}
		if err == nil {
			err = l.FailAbandoned(ctx, c.db.Claims(), storeTimeout, "operator")
		}
		if err != nil {
			return err
		}
		if how.asserted {
			c.note(assertionSent, l.CorrelationID, "", 0)
		}
		// The operator knows of this replay, because taskctl prints each task that it replays.
		c.operator.replayed[l.CorrelationID] = time.Now()
		return c.sendRun(ctx, l, m)
	}
}

func (c queueConsole) replay(r taskReport, how replayChoice) bool {
	return c.act(r.id, firstLetter(), func(ctx context.Context, l deadletter.Message) error {
		if how.asserted && l.Claim != nil && l.Claim.Run != r.run {
			return fmt.Errorf("the operator has investigated run %d, not run %d", r.run, l.Claim.Run)
		}
		return c.replayWith(how)(ctx, l)
	})
}

// letterToResolve selects the dead letter of a task's last failure, because a resolve rejects the dead letter of
// another run. If that dead letter is not listed, it selects the task's first one.
func (c queueConsole) letterToResolve(id string) func(deadletter.Message) bool {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	letters, _ := c.list(ctx, id) // queueConsole.act reads the list again, and handles an error then
	first := firstLetter()
	if !slices.ContainsFunc(letters, func(l deadLetter) bool { return l.remoteness() == 0 && l.Claim != nil && !l.OfAnotherRun() }) {
		return first
	}
	return func(l deadletter.Message) bool { return l.Claim != nil && !l.OfAnotherRun() && first(l) }
}

func (c queueConsole) resolve(r taskReport, found resolution) bool {
	replayed := false
	ok := c.act(r.id, c.letterToResolve(r.id), func(ctx context.Context, l deadletter.Message) error {
		remaining, err := l.Resolve(ctx, c.db.Claims(), storeTimeout, claim.ResolveRequest{
			Ref: found.ref, Value: found.value(), Step: found.step, All: found.all, Force: found.mistyped, By: "operator", Reason: "in the ledger", Now: time.Now(),
		})
		// Resolve rejects the dead letter l if the task's last failure belongs to another run. If that run's dead
		// letter is lost, the error advises replaying l, which produces a new dead letter. Follow that advice unless
		// the verdict is "safe". A safe replay would run the task, which could repeat what the operator did by hand.
		otherRun := err != nil && strings.Contains(err.Error(), "last failure") && strings.Contains(err.Error(), "replay this one")
		if replayed = otherRun && l.Verdict != deadletter.Safe; replayed {
			return c.replayWith(replayChoice{})(ctx, l)
		}
		if err != nil || remaining == nil {
			return err
		}
		return c.sendRun(ctx, l, *remaining)
	})
	return ok && !replayed
}

func (c queueConsole) replayAllSafe() bool {
	return c.act("", func(l deadletter.Message) bool { return l.Verdict == deadletter.Safe && !l.Superseded() }, c.replayWith(replayChoice{}))
}

func (c queueConsole) deadLetters(id string) (letters []listedLetter, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	found, err := c.list(ctx, id)
	for _, l := range found {
		letters = append(letters, listedLetter{l.Run, l.Claim != nil && !l.OfAnotherRun(), l.Unidentified, l.Reason, string(l.Verdict)})
	}
	return letters, err == nil
}
