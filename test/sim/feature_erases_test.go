package sim

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"oneeffect/emulator/control"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/journal"
	"oneeffect/internal/tasks"
)

// erases names the feature that erases tasks in whatever state a history has left them, and then submits them again
// (claim/C35). It runs last, and seals the history first, because the other checks read what it removes.
const erases = "erases"

const checkErased = "ERASED" // an erased task keeps its effect, has no data and makes no call

func init() {
	register(feature{
		name: erases, chance: 0.3, stage: stageFaults, taskless: true, checks: []string{checkErased},
		epilogue: func(s *simulation) {
			s.keepEvents()
			s.h.sealed.Store(true)
			random := stream(s.plan.Seed, erases)
			if s.plan.has(existingQueue) && s.plan.has(labels) {
				s.eraseAllAndCheck(stream(s.plan.Seed, erases+labels).IntN(64))
			}
			for _, t := range s.tasks() {
				c := s.h.claim(s.claimID(t.ID))
				if c != nil && c.doc != nil && c.doc.Status != "IN_PROGRESS" && !s.isClosed(t.ID) && random.IntN(2) == 0 {
					s.eraseAndCheck(t.ID, c.doc, random.IntN(16))
				}
			}
		},
	})
}

// eraseAndCheck erases a task twice. The first time, Cosmos DB fails after the given number of requests.
func (s *simulation) eraseAndCheck(task string, before *document, requests int) {
	effects := len(s.vendor.entries(task))
	if before.Status == "FAILED" && !before.CancelRequested && (before.effect == journal.EffectPartial || before.effect == journal.EffectUnknown) {
		s.cancelHalfDone(task, before.ID)
	}
	rule := s.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Nth: requests + 1, Do: "answer", Status: http.StatusForbidden})
	_ = s.erase(task) // the repeat must finish it
	s.Disarm(rule)
	err := s.erase(task)
	if err != nil && s.plan.has("credits") { // throttling can leave dead letters locked, and the error advises a repeat
		time.Sleep(lastingThrottle)
		err = s.erase(task)
	}
	s.expect(checkErased, err == nil, "erase %s: %v", task, err)

	parent, _, _ := strings.Cut(task, ":")
	for _, entity := range s.plan.taskEntities() {
		left, err := s.bus.DeadLetters(entity).Browse(context.Background(), 0, 1000)
		for _, d := range left {
			s.expect(checkErased, d.CorrelationID != task, "%s still has the dead letter %d (%s)", task, d.Sequence, d.Reason)
		}
		s.Must(err)
	}
	s.console.submit(parent)
	time.Sleep(5 * second)
	c, err := s.db.Claims().Record(before.ID).Read(context.Background())
	after := &c.Claim
	empty := after.Workflow == nil && len(after.Steps)+len(after.Signals)+len(after.Attempts)+len(after.Labels)+len(after.Progress) == 0
	s.expect(checkErased, err == nil && after.Stopped() && empty && after.Effect() == before.effect && len(s.vendor.entries(task)) == effects,
		"%s had the effect %s, and after its erase has the claim %+v (%v)", task, before.effect, after, err)
}

// cancelHalfDone checks that an erase rejects a half-done task, and then cancels it as the error advises.
func (s *simulation) cancelHalfDone(task, claimID string) {
	ctx := context.Background()
	current, err := s.db.Claims().Record(claimID).Read(ctx)
	if err != nil || current.Claim.CheckErase() == nil { // the erase of its parent has ended it since
		return
	}
	err = s.erase(task)
	s.expect(checkErased, err != nil && strings.Contains(err.Error(), "cancel"), "the erase of the half-done %s returns %v", task, err)
	if s.plan.has(existingQueue) {
		op := s.taskOperator()
		if op.Fleet, err = s.db.Fleet(ctx); err == nil {
			_, err = op.Cancel(ctx, tasks.Ref{ID: claimID}, tasks.CancelRequest{Reason: "undone"})
		}
		s.expect(checkErased, err == nil, "cancel %s: %v", task, err)
		return
	}
	stored, err := s.db.Executions().LoadPrimary(ctx, task)
	status := s.callAPI(http.MethodPost, "/v1/executions/"+task+"/cancel", `{"reason":"undone"}`, string(stored.ETag))
	s.expect(checkErased, err == nil && status == http.StatusOK, "cancel %s: %d %v", task, status, err)
}

// eraseAllAndCheck erases the tasks that have never been repaired by their label, twice (claim/C44). The first time,
// Cosmos DB fails after the given number of requests.
func (s *simulation) eraseAllAndCheck(requests int) {
	ctx, op, labels := context.Background(), s.taskOperator(), map[string]string{"rev": "0"}
	search := func() (found map[string]claim.Claim) {
		found = map[string]claim.Claim{}
		for _, t := range s.tasks() {
			if c, err := s.db.Claims().Record(s.claimID(t.ID)).Read(ctx); err == nil && c.Claim.HasLabels(labels) {
				found[c.Claim.ID] = c.Claim
			}
		}
		return found
	}
	before := search()
	var err error
	op.Fleet, err = s.db.Fleet(ctx)
	s.Must(err)
	rule := s.Arm(control.Rule{Match: control.Match{Service: "cosmos"}, Nth: requests + 1, Do: "answer", Status: http.StatusForbidden})
	_, _ = op.EraseAll(ctx, tasks.EraseRequest{}, labels, false) // the repeat must finish it
	s.Disarm(rule)
	if _, err = op.EraseAll(ctx, tasks.EraseRequest{}, labels, false); err != nil && s.plan.has("credits") {
		time.Sleep(lastingThrottle)
		_, err = op.EraseAll(ctx, tasks.EraseRequest{}, labels, false)
	}
	s.expect(checkErased, err == nil, "erase by label: %v", err)
	time.Sleep(5 * second) // the replicas catch up
	after := search()
	for id, c := range before {
		left, isLeft := after[id]
		s.expect(checkErased, c.Status == claim.StatusInProgress || isLeft == c.HalfDone() && left.Erasure == nil,
			"claim %s was %s with the effect %s, and an erase by label leaves %+v", id, c.Status, c.Effect(), left)
	}
}

func (s *simulation) erase(task string) (err error) {
	if !s.plan.has(existingQueue) {
		if status, body := s.exchange(http.MethodDelete, "/v1/executions/"+task+"/data", `{"reason":"requested"}`, ""); status != http.StatusOK {
			return fmt.Errorf("%d %s", status, body)
		}
		return nil
	}
	op := s.taskOperator()
	if op.Fleet, err = s.db.Fleet(context.Background()); err == nil {
		var done tasks.Erasure
		done, err = op.Erase(context.Background(), tasks.EraseRequest{Reason: "requested"}, tasks.Ref{ID: s.claimID(task)})
		err = done.One(err)
	}
	return err
}
