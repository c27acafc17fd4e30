package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
	"oneeffect/internal/tasks/queues"
)

// queueRepairs names the feature in which the operator repairs tasks of an existing queue, while another tool
// resubmits their old payload.
const queueRepairs = "queue-repairs"

// checkOutranked names this check: once a repair's message may have been sent, the old payload makes no call
// (claim/C33).
const checkOutranked = "OUTRANKED"

// What happens to the message of a repair.
const (
	repairArrives   = "a repair arrives first"
	repairOvertaken = "the old payload overtakes a repair"
	repairLost      = "a repair is lost, and the old payload is resubmitted"
	repairDiscarded = "a repair is lost, its task is discarded, and the old payload is resubmitted"
)

var repairFates = []string{repairArrives, repairOvertaken, repairLost, repairDiscarded}

// queueRepairPlan has the tasks that the operator may repair. No other feature edits their payloads.
type queueRepairPlan struct{ Tasks []string }

// queueRepairer is the state of the feature queueRepairs.
type queueRepairer struct {
	decided sync.Map // by task: the failed run that the operator has decided to repair
	chosen  sync.Map // by task: the time by which its last repair was recorded, if it was
	sent    []sentRepair
}

// sentRepair is the moment at which the product handed a repair's message to Service Bus.
type sentRepair struct {
	task     string
	seq      uint64
	replaced string // the fingerprint of the old payload
}

func init() {
	register(feature{
		name: queueRepairs, chance: 0.4, requires: []string{existingQueue}, stage: stageScripts, checks: []string{checkOutranked}, counts: repairFates,
		generate: func(c *choice) {
			c.eachTask(func(c *choice, t *taskSpec) {
				effects := c.plan.formOf(t.ID).effects(c.plan, t)
				if t.Fixed || t.Compared || t.Slow || len(effects) == 0 || c.oneIn(2) {
					return
				}
				first := effectID(t.ID, effects[0].step.name, effects[0].item)
				c.plan.Scripts[first] = append(slices.Repeat([]mishap{{Does: forbids}}, 1+c.IntN(2)), c.plan.Scripts[first]...)
				p := planning[queueRepairPlan](c)
				p.Tasks, t.MayFail = append(p.Tasks, t.ID), true
			})
		},
		attend: (*advisedOperator).repairQueued,
		observe: func(s *simulation, r taskReport) {
			if s.plan.repairsOnQueue(r.id) {
				stateOf[signalSender](s).repaired(r.id, r.repairs)
			}
		},
		check: func(s *simulation) {
			for _, repair := range stateOf[queueRepairer](s).sent {
				s.checkOutranked(repair)
			}
		},
	})
}

func (p *plan) repairsOnQueue(task string) bool {
	return slices.Contains(planned[queueRepairPlan](p).Tasks, task)
}

// precedesRepair reports whether the operator has repaired a signal's task since the signal was first sent. No worker
// may have started that repair yet.
func (s *simulation) precedesRepair(sent sentSignal) bool {
	chosen, _ := stateOf[queueRepairer](s).chosen.Load(sent.Task)
	at, repaired := chosen.(time.Time)
	return repaired && !sent.first.After(at)
}

// repairedPayload returns a task's payload after the given number of repairs.
func (p *plan) repairedPayload(task string, rev int) string {
	if rev == 0 {
		return p.payload(task)
	}
	return fmt.Sprintf(`%s,"rev":%d}`, strings.TrimSuffix(p.payload(task), "}"), rev)
}

// resend sends the message that continues a task of an existing queue whose own message is gone. After a repair, that
// must have the new payload.
func (s *simulation) resend(task string) bool {
	rev := 0
	if c := s.h.claim(s.claimID(task)); c != nil && c.doc != nil && s.plan.repairsOnQueue(task) {
		rev = len(c.doc.Repairs)
	}
	return s.tryProduce(s.plan.sourceName(), s.plan.message(task, s.plan.repairedPayload(task, rev)))
}

// repairQueued repairs a failed task, as "taskctl dead-letters replay --body" does. Once it has decided to, it repeats
// the repair for each new dead letter, until the next run has started. It reports whether it has handled the task.
func (o *advisedOperator) repairQueued(r taskReport) bool {
	state := stateOf[queueRepairer](o.simulation)
	if !o.plan.repairsOnQueue(r.id) || r.status != "FAILED" || !r.repairAllowed {
		return false
	}
	fate := repairArrives
	if run, _ := state.decided.Load(r.id); run != r.run {
		if f := o.failures[r.id]; r.repairs >= 2 || f != nil && f.decided != nil || r.verdict == "" || o.random.IntN(4) == 0 {
			return false
		}
		fate = repairFates[o.random.IntN(len(repairFates))]
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*consoleTimeout)
	defer cancel()
	op := o.taskOperator()
	// Only the workers' settings lead from an expired resend to its claim. Like taskctl, continue if they cannot be read.
	op.Fleet, _ = o.db.Fleet(ctx)
	letters := o.lettersOf(ctx, op, r.id)
	n := slices.IndexFunc(letters, func(l deadletter.Message) bool {
		return l.Claim != nil && l.Claim.Run == r.run && !l.NeverRan() && l.Repairable() == nil
	})
	if n < 0 || !o.takesReplays() {
		run, _ := state.decided.Load(r.id)
		return run == r.run || n >= 0
	}
	state.decided.Store(r.id, r.run)
	o.actedOn(queueRepairs, r.id)
	o.replayed[r.id] = time.Now()
	bus := &repairBus{Bus: op.Bus, s: o.simulation, old: letters[n], fate: fate}
	op.Bus = bus
	body := o.plan.message(r.id, o.plan.repairedPayload(r.id, r.repairs+1)).Body
	progress, err := op.Replay(ctx, tasks.Action{Selection: tasks.Selection{IDs: []string{letters[n].ID}}}, deadletter.ReplayOptions{Reason: "corrected", Body: body, ForgetSignals: true})
	state.chosen.Store(r.id, time.Now())
	o.note(fate, r.id, fmt.Sprintf("%+v %v", progress, err), 0)
	if bus.lost {
		if fate == repairDiscarded {
			o.discardClaim(step{Kind: discardsClaim, Target: r.id})
		}
		o.background.Go(func() { o.insist("resubmitting "+r.id, bus.resubmitOld) })
	}
	return true
}

// lettersOf returns the dead letters of a task, or none after an error.
func (s *simulation) lettersOf(ctx context.Context, op *queues.Source, task string) []deadletter.Message {
	letters, _ := firstLetters(ctx, op, deadletter.Filter{}, 100)
	return slices.DeleteFunc(letters, func(l deadletter.Message) bool { return l.CorrelationID != task })
}

// repairBus delays or loses the message of a repair.
type repairBus struct {
	queues.Bus
	s    *simulation
	old  deadletter.Message
	fate string
	lost bool
}

func (b *repairBus) Resubmit(ctx context.Context, queue string, m delivery.Dead) error {
	state := stateOf[queueRepairer](b.s)
	state.sent = append(state.sent, sentRepair{b.old.CorrelationID, b.s.hub.Last(), b.old.Claim.Fingerprint})
	b.s.count(b.fate)
	if b.lost = b.fate == repairLost || b.fate == repairDiscarded; b.lost {
		return nil
	}
	if b.fate == repairOvertaken && b.resubmitOld() {
		time.Sleep(5 * second)
	}
	return b.Bus.Resubmit(ctx, queue, m)
}

// resubmitOld sends the dead letter with the old payload again, as the Azure portal does.
func (b *repairBus) resubmitOld() bool {
	m := portalCopy(b.old, b.old.Body)
	m.CorrelationID = &b.old.CorrelationID
	return b.s.tryProduce(b.s.plan.sourceName(), m)
}

// checkOutranked checks that no request follows a repair while the claim still has the old payload.
func (s *simulation) checkOutranked(repair sentRepair) {
	versions := s.claimsOf(repair.task)
	s.checked.exercise(checkOutranked)
	for _, request := range s.vendor.requests(repair.task) {
		if request.seq > repair.seq {
			old := claimAt(versions, request.seq+1).Fingerprint == repair.replaced
			s.expect(checkOutranked, !old, "%s calls %s with the old payload at event %d, after its repair at event %d", repair.task, request.step, request.seq, repair.seq)
		}
	}
}
