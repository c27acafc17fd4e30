package sim

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"oneeffect/client"
	"oneeffect/internal/core/wire"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// checkResolved names the check for a step that an operator has resolved and a worker has then compensated. The
// compensation relies on the operator's result, which no worker can verify, so it may have undone nothing. The
// product's advice must name such a step, and a bulk discard must skip its task.
const checkResolved = "RESOLVED"

const (
	resolvedCompensations = "resolved-compensations"
	previewsDiscard       = "operator: previews a bulk discard of a task that needs a check"
	blankValue            = "{}"
)

// resolvedWatch records, for each task, the last run for which the operator made a dry run of a discard. Only the
// operator's goroutine uses it.
type resolvedWatch struct{ previewed map[string]int }

func init() {
	register(feature{
		name: resolvedCompensations, chance: 0.15, requires: []string{workflows}, stage: stageTasks,
		generate: func(c *choice) {
			for n := range 2 {
				t := c.submit(fmt.Sprint("resolved", n), workflowType, c.time(0, 7*time.Minute))
				t.Program = []instruction{{Step: mailStep, Undo: oneOf(c, refundStep, textStep), Blank: n == 0}, {Op: opFail}, {Step: shipStep}}
				c.losesFirstResponse(t)
			}
			c.plan.Types["saga.resolved"] = &taskType{
				Form: conditionalLists, Steps: []vendorStep{mailStep, chargeStep}, Undo: []vendorStep{refundStep, {}}, SkipsBefore: 2, Own: true,
			}
			t := c.submit("resolvedSaga", "saga.resolved", c.time(0, 7*time.Minute))
			c.losesFirstResponse(t)
			c.plan.Scripts[effectID(t.ID, chargeStep.name, 0)] = []mishap{{Does: storesDecline}}
		},
	})
	register(feature{
		name: "promise-resolved", checks: []string{checkResolved}, counts: []string{previewsDiscard},
		start:  func(s *simulation) { stateOf[resolvedWatch](s).previewed = map[string]int{} },
		attend: (*advisedOperator).checkResolvedSteps,
	})
}

// losesFirstResponse makes the downstream apply a task's first step, the non-idempotent "mail", and then break the
// connection. The operator must therefore resolve that step.
func (c *choice) losesFirstResponse(t *taskSpec) {
	t.Fixed, t.MayFail = true, true
	c.plan.Scripts[effectID(t.ID, mailStep.name, 0)] = []mishap{{Does: breaksAfter}}
}

// unverifiedSteps returns the steps that an operator has resolved and a worker has then compensated. No worker can
// verify that such a compensation undid anything (see checkResolved).
func (r taskReport) unverifiedSteps() (steps []client.WorkflowEntry) {
	resolved := func(e client.WorkflowEntry) bool { return e.Resolution.Run > 0 }
	for _, step := range r.journal {
		if resolved(step) && slices.ContainsFunc(r.journal, func(e client.WorkflowEntry) bool { return e.Undoes == step.Name && !resolved(e) }) {
			steps = append(steps, step)
		}
	}
	return steps
}

// undidBlank reports whether a worker has compensated a step that was resolved with an empty JSON object.
func (r taskReport) undidBlank() bool {
	return slices.ContainsFunc(r.unverifiedSteps(), func(e client.WorkflowEntry) bool { return string(e.Value) == blankValue })
}

// checkResolvedSteps checks how a failed task is reported after the compensation of a step that an operator had
// resolved. It takes no action on the task, so it always returns false.
func (o *advisedOperator) checkResolvedSteps(r taskReport) (handled bool) {
	steps, previewed := r.unverifiedSteps(), stateOf[resolvedWatch](o.simulation).previewed
	if len(steps) == 0 || r.status != "FAILED" || r.discarded || previewed[r.id] == r.run || o.cancelledWith(r.id) {
		return false
	}
	o.expect(checkResolved, !r.undidBlank() || r.effect != "compensated", "%s reads compensated, although a compensation acted on %s", r.id, blankValue)
	letters, _ := o.console.deadLetters(r.id)
	skipped, selected := o.previewDiscard(r.id)
	now, ok := o.console.get(r.id)
	if !ok || now.run != r.run || now.status != r.status || now.discarded || !selected || !slices.ContainsFunc(letters, func(l listedLetter) bool { return l.current }) {
		return false
	}
	previewed[r.id] = r.run
	o.count(previewsDiscard)
	for _, step := range steps {
		named := slices.ContainsFunc(skipped, func(why string) bool { return strings.Contains(why, "step "+strconv.Quote(step.Name)) })
		o.expect(checkResolved, named, "a bulk discard of %s does not stop to name the resolved step %s: %q", r.id, step.Name, skipped)
	}
	return false
}

// previewDiscard makes a dry run of a bulk discard for one task. It returns the product's explanation for each dead
// letter that would be skipped, and whether the dry run succeeded and selected any dead letter.
func (o *advisedOperator) previewDiscard(id string) (skipped []string, selected bool) {
	if o.plan.has(orchestrated) {
		var response wire.BulkResponse
		status, body := o.exchange(http.MethodPost, "/v1/dead-letters/discard", fmt.Sprintf(`{"reason":"given up","dryRun":true,"filter":{"key":%q}}`, id), "")
		ok := status == http.StatusOK && json.Unmarshal(body, &response) == nil
		for _, r := range response.Results {
			if r.Result == string(deadletter.Skipped) {
				skipped = append(skipped, r.Detail)
			}
		}
		return skipped, ok && response.Failed == 0 && len(response.Results) > 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	_, err := o.taskOperator().Discard(ctx, tasks.Action{DryRun: true, Report: func(r tasks.Result, _ deadletter.Progress) {
		if r.Message.CorrelationID == id && r.Message.Claim != nil {
			if selected = true; r.Outcome == deadletter.Skipped {
				skipped = append(skipped, r.Why)
			}
		}
	}})
	return skipped, selected && err == nil
}
