package sim

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// taskType describes the handler of one generated task type.
type taskType struct {
	Form        string        // goLists, yamlLists, conditionalLists or workflows
	Steps       []vendorStep  // nil for a workflow
	Undo        []vendorStep  // for conditionalLists: each step's compensation, or a zero value for none
	SkipsBefore int           // for conditionalLists: the position at which to insert an extra step that is always skipped
	Deadline    time.Duration // the deadline of a Go handler; 0: the default
	FleetRate   rate          // the rate limit that all workers share; zero for none
	PerTenant   int           // the concurrency limit of each tenant; zero if the type has no tenants
	Labelled    bool          // the handler declares labels
	Late        bool          // workers lack the handler at first; it is deployed later in the simulation
	Versioned   bool          // workers run two different versions of the handler
	Beside      bool          // the worker also has the other version, as a previous handler
	Previous    bool          // this declaration is that previous handler
	Numbered    bool          // the second version of a Go handler has WithVersion
	Renamed     bool          // this is the handler's second version, whose first step has another name
	Own         bool          // only the feature that declared this type may create tasks of it
}

// taskSpec describes one planned task. The parent of a fan-out has no taskSpec.
type taskSpec struct {
	ID, Type, Parent string
	At               time.Duration // when the task is submitted
	RunAt            time.Duration // when the task is scheduled to run; 0: at once
	Program          []instruction // nil unless the task is a workflow
	MayFail          bool          // a planned downstream response, instruction or middleware may fail the task
	Fixed            bool          // other features must not change the task's instructions or downstream responses
	Compared         bool          // the task's result is compared with those of equivalent handlers; see checkForms
	Slow             bool          // the downstream takes some seconds for each request, and fails none
	Large            bool          // the results of its steps do not fit into the claim
	Dormant          bool          // the task sleeps for days, and finishes only after all other work
	Features         []string      // the features that have created or changed the task
}

// execution returns the id under which a task is submitted, and whether it is the first task of that request.
func (t *taskSpec) execution() (id string, first bool) {
	return cmp.Or(t.Parent, t.ID), t.Parent == "" || t.ID == t.Parent+":0"
}

// taskForm has the functions that differ between the forms of handler: a fixed list of steps in Go, a list of
// steps in YAML with or without compensations, and a workflow.
type taskForm struct {
	draw        func(*choice, *taskSpec) // optional: generates the random details of a new task
	effects     func(*plan, *taskSpec) []plannedEffect
	declare     func(s *simulation, w *workerSetup, name string, t *taskType)
	ended       func(taskReport) bool // no step or compensation is left to run
	investigate func(*advisedOperator, taskReport, *failureSeen)
}

// plannedEffect is an effect that a task may have in the downstream.
type plannedEffect struct {
	step vendorStep
	item int
}

// planOf generates the processes, tasks and faults for a seed. Each enabled feature adds its share, using its own
// random number generator.
func planOf(seed uint64) plan {
	random := stream(seed, "processes")
	p := plan{
		Seed: seed, Features: featuresOf(seed), Workers: 1 + random.IntN(2), Slots: 1 + random.IntN(4),
		Clocks: map[string]clockError{}, Tasks: map[string]string{}, Payloads: map[string]string{}, Types: map[string]*taskType{}, Specs: map[string]*taskSpec{},
		Children: map[string][]string{}, Scripts: map[string][]mishap{}, Parts: map[string]any{},
	}
	for _, f := range p.active() {
		p.Trouble |= f.causes
	}
	for _, f := range p.active() {
		if f.generate != nil {
			f.generate(&choice{Rand: stream(seed, f.name), plan: &p, feature: f.name})
		}
	}
	for i := range p.Steps {
		p.Steps[i].Droppable = true
	}
	slices.SortStableFunc(p.Steps, func(a, b step) int { return cmp.Compare(a.At, b.At) })
	return p
}

func oneOf[T any](c *choice, all ...T) T { return all[c.IntN(len(all))] }

// oneIn returns true with a probability of 1 in n.
func (c *choice) oneIn(n int) bool { return c.IntN(n) == 0 }

// eachTask calls f for every task, with a random generator whose numbers do not depend on the other tasks.
func (c *choice) eachTask(f func(*choice, *taskSpec)) {
	for _, id := range slices.Sorted(maps.Keys(c.plan.Specs)) {
		f(&choice{Rand: stream(c.plan.Seed, c.feature+" "+id), plan: c.plan, feature: c.feature}, c.plan.Specs[id])
	}
}

// commonTypes returns the task types that any feature may use, grouped by the form of their handler.
func (p *plan) commonTypes() map[string][]string {
	byForm := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(p.Types)) {
		if t := p.Types[name]; !t.Own {
			byForm[t.Form] = append(byForm[t.Form], name)
		}
	}
	return byForm
}

// anyType chooses a random task type that any simulation feature may use. Each form of handler, such as a Go
// workflow or a YAML list of steps, is equally likely.
func (c *choice) anyType() string {
	byForm := c.plan.commonTypes()
	return oneOf(c, byForm[oneOf(c, slices.Sorted(maps.Keys(byForm))...)]...)
}

// shareType changes a random task type that other features also use, and marks all its tasks as allowed to fail. The
// parameter "before" matters only for the statistics of which features are tested together: a task that is submitted
// before that time counts as affected by the current feature.
func (c *choice) shareType(before time.Duration, change func(*taskType)) {
	name := c.anyType()
	change(c.plan.Types[name])
	c.eachTask(func(c *choice, t *taskSpec) {
		if t.Type != name {
			return
		}
		if t.MayFail = true; t.At < before {
			c.shapes(t)
		}
	})
}

// submit plans a task and the request that submits it. The id must contain no dot or colon.
func (c *choice) submit(id, taskType string, at time.Duration) *taskSpec {
	c.add(step{At: at, Kind: submits, Target: id})
	return c.addTask(id, taskType, at)
}

func (c *choice) addTask(id, taskType string, at time.Duration) *taskSpec {
	t := &taskSpec{ID: id, Type: taskType, At: at, Features: []string{c.feature, c.plan.Types[taskType].Form}}
	c.plan.Tasks[id], c.plan.Specs[id] = taskType, t
	if form := c.plan.formOf(id); form.draw != nil {
		form.draw(c, t)
	}
	return t
}

// shapes records that the current feature affects a task, for the statistics of which features are tested
// together.
func (c *choice) shapes(t *taskSpec) { t.Features = append(t.Features, c.feature) }

// script lets a callback edit the planned downstream responses for each effect of a task.
func (c *choice) script(t *taskSpec, change func(vendorStep, []mishap) []mishap) {
	for _, e := range c.plan.formOf(t.ID).effects(c.plan, t) {
		id := effectID(t.ID, e.step.name, e.item)
		c.plan.Scripts[id] = change(e.step, c.plan.Scripts[id])
	}
}

func (c *choice) anyWorker() string { return fmt.Sprint("worker-", 1+c.IntN(c.plan.Workers)) }

func (p *plan) typeOf(task string) *taskType { return p.Types[p.Tasks[task]] }

func (p *plan) formOf(task string) *taskForm { return featureNamed(p.typeOf(task).Form).form }

// tasksOf returns the children of a fan-out, or the task itself.
func (p *plan) tasksOf(id string) []string {
	if children := p.Children[id]; children != nil {
		return children
	}
	return []string{id}
}

// payload returns what a task is submitted with.
func (p *plan) payload(id string) string {
	return cmp.Or(p.Payloads[id], fmt.Sprintf(`{"for":%q}`, id))
}

// submission returns the request that creates an execution.
func (p *plan) submission(id string) string {
	task := func(id string) string { return fmt.Sprintf(`"type":%q,"payload":%s`, p.Tasks[id], p.payload(id)) }
	var children []string
	for _, child := range p.Children[id] {
		children = append(children, "{"+task(child)+"}")
	}
	if children == nil {
		return fmt.Sprintf(`{"executionId":%q,%s%s}`, id, p.runAtField(id), task(id))
	}
	return fmt.Sprintf(`{"executionId":%q,%s"tasks":[%s]}`, id, p.runAtField(id), strings.Join(children, ","))
}

// describe returns what a reader of a failed simulation needs to know about each task.
func (p *plan) describe() string {
	var text strings.Builder
	fmt.Fprintf(&text, "features: %s\nmorning: %v, outages: %+v\n", strings.Join(p.Features, ","), p.Morning, p.Outages)
	for _, id := range slices.Sorted(maps.Keys(p.Specs)) {
		t := p.Specs[id]
		fmt.Fprintf(&text, "task %s: %s at %v: %+v\n", id, t.Type, t.At, *p.typeOf(id))
		for n, i := range t.Program {
			fmt.Fprintf(&text, "task %s: %d: %+v\n", id, n, i)
		}
		for _, e := range p.formOf(id).effects(p, t) {
			if effect := effectID(id, e.step.name, e.item); len(p.Scripts[effect]) > 0 {
				fmt.Fprintf(&text, "task %s: script of %s: %v\n", id, effect, p.Scripts[effect])
			}
		}
	}
	parts, _ := json.Marshal(p.Parts)
	return fmt.Sprintf("%sparts: %s\n", text.String(), parts)
}

// A failed simulation must be reproducible from its seed.
var plans = flag.Uint64("plans", 200, "number of seeds whose plans TestPlan_* examine")

func TestPlan_IsFixedByItsSeed(t *testing.T) {
	for n := range *plans / 10 {
		p := planOf(n)
		if !reflect.DeepEqual(p, planOf(n)) {
			t.Errorf("seed %d makes two plans", n)
		}
		if reflect.DeepEqual(p.Steps, planOf(n+1).Steps) {
			t.Errorf("seeds %d and %d make one plan", n, n+1)
		}
	}
}

// No plan may have two task types such as "go.invite" and "invite". To support .NET message types, a worker also
// matches a handler by the class name, the part after the last dot. So "invite" would handle a "go.invite" message
// until the handler "go.invite" is deployed. The task's handler would then change, and no simulation rolls that
// deployment back.
func TestPlan_NoTypeIsTheClassNameOfAnother(t *testing.T) {
	for n := range *plans {
		types := planOf(n).Types
		for name := range types {
			if _, class, qualified := strings.Cut(name, "."); qualified && types[class] != nil {
				t.Fatalf("seed %d has the types %s and %s", n, name, class)
			}
		}
	}
}
