package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"oneeffect/emulator/control"
)

// The themes of advice histories. A theme with one kind of trouble permits stricter checks.
const (
	unreliableVendor = "an unreliable vendor"
	everythingFails  = "an unreliable vendor, Azure faults and kills"
	gracefulStops    = "graceful stops during slow calls"
	longOutage       = "an outage that outlasts the deadline"
	longPause        = "a pause that outlasts the deadline"
)

// An existing queue has no pause without an orchestrator. Its deadline is 21 days, so its
// long outage outlasts the key window instead.
var (
	orchestratedThemes  = []string{unreliableVendor, everythingFails, gracefulStops, longOutage, longPause, unreliableVendor}
	existingQueueThemes = []string{unreliableVendor, everythingFails, gracefulStops, longOutage, everythingFails, unreliableVendor}
)

// adviceCycle consecutive seeds play every theme on every path.
const adviceCycle = 24

const (
	notifyTopic      = "finished"
	fillsNotifyTopic = "the notification topic is full"
)

// advicePlan is the part of a plan that only advice histories have.
type advicePlan struct {
	Theme         string
	Go            bool // the handlers are Go functions, not YAML
	Middleware    bool // an unrulyMiddleware surrounds them
	ExistingQueue bool // there is no orchestrator
	Children      map[string][]string
	Scripts       map[string][]mishap // by effectID
	Outage        vendorOutage
	Morning       time.Duration // if set, no process runs from the end of the steps until then
	ResumeFirst   bool          // paused types are resumed before the workers return
}

func (p *advicePlan) String() string {
	return fmt.Sprintf("%s (Go handlers: %t, existing queue: %t)", p.Theme, p.Go, p.ExistingQueue)
}

func (p *advicePlan) types() []string {
	if p.Go {
		return goTypes
	}
	return yamlTypes
}

// azureFails reports whether Service Bus and Cosmos DB fail and processes are killed.
func (p *advicePlan) azureFails() bool { return p.Theme == everythingFails }

var azureFaults = theme{
	kinds:  slices.DeleteFunc(slices.Clone(faultKinds), func(k kind) bool { return k.rule.Match.Service == "downstream" }),
	others: []string{kills, killsAt, killsAt, killsLate, pauses, terminates, deadLettersTask},
}

func advicePlanOf(seed uint64) plan {
	a := &advicePlan{Go: seed%2 == 1, ExistingQueue: seed/2%2 == 1, Children: map[string][]string{}, Scripts: map[string][]mishap{}}
	p := plan{Seed: seed, Tasks: map[string]string{}, Advice: a}
	c := &choice{Rand: rand.New(rand.NewPCG(seed, 0xad)), plan: &p, theme: azureFaults}
	a.Theme, p.Orchestrators = orchestratedThemes[seed%adviceCycle/4], 1
	if a.ExistingQueue {
		a.Theme, p.Orchestrators = existingQueueThemes[seed%adviceCycle/4], 0
	}
	a.Middleware = a.Go && seed/adviceCycle%2 == 1 && a.Theme != longOutage && a.Theme != longPause
	p.Workers, p.Slots = 1+c.IntN(2), 1+c.IntN(4)
	switch a.Theme {
	case unreliableVendor, everythingFails:
		c.mixedTrouble()
	case gracefulStops:
		c.stopsDuringCalls()
	case longOutage:
		c.outageOverDeadline()
	case longPause:
		c.pauseOverDeadline()
	}
	for i := range p.Steps {
		p.Steps[i].Droppable = true
	}
	slices.SortStableFunc(p.Steps, func(a, b step) int { return cmp.Compare(a.At, b.At) })
	return p
}

func oneOf[T any](c *choice, all ...T) T { return all[c.IntN(len(all))] }

// mixedTrouble mixes an unreliable vendor with cancels, pauses, fan-outs, a late handler and shutdowns.
func (c *choice) mixedTrouble() {
	a := c.plan.Advice
	c.order("late", c.time(0, time.Minute), 0, []string{lateType}, c.anyMishaps)
	c.order("twice", c.time(0, 2*time.Minute), 0, []string{"invite"}, func(s vendorStep) []mishap {
		if s.idempotent {
			return []mishap{{Does: storesDecline}} // fails the run that follows the resolve
		}
		return []mishap{{Does: failsAfter}}
	})
	for n := range 6 + c.IntN(4) {
		id, at, children := fmt.Sprint("t", n), c.time(0, 10*time.Minute), 0
		if !a.ExistingQueue && n < 2 {
			children = 3 + c.IntN(4)
		}
		c.order(id, at, children, a.types(), c.anyMishaps)
		switch {
		case a.ExistingQueue:
			if c.IntN(3) == 0 {
				c.add(step{At: at + c.time(0, 4*time.Minute), Kind: submits, Target: id})
			}
		case n == 0 || c.IntN(4) == 0:
			c.add(step{At: at + c.time(second, oneOf(c, 10*second, 90*second)), Kind: cancels, Target: id})
		}
	}
	for range c.IntN(4) {
		c.stopWorker(c.time(0, 14*time.Minute))
	}
	if c.IntN(3) == 0 {
		c.takeDown(oneOf(c, chargeStep, shipStep, mailStep), c.time(time.Minute, 12*time.Minute))
	}
	if !a.ExistingQueue {
		at, paused := c.time(0, 8*time.Minute), oneOf(c, a.types()...)
		c.add(step{At: at, Kind: pausesType, Target: paused})
		c.add(step{At: at + c.time(time.Minute, 6*time.Minute), Kind: resumesType, Target: paused})
	}
	if !a.ExistingQueue && c.IntN(3) > 0 {
		full := control.Rule{Match: control.Match{Service: "servicebus", Operation: "send", Entity: notifyTopic}, Do: "answer", Condition: "amqp:resource-limit-exceeded"}
		c.add(step{For: c.time(8*time.Minute, faultPhase), Kind: fillsNotifyTopic, Rule: &full})
	}
	for n := 10 + c.IntN(15); n > 0 && a.azureFails(); n-- {
		c.add(c.boundedFault())
	}
}

func (c *choice) boundedFault() step {
	s := c.fault()
	// Each failed completion after a scheduled retry leaves one more message. If all
	// fail, messages multiply with every retry, and the history does not end.
	if s.Rule != nil && s.Rule.Match.Operation == "complete" && s.Rule.Times == 0 {
		s.Rule.Times = 8
	}
	return s
}

func (c *choice) stopsDuringCalls() {
	slow := func(vendorStep) []mishap { return []mishap{{succeedsSlowly, c.time(15*second, callTimeout-second)}} }
	types := slices.DeleteFunc(slices.Clone(c.plan.Advice.types()), func(name string) bool { return name == "cart" }) // three slow items exceed the timeout
	for n := range 12 {
		at := c.time(0, 12*time.Minute)
		c.order(fmt.Sprint("t", n), at, 0, append(types, "parcel", "parcel", "parcel"), slow)
		c.stopWorker(at + c.time(0, 30*second))
	}
}

func (c *choice) outageOverDeadline() {
	a := c.plan.Advice
	c.plan.Workers, c.plan.Slots = 1, 1+c.IntN(2)
	a.Morning = 24*time.Hour - c.time(4*time.Minute, 8*time.Minute)
	c.takeDown(oneOf(c, shipStep, mailStep, mailStep, mailStep), 24*time.Hour+c.time(10*time.Minute, 15*time.Minute))
	for n := range 4 {
		c.order(fmt.Sprint("t", n), c.time(0, 5*time.Minute), 0, a.types(), c.anyMishaps)
	}
	for n := range 12 {
		c.order(fmt.Sprint("p", n), c.time(0, 3*time.Minute), 0, []string{"parcel"}, func(vendorStep) []mishap { return nil })
	}
}

func (c *choice) pauseOverDeadline() {
	a := c.plan.Advice
	a.Morning, a.ResumeFirst = c.time(25*time.Hour, 60*time.Hour), c.IntN(2) == 0
	waits := func(s vendorStep) []mishap {
		// A throttled loop has an unknown outcome, and a pause does not extend its key window.
		if s.idempotent && s.items == 1 && c.IntN(2) == 0 {
			return []mishap{{throttles, c.time(second, time.Minute)}}
		}
		return []mishap{{succeeds, c.time(second, 2*time.Minute)}}
	}
	at := c.time(time.Minute, 3*time.Minute)
	for _, name := range a.types() {
		c.add(step{At: at, Kind: pausesType, Target: name})
	}
	for n := range 8 {
		c.order(fmt.Sprint("t", n), c.time(at-time.Minute, at+2*time.Minute), oneOf(c, 0, 0, 0, 3), a.types(), waits)
	}
}

// order adds a task, or a fan-out of several, with a script for each of their effects.
func (c *choice) order(id string, at time.Duration, children int, types []string, script func(vendorStep) []mishap) {
	tasks := []string{id}
	if children > 0 {
		tasks = nil
		for n := range children {
			tasks = append(tasks, fmt.Sprint(id, ":", n))
		}
		c.plan.Advice.Children[id] = tasks
	}
	for _, task := range tasks {
		c.plan.Tasks[task] = oneOf(c, types...)
		for _, s := range adviceTypes[c.plan.Tasks[task]] {
			for item := range s.items {
				c.plan.Advice.Scripts[effectID(task, s.name, item)] = script(s)
			}
		}
	}
	c.add(step{At: at, Kind: submits, Target: id})
}

var scriptedBehaviours = []behaviour{
	breaksBefore, throttles, throttles, unavailable, forbids, forbids,
	succeedsSlowly, breaksAfter, breaksAfter, breaksAfter, landsLate, hangs, failsBefore, failsAfter, storesFailure, storesDecline, storesDecline,
}

// behindGateway is what a gateway makes of a behaviour. YAML handlers meet it half of the time.
var behindGateway = map[behaviour]behaviour{
	breaksBefore: gatewayFails, unavailable: gatewayUnavailable, throttles: gatewayThrottles, breaksAfter: gatewayTimesOut,
}

// anyMishaps chooses up to three. Each takes less time than an operator waits before an assertion.
func (c *choice) anyMishaps(s vendorStep) (script []mishap) {
	for range oneOf(c, 0, 0, 1, 1, 2, 3) {
		m := mishap{oneOf(c, scriptedBehaviours...), c.time(2*second, oneOf(c, 20*second, 20*second, 2*time.Minute))}
		if s.polled && c.IntN(3) == 0 {
			m.Does = oneOf(c, operationFails, succeeds)
		}
		if does, ok := behindGateway[m.Does]; ok && !c.plan.Advice.Go && m.Takes/time.Second%2 == 0 {
			m.Does = does
		}
		script = append(script, m)
	}
	return script
}

func (c *choice) stopWorker(at time.Duration) {
	c.add(step{At: at, For: c.time(second, 20*second), Kind: terminates, Target: fmt.Sprint("worker-", 1+c.IntN(c.plan.Workers))})
}

func (c *choice) takeDown(s vendorStep, d time.Duration) {
	c.plan.Advice.Outage = vendorOutage{Step: s.name, Status: oneOf(c, 0, http.StatusServiceUnavailable, http.StatusTooManyRequests), For: d}
}

// submission returns the request that creates an execution.
func (p *plan) submission(id string) string {
	task := func(id string) string { return fmt.Sprintf(`"type":%q,"payload":{"for":%q}`, p.Tasks[id], id) }
	var children []string
	for _, child := range p.Advice.Children[id] {
		children = append(children, "{"+task(child)+"}")
	}
	if children == nil {
		return fmt.Sprintf(`{"executionId":%q,%s}`, id, task(id))
	}
	return fmt.Sprintf(`{"executionId":%q,"tasks":[%s]}`, id, strings.Join(children, ","))
}

func TestAdvicePlan_IsFixedByItsSeed(t *testing.T) {
	kinds := map[string]bool{}
	for seed := uint64(1000); seed < 1000+adviceCycle; seed++ {
		p := advicePlanOf(seed)
		if !reflect.DeepEqual(p, advicePlanOf(seed)) {
			t.Errorf("seed %d makes two plans", seed)
		}
		kinds[p.Advice.String()] = true
	}
	if want := 2*5 + 2*4; len(kinds) != want {
		t.Errorf("%d consecutive seeds play %d combinations of theme and path, want %d", adviceCycle, len(kinds), want)
	}
}
