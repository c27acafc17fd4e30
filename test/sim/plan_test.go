package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"oneeffect/emulator/control"
)

// How long faults occur, and how long the remaining work may take afterwards.
const (
	faultPhase   = 15 * time.Minute
	drainTimeout = 3 * time.Hour
)

// fastPace keeps the constraints between the diagram's durations, but fits more of them into the
// fault phase.
var fastPace = pace{
	lock: time.Minute, lease: time.Minute, publish: 15 * time.Second, grace: 40 * time.Second,
	reconcileAge: 3 * time.Minute, reconcilePeriod: time.Minute, relayAge: 25 * time.Second, relayPeriod: 30 * time.Second,
	replaySettle: 3 * time.Minute,
}

// simHandlers are the handlers of the random histories. The key window of customer.brief expires
// within a history.
const simHandlers = printer + `
- type: customer.create
  request: { method: POST, url: "http://crm.example/customers", timeout: 10s }
  idempotency: { honoured: true, header: Idempotency-Key, form: bare, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
  result: /id
  retry: { attempts: 5, backoff: 1s..15s }
- type: customer.brief
  request: { method: POST, url: "http://crm.example/customers", timeout: 10s }
  idempotency: { honoured: true, header: Idempotency-Key, form: bare, window: 17m, inProgress: 409, replayedHeader: Idempotent-Replayed }
  result: /id
  retry: { attempts: 5, backoff: 1s..15s }
- type: customer.move
  retry: { attempts: 5, backoff: 1s..15s }
  steps:
    - name: invoice
      request: { url: "http://crm.example/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
    - name: address
      request: { url: "http://crm.example/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
- type: customer.welcome
  steps:
    - name: customer
      request: { url: "http://crm.example/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
    - name: letter
      request: { url: "http://print.example/letters", timeout: 10s }
      idempotency: { honoured: false }
- type: customer.greet
  steps:
    - name: letter
      request: { url: "http://print.example/letters", timeout: 10s }
      idempotency: { honoured: false }
    - name: customer
      request: { url: "http://crm.example/customers", timeout: 10s }
      idempotency: { honoured: true, window: 24h, inProgress: 409, replayedHeader: Idempotent-Replayed }
`

// Actions of clients and operators.
const (
	submits     = "a request"
	resubmits   = "a request comes again"
	copies      = "a task's message comes again"
	resends     = "a task is sent again by its id"
	republishes = "an event comes again"
	forges      = "another payload under the same id"
	garbage     = "a message that nobody can read"
	cancels     = "an operator cancels"
	triages     = "an operator looks at what has failed"
	stocks      = "an event about stock"
)

// step is one action or fault. Shortening a failed history removes only droppable steps.
type step struct {
	At        time.Duration
	For       time.Duration `json:",omitempty"`
	Kind      string
	Feature   string        `json:",omitempty"` // that added it
	Fault     bool          `json:",omitempty"` // counted in the tally
	Droppable bool          `json:",omitempty"`
	Target    string        `json:",omitempty"` // a process, an execution
	Body      string        `json:",omitempty"`
	Rule      *control.Rule `json:",omitempty"`
	Jump      time.Duration `json:",omitempty"`
	Entity    string        `json:",omitempty"`
	N         int           `json:",omitempty"`
}

// clockError is the error of a process's clock from its start.
type clockError struct {
	Skew  time.Duration
	Drift int // parts per million by which its monotonic clock is slow
}

// plan is everything that a seed fixes: processes, requests and faults. It does not fix the
// scheduler.
type plan struct {
	Seed                               uint64
	Workers, Orchestrators, Projectors int
	Slots                              int
	ShortLock                          bool `json:",omitempty"` // see pace
	RejectForms                        int  `json:",omitempty"` // the status for fixture.RejectForms, or 0
	Credits                            int  `json:",omitempty"` // of the namespace, per second; 0: unlimited
	Clocks                             map[string]clockError
	Steps                              []step
	Tasks                              map[string]string // execution → type
	Payloads                           map[string]string // as submitted, by task
	Stock                              []stockPlan

	Features    []string
	Trouble     trouble  // what they cause
	Others      []string // the slots of further processes, such as "producer-1"
	Types       map[string]*taskType
	Specs       map[string]*taskSpec
	Children    map[string][]string // of fan-outs
	Scripts     map[string][]mishap // by effectID
	Outages     []vendorOutage
	Morning     time.Duration  // if set, no process runs from the end of the faults until then
	ResumeFirst bool           // the resume hooks run before the workers return
	Parts       map[string]any // see planned
}

// stockPlan is one stock event. Transport is its message id.
type stockPlan struct {
	Transport string
	SKU       string
	Key       string
	Version   int64
	Quantity  int64 // or stock, of a count
	Count     bool
}

func randomPlanOf(seed uint64) plan {
	p := plan{Seed: seed, Clocks: map[string]clockError{}, Tasks: map[string]string{}}
	c := &choice{Rand: rand.New(rand.NewPCG(seed, 0x0e)), plan: &p}
	c.theme = themes[c.IntN(len(themes))]
	p.Workers, p.Orchestrators, p.Projectors = 2+c.IntN(4), 1+c.IntN(3), 1+c.IntN(3)
	if c.IntN(4) > 0 { // most histories have few processes, which is faster
		p.Workers, p.Orchestrators, p.Projectors = 2+c.IntN(2), 1+c.IntN(2), 1+c.IntN(2)
	}
	p.Slots = 1 + c.IntN(4)
	for _, process := range p.processes() {
		if c.IntN(2) == 0 {
			p.Clocks[process] = clockError{Skew: c.time(-10*time.Minute, 10*time.Minute), Drift: c.IntN(501)}
		}
	}
	c.requests()
	c.stock()
	for range 14 + c.IntN(28) {
		s := c.fault()
		s.Droppable = true
		p.Steps = append(p.Steps, s)
	}
	c.operations()
	p.addNamespaceFaults()
	slices.SortStableFunc(p.Steps, func(a, b step) int { return cmp.Compare(a.At, b.At) })
	return p
}

func (p *plan) processes() (all []string) {
	for _, of := range []struct {
		name string
		n    int
	}{{"worker", p.Workers}, {"orchestrator", p.Orchestrators}, {"projector", p.Projectors}} {
		for i := range of.n {
			all = append(all, fmt.Sprintf("%s-%d", of.name, i+1))
		}
	}
	return append(all, p.Others...)
}

// process chooses a process, and favours workers.
func (c *choice) process() string {
	all := c.plan.processes()
	if c.IntN(2) == 0 {
		return all[c.IntN(c.plan.Workers)]
	}
	return all[c.IntN(len(all))]
}

func (c *choice) add(s step) {
	s.Feature = c.feature
	c.plan.Steps = append(c.plan.Steps, s)
}

var taskTypes = []string{
	"customer.create", "customer.create", "customer.create", "letter.print", "letter.print", "letter.print",
	"customer.brief", "customer.move", "customer.welcome", "customer.greet", "customer.greet",
}

// requests adds the executions, and what happens to each.
func (c *choice) requests() {
	for n := range 6 + c.IntN(7) {
		id := fmt.Sprintf("e%d", n)
		at := c.time(0, 12*time.Minute)
		body := fmt.Sprintf(`{"executionId":%q,%s}`, id, c.task(id))
		ids := []string{id}
		if c.IntN(8) == 0 {
			ids = nil
			var parts []string
			children := 2 + c.IntN(2)
			if c.large() && len(c.plan.Tasks) < 10 {
				children += 10
			}
			for i := range children {
				part := fmt.Sprintf("%s:%d", id, i)
				ids = append(ids, part)
				parts = append(parts, "{"+c.task(part)+"}")
			}
			body = fmt.Sprintf(`{"executionId":%q,"tasks":[%s]}`, id, strings.Join(parts, ","))
		}
		c.add(step{At: at, Kind: submits, Target: id, Body: body})
		if c.IntN(4) == 0 {
			c.add(step{At: at + c.time(0, 2*time.Minute), Kind: resubmits, Target: id, Body: body, Droppable: true})
		}
		if c.IntN(6) == 0 {
			c.add(step{At: at + c.time(0, 3*second)<<c.IntN(6), Kind: cancels, Target: id, Droppable: true})
		}
		for _, task := range ids {
			c.addDuplicatesAndCancels(task, at)
		}
	}
	c.add(step{At: c.time(0, faultPhase), Kind: garbage, Droppable: true})
	for at := c.time(3*time.Minute, 6*time.Minute); at < faultPhase; at += c.time(2*time.Minute, 4*time.Minute) {
		c.add(step{At: at, Kind: triages, Droppable: true, N: c.IntN(3)})
	}
}

// large selects the plans whose payloads and fan-outs need several documents.
func (c *choice) large() bool { return c.plan.Seed%8 == 7 }

func (c *choice) task(id string) string {
	kind := taskTypes[c.IntN(len(taskTypes))]
	if kind == "letter.print" {
		kind = letterTypes[(int(c.plan.Seed)+len(c.plan.Tasks))%len(letterTypes)]
	}
	c.plan.Tasks[id] = kind
	fail := ""
	if c.IntN(10) == 0 {
		fail = fmt.Sprintf(`,"fail":%d`, []int{400, 422, 500, 503}[c.IntN(4)])
	}
	bulk := ""
	if c.large() && len(c.plan.Tasks)%3 == 0 {
		bulk = `,"price":10.50,"text":"` + strings.Repeat("x", 9000) + `"`
	}
	if c.plan.Payloads == nil {
		c.plan.Payloads = map[string]string{}
	}
	c.plan.Payloads[id] = fmt.Sprintf(`{"for":%q%s%s}`, id, fail, bulk)
	return fmt.Sprintf(`"type":%q,"payload":%s`, kind, c.plan.Payloads[id])
}

func (c *choice) addDuplicatesAndCancels(task string, at time.Duration) {
	for _, what := range []struct {
		kind string
		of   int
		most time.Duration
	}{
		{copies, 3, 3 * time.Minute}, {copies, 4, 30 * second}, {resends, 6, 8 * time.Minute}, {republishes, 5, 6 * time.Minute},
		{forges, 6, 4 * time.Minute}, {cancels, 14, 2 * time.Minute},
	} {
		if c.IntN(what.of) == 0 {
			c.add(step{At: min(at+c.time(0, what.most), faultPhase), Kind: what.kind, Target: task, Droppable: true})
		}
	}
}

// stock adds one or two SKUs, whose events may be reordered, repeated, late, conflicting or
// missing.
func (c *choice) stock() {
	for s := range 1 + c.IntN(2) {
		sku := fmt.Sprintf("sku-%d", s)
		begun := c.time(0, time.Minute)
		c.event(stockPlan{SKU: sku, Key: "inventory:" + sku + ":count:1", Version: 1, Quantity: 100, Count: true}, begun)
		at := begun
		for v := int64(2); v < 6+c.Int64N(6); v++ {
			e := stockPlan{SKU: sku, Key: fmt.Sprintf("inventory:%s:r:%d", sku, v), Version: v, Quantity: 1 + c.Int64N(5)}
			at = min(at+c.time(0, 100*second), faultPhase-time.Minute)
			c.event(e, at+c.time(0, 40*second))
			if c.IntN(3) == 0 {
				c.event(e, at+c.time(0, 2*time.Minute))
			}
			if c.IntN(6) == 0 { // another event of the same version
				other := e
				other.Key += ":other"
				c.event(other, at+c.time(0, 2*time.Minute))
			}
			if c.IntN(8) == 0 {
				e.Quantity += 10
				c.event(e, at+c.time(0, 2*time.Minute))
			}
		}
		if c.IntN(3) == 0 {
			c.event(stockPlan{SKU: sku, Key: "inventory:" + sku + ":count:2", Version: 40, Quantity: 55, Count: true}, faultPhase-time.Minute)
		}
	}
	if c.IntN(2) == 0 {
		c.event(stockPlan{SKU: "nobody", Key: "inventory:nobody:r:7", Version: 7, Quantity: 1}, c.time(0, 10*time.Minute))
	}
}

func (c *choice) event(e stockPlan, at time.Duration) {
	e.Transport = fmt.Sprintf("stock-%d", len(c.plan.Stock))
	c.plan.Stock = append(c.plan.Stock, e)
	c.add(step{At: min(at, faultPhase), Kind: stocks, N: len(c.plan.Stock) - 1})
}
