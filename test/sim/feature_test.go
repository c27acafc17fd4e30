package sim

import (
	"cmp"
	"flag"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"

	brokeremulator "oneeffect/emulator/servicebus"
	"oneeffect/internal/wiring/orchestratorsvc"
)

var (
	with    = flag.String("with", "", "comma-separated features that every history has, with those that they require")
	without = flag.String("without", "", "comma-separated features that no history has")
	healthy = flag.Bool("healthy", false, "leave out the features that fail Azure or kill a process, except those of -with")
)

// stage orders the features' generate functions. Within a stage they run in the order of the features' names.
type stage int

const (
	stageDeployment stage = iota // chooses the processes, queues and subscriptions
	stageForms                   // declares the task types, and adds a few tasks of each
	stageTasks                   // adds further tasks
	stagePrograms                // inserts sleeps, waits and the like into workflows; later stages keep their positions
	stageScripts                 // chooses the downstream's response to each request
	stageSteps                   // adds faults, and requests from clients and operators
	stageFaults                  // adds faults whose timing depends on the requests that stageSteps added
)

// trouble is a set of flags for the kinds of failure that a simulation feature can cause, in any task. Checks that
// assume no such failure are skipped or relaxed while that feature is enabled.
type trouble uint

const (
	azureFails trouble = 1 << iota // Service Bus or Cosmos DB fails or lags, or a process is killed
	tasksFail                      // a task may fail although its taskSpec.MayFail is false
)

// feature is an optional ingredient of a random simulation: a part of the product, a fault, or a group of checks.
// Every field but the name is optional. The function fields are hooks, which run only if the feature is enabled.
type feature struct {
	name     string
	chance   float64 // the probability of being enabled; 0 means always, if the required features are enabled
	steady   bool    // chance is the same for every seed, instead of being scaled by one of densities
	requires []string
	excludes []string // features that the product cannot combine with this one
	causes   trouble
	taskless bool // the feature affects no task, so possiblePairs does not pair it with other features
	ambient  bool // the feature affects every task, and so need not call simulation.actedOn

	stage    stage
	generate func(*choice)
	// actions maps a step.Kind to the function that performs such a step, which must not block. A step of any other
	// kind is passed to player.inject.
	actions map[string]func(*simulation, step)
	form    *taskForm // set if the feature declares task types

	entities     func(*plan, *brokeremulator.Config)
	start        func(*simulation)               // called before the first process starts
	worker       func(*simulation, *workerSetup) // worker, orchestrator and processes are called with player.mu held
	orchestrator func(*simulation, *orchestratorsvc.Config)
	// processes maps a kind of process, such as "producer", to a function that starts one and sets running.stop.
	processes map[string]func(*simulation, *running)
	recover   func(*simulation) // called after the faults, while no process runs
	resume    func(*simulation) // called after the faults, once the orchestrators run again
	// round is called each minute on the operator's goroutine. The simulation continues while work is pending.
	round    func(*simulation) (pending bool)
	atRest   func(*simulation) // called when all work has finished, while the processes still run
	epilogue func(*simulation) // called after the atRest hooks of all features
	sequel   func(*simulation) // called after all epilogues, once the history is complete; it may stop the processes

	attend  func(*advisedOperator, taskReport) (handled bool) // may handle a task in place of the operator
	observe func(*simulation, taskReport)                     // called for each report that the operator reads
	check   func(*simulation)                                 // called at the end, when the event log is complete

	checks []string // the names that the feature passes to simulation.expect
	counts []string // the names that the feature passes to player.count
}

// features lists all registered features, in the order in which their generate hooks run.
var features []*feature

// register adds a feature to the simulation. Call it from an init function.
func register(f feature) {
	if slices.ContainsFunc(features, func(other *feature) bool { return other.name == f.name }) {
		panic("two features are named " + f.name)
	}
	features = append(features, &f)
	slices.SortFunc(features, func(a, b *feature) int { return cmp.Or(cmp.Compare(a.stage, b.stage), cmp.Compare(a.name, b.name)) })
}

func featureNamed(name string) *feature {
	i := slices.IndexFunc(features, func(f *feature) bool { return f.name == name })
	if i < 0 {
		panic("no feature is named " + name)
	}
	return features[i]
}

// stream returns a random number generator for a seed. Each purpose gets an independent sequence.
func stream(seed uint64, purpose string) *rand.Rand {
	hash := fnv.New64a()
	fmt.Fprint(hash, seed, " ", purpose)
	return rand.New(rand.NewPCG(seed, hash.Sum64()))
}

// densities are factors for the probability that a feature is enabled. Each seed picks one factor. A simulation with
// few features allows the strictest checks, and one with many lets rare features occur together.
var densities = []float64{0.3, 0.6, 1, 1, 1.5}

// reservedSeeds maps a seed's remainder modulo reservedPeriod to its only optional features. Their checks, checkKept and
// checkPaused, apply only without other faults, which a thousand random choices may never produce.
var reservedSeeds = map[uint64][]string{248: {fleet, noRetryQueue}, 249: {longPause}}

const reservedPeriod = 250

// featuresOf returns the names of the features that a seed enables. At least one of them declares task types.
func featuresOf(seed uint64) (names []string) {
	random := stream(seed, "density")
	density, forced := densities[random.IntN(len(densities))], withRequirements(commaSeparated(*with)...)
	only, reserved := reservedSeeds[seed%reservedPeriod]
	if reserved = reserved && *with+*without == "" && !*healthy; reserved {
		forced = withRequirements(only...)
	}
	var on func(name string) bool
	on = func(name string) bool {
		f := featureNamed(name)
		chance := f.chance
		if !f.steady {
			chance *= density
		}
		switch {
		case slices.Contains(commaSeparated(*without), name), conflict(append(withRequirements(name), forced...)):
			return false
		case *healthy && f.causes&azureFails != 0 && !slices.Contains(forced, name):
			return false
		case slices.ContainsFunc(f.requires, func(other string) bool { return !on(other) }), slices.ContainsFunc(f.excludes, on):
			return false
		}
		return f.chance == 0 || slices.Contains(forced, name) || !reserved && stream(seed, "has "+name).Float64() < chance
	}
	if forms := []string{goLists, yamlLists, workflows}; !slices.ContainsFunc(forms, on) {
		forced = append(forced, forms[random.IntN(len(forms))])
	}
	for _, f := range features {
		if on(f.name) {
			names = append(names, f.name)
		}
	}
	return names
}

func commaSeparated(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// withRequirements returns the features and all that they require.
func withRequirements(names ...string) (all []string) {
	for _, name := range names {
		all = append(append(all, name), withRequirements(featureNamed(name).requires...)...)
	}
	return all
}

// conflict reports whether one of the features excludes another.
func conflict(names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return slices.ContainsFunc(featureNamed(name).excludes, func(other string) bool { return slices.Contains(names, other) })
	})
}

func (p *plan) has(name string) bool { return slices.Contains(p.Features, name) }

// active returns the plan's features.
func (p *plan) active() []*feature {
	return slices.DeleteFunc(slices.Clone(features), func(f *feature) bool { return !p.has(f.name) })
}

// causes reports whether an enabled feature may disturb tasks in one of the given ways, such as azureFails.
func (p *plan) causes(t trouble) bool { return p.Trouble&t != 0 }

// planned returns the data of type T that a feature has stored in a plan, or a zero T. Only a feature's generate
// function may change it.
func planned[T any](p *plan) *T {
	if part, ok := p.Parts[reflect.TypeFor[T]().Name()].(*T); ok {
		return part
	}
	return new(T)
}

// planning returns a feature's data of type T, and adds it to the plan if necessary, so that the feature's generate
// hook can fill it in.
func planning[T any](c *choice) *T {
	part := planned[T](c.plan)
	c.plan.Parts[reflect.TypeFor[T]().Name()] = part
	return part
}

// stateOf returns the simulation's single value of type T, in which a feature keeps its state. It starts as zero.
func stateOf[T any](s *simulation) *T {
	state, _ := s.states.LoadOrStore(reflect.TypeFor[T](), new(T))
	typed, _ := state.(*T)
	return typed
}
