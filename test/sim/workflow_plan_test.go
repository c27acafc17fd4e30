package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// The further themes of workflow histories.
const (
	claimsFail      = "faults on the writes of claims, lagging replicas and kills"
	changedFunction = "a changed function, its rollback and a patch"
	longSleep       = "sleeps that outlast notAfter and the claim's retention"
)

// Twice as many consecutive seeds play every theme on both paths.
var workflowThemes = []string{everythingFails, unreliableVendor, changedFunction, claimsFail, longSleep}

// Steps of workflow histories.
const (
	signals       = "a signal is sent"
	deploysPatch  = "a release adds a step behind Patched"
	deploysBroken = "a release contradicts the journals"
	rollsBack     = "a release is rolled back"
)

// workflowPlan is the part of a plan that only workflow histories have.
type workflowPlan struct {
	Theme    string
	Programs map[string][]instruction // by task
	Signals  []signalPlan
}

// signalPlan is one signal. Value is also its Idempotency-Key.
type signalPlan struct {
	Task, Name, Value string
	Malformed         bool // it does not decode into the function's type
}

// endlessWait outlasts a history, so only its signal and the wake-up end it.
const endlessWait = 100 * 24 * time.Hour

func workflowPlanOf(seed uint64) plan {
	a := &advicePlan{Theme: unreliableVendor, Go: true, ExistingQueue: seed%2 == 0, Scripts: map[string][]mishap{}}
	w := &workflowPlan{Theme: workflowThemes[seed/2%uint64(len(workflowThemes))], Programs: map[string][]instruction{}}
	p := plan{Seed: seed, Tasks: map[string]string{}, Advice: a, Workflows: w, Orchestrators: int(seed % 2)}
	c := &choice{Rand: rand.New(rand.NewPCG(seed, 0xf1)), plan: &p}
	p.Workers, p.Slots = 1+c.IntN(2), 1+c.IntN(4)
	if w.Theme == longSleep {
		a.Morning = c.time(2*24*time.Hour, 70*24*time.Hour)
	}
	for n := range 6 + c.IntN(3) {
		c.workflow(fmt.Sprint("t", n))
	}
	for range c.IntN(4) {
		c.stopWorker(c.time(0, 14*time.Minute))
	}
	switch w.Theme {
	case everythingFails, claimsFail:
		c.workflowFaults()
	case changedFunction:
		c.releases()
	}
	if w.Theme != longSleep {
		c.holdUps()
	}
	for i := range p.Steps {
		p.Steps[i].Droppable = true
	}
	slices.SortStableFunc(p.Steps, func(a, b step) int { return cmp.Compare(a.At, b.At) })
	return p
}

// workflow adds a task with its program, its signals and what its producer does.
func (c *choice) workflow(id string) {
	a, at := c.plan.Advice, c.time(0, 7*time.Minute)
	var program []instruction
	if a.Morning > 0 { // nothing may fail before the night, in which the operator does not work
		program = []instruction{{Step: chargeStep, Undo: refundStep}, {Op: opSleep, Wait: a.Morning + c.time(0, 5*time.Minute)}}
	}
	reliable := len(program)
	for range 2 + c.IntN(5) {
		program = append(program, c.instruction(id, len(program), at))
	}
	if c.IntN(2) == 0 {
		program = append(program, instruction{Op: opFail, Branch: c.IntN(2) == 0})
	}
	program = append(program, instruction{Step: shipStep}) // reports the trail
	for n, i := range program {
		for _, s := range []vendorStep{i.Step, i.Undo} {
			if s.name != "" && (n >= reliable || s == i.Undo) {
				a.Scripts[effectID(id, s.name, n)] = c.workflowMishaps()
			}
		}
	}
	c.plan.Tasks[id], c.plan.Workflows.Programs[id] = workflowType, program
	c.add(step{At: at, Kind: submits, Target: id})
	if later := at + c.time(0, oneOf(c, 10*second, 5*time.Minute)); a.ExistingQueue && c.IntN(2) == 0 {
		c.add(step{At: later, Kind: submits, Target: id})
	} else if !a.ExistingQueue && c.IntN(5) == 0 {
		c.add(step{At: later, Kind: cancels, Target: id})
	}
}

func (c *choice) instruction(id string, n int, submitted time.Duration) instruction {
	i := instruction{Branch: n > 0 && c.IntN(4) == 0}
	switch kind := c.IntN(10); {
	case kind == 0:
		i.Op = opRead
	case kind == 1, kind < 5 && c.plan.Advice.ExistingQueue && c.IntN(2) == 0:
		i.Op, i.Wait = opSleep, c.time(0, 2*time.Minute)
	case kind < 5 && !c.plan.Advice.ExistingQueue:
		i.Op, i.Optional, i.Signal, i.Wait = opAwait, c.IntN(3) > 0, "reply", c.time(0, 3*time.Minute)
		if c.IntN(3) == 0 {
			i.Signal, i.Wait = fmt.Sprint("approval-", n), endlessWait
			c.signal(signalPlan{Task: id, Name: i.Signal}, submitted)
		}
		for range c.IntN(3) {
			c.signal(signalPlan{Task: id, Name: i.Signal, Malformed: c.IntN(4) == 0}, submitted)
		}
	default:
		i.Step, i.Undo = oneOf(c, chargeStep, shipStep, mailStep, mailStep), oneOf(c, refundStep, refundStep, textStep, textStep, vendorStep{})
		i.Lookup, i.Optional = c.IntN(2) == 0, c.IntN(3) == 0
		if c.plan.Workflows.Theme == changedFunction && c.IntN(4) == 0 {
			i.Patch, i.Branch = true, false
		}
	}
	return i
}

// signal sends a signal once or twice: with its task, or in the minutes after it.
func (c *choice) signal(s signalPlan, submitted time.Duration) {
	w := c.plan.Workflows
	s.Value = fmt.Sprint("signal", len(w.Signals))
	at := submitted + oneOf(c, 0, c.time(0, 2*time.Minute), c.time(0, 6*time.Minute))
	for range 1 + c.IntN(2) {
		c.add(step{At: at, Kind: signals, N: len(w.Signals)})
		at += oneOf(c, 0, c.time(0, time.Minute))
	}
	w.Signals = append(w.Signals, s)
}

func (c *choice) workflowMishaps() (script []mishap) {
	for range oneOf(c, 0, 0, 0, 1, 1, 2, 3) {
		does := oneOf(c, oneOf(c, scriptedBehaviours...), oneOf(c, scriptedBehaviours...), oneOf(c, unauthorised, forbids, storesDecline, succeedsSlowly))
		script = append(script, mishap{does, c.time(2*second, oneOf(c, 20*second, 20*second, 2*time.Minute))})
	}
	return script
}

// holdUps may add an outage of the vendor and a pause.
func (c *choice) holdUps() {
	if c.IntN(3) == 0 {
		c.takeDown(oneOf(c, chargeStep, shipStep, mailStep, refundStep), c.time(time.Minute, 10*time.Minute))
	}
	if at := c.time(0, 8*time.Minute); !c.plan.Advice.ExistingQueue && c.IntN(3) == 0 {
		c.add(step{At: at, Kind: pausesType, Target: workflowType})
		c.add(step{At: at + c.time(30*second, 3*time.Minute), Kind: resumesType, Target: workflowType})
	}
}

func (c *choice) workflowFaults() {
	c.plan.Advice.Theme, c.theme = everythingFails, azureFaults
	if !c.plan.Advice.ExistingQueue {
		c.theme.others = append(slices.Clip(c.theme.others), purges) // only the reconciler replaces a lost message
	}
	if c.plan.Workflows.Theme == claimsFail {
		c.theme = theme{
			kinds:  slices.DeleteFunc(slices.Clone(faultKinds), func(k kind) bool { return !strings.HasPrefix(k.name, "store: ") || slices.Contains(k.ops, "read") }),
			others: []string{killsAt, killsAt, killsLate, pauses, lagsCommits, lagsTime},
			claims: true,
		}
	}
	for range 15 + c.IntN(15) {
		c.add(c.boundedFault())
	}
}

// releases deploys a patch, and a broken function that is rolled back. A worker that is not
// restarted keeps its release.
func (c *choice) releases() {
	deploy := func(kind string, at time.Duration) {
		c.add(step{At: at, Kind: kind, N: c.IntN(3)})
		for range 2 {
			c.stopWorker(at + c.time(second, 30*second))
		}
	}
	broken := c.time(2*time.Minute, 8*time.Minute)
	deploy(deploysPatch, c.time(0, 8*time.Minute))
	deploy(deploysBroken, broken)
	deploy(rollsBack, broken+c.time(time.Minute, 5*time.Minute))
}

func TestWorkflowPlan_IsFixedByItsSeed(t *testing.T) {
	for seed := range uint64(2 * len(workflowThemes)) {
		if !reflect.DeepEqual(workflowPlanOf(seed), workflowPlanOf(seed)) {
			t.Errorf("seed %d makes two plans", seed)
		}
	}
}
