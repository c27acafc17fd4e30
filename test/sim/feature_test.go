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
	"oneeffect/internal/service/orchestratorsvc"
)

var (
	with    = flag.String("with", "", "comma-separated features that every history has, with those that they require")
	without = flag.String("without", "", "comma-separated features that no history has")
	healthy = flag.Bool("healthy", false, "leave out the features that fail Azure or kill a process, except those of -with")
)

// stage orders the features' generate functions. Within a stage they run in the order of the features' names.
type stage int

const (
	stageDeployment stage = iota // processes and sources
	stageForms                   // task types, and a few tasks of each
	stageTasks                   // further tasks
	stagePrograms                // instructions of workflows; positions are final afterwards
	stageScripts                 // what the downstream does with each request
	stageSteps                   // requests of clients and operators, and faults
	stageFaults                  // faults that depend on the other steps
)

// trouble is a set of ways in which a feature may disturb any task. Some checks apply only to plans without
// trouble.
type trouble uint

const (
	azureFails trouble = 1 << iota // Service Bus or Cosmos DB fails or lags, or a process is killed
	tasksFail                      // a task may fail although its taskSpec.MayFail is false
)

// feature is one thing that a seed may switch on: a part of the product, a fault, or a group of checks. Only name
// is required. A hook runs only in simulations that have the feature.
type feature struct {
	name     string
	chance   float64 // how likely a seed is to enable it, before scaling; 0: always, if requires is met
	steady   bool    // chance is not scaled by one of the densities
	requires []string
	excludes []string // features that the product cannot combine with this one
	causes   trouble
	taskless bool // it acts on no task, so the statistics of feature pairs omit it
	ambient  bool // it affects every task; other features name their tasks with simulation.actedOn

	stage    stage
	generate func(*choice)
	actions  map[string]func(*simulation, step) // by step kind; an action must not block. Other kinds go to player.inject
	form     *taskForm                          // set if the feature declares task types

	entities     func(*plan, *brokeremulator.Config)
	start        func(*simulation)               // called before the first process starts
	worker       func(*simulation, *workerSetup) // player.mu is held for this hook and the next two
	orchestrator func(*simulation, *orchestratorsvc.Config)
	processes    map[string]func(*simulation, *running) // by role: starts one of plan.Others, and sets running.stop
	recover      func(*simulation)                      // after the faults, while no process runs
	resume       func(*simulation)                      // after the faults, once the orchestrators run again
	// round is called each minute on the operator's goroutine. The simulation continues while work is pending.
	round    func(*simulation) (pending bool)
	atRest   func(*simulation) // when all work has ended and the processes still run
	epilogue func(*simulation) // after every atRest

	attend  func(*advisedOperator, taskReport) (handled bool) // may handle a task in place of the operator
	observe func(*simulation, taskReport)                     // called for each report that the operator reads
	check   func(*simulation)                                 // called at the end, when the event log is complete

	checks []string // the names that it passes to simulation.expect
	counts []string // the names that it passes to player.count
}

// features has every feature, in the order of their generators.
var features []*feature

// register adds a feature. Call it from an init function.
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

// stream returns the random numbers of a seed for one purpose.
func stream(seed uint64, purpose string) *rand.Rand {
	hash := fnv.New64a()
	fmt.Fprint(hash, seed, " ", purpose)
	return rand.New(rand.NewPCG(seed, hash.Sum64()))
}

// densities are the factors, one chosen per seed, that scale the features' chances. With few features the
// strictest checks apply, and with many, rare features occur together.
var densities = []float64{0.3, 0.6, 1, 1, 1.5}

// featuresOf returns the names of a seed's features. At least one declares task types.
func featuresOf(seed uint64) (names []string) {
	random := stream(seed, "density")
	density, forced := densities[random.IntN(len(densities))], withRequirements(commaSeparated(*with)...)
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
		return f.chance == 0 || slices.Contains(forced, name) || stream(seed, "has "+name).Float64() < chance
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

// causes reports whether the plan has any of the given kinds of trouble.
func (p *plan) causes(t trouble) bool { return p.Trouble&t != 0 }

// planned returns the data of type T that a feature has stored in a plan, or a zero T. Only a feature's generate
// function may change it.
func planned[T any](p *plan) *T {
	if part, ok := p.Parts[reflect.TypeFor[T]().Name()].(*T); ok {
		return part
	}
	return new(T)
}

// planning is like planned, but also stores the part in the plan, so that a generate function can fill it in.
func planning[T any](c *choice) *T {
	part := planned[T](c.plan)
	c.plan.Parts[reflect.TypeFor[T]().Name()] = part
	return part
}

// stateOf returns a feature's own state in a run, which starts as a zero T.
func stateOf[T any](s *simulation) *T {
	state, _ := s.states.LoadOrStore(reflect.TypeFor[T](), new(T))
	typed, _ := state.(*T)
	return typed
}
