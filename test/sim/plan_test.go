package sim

import (
	"fmt"
	"time"

	"oneeffect/emulator/control"
)

// A simulation injects faults for faultPhase. The remaining work must then finish within drainTimeout.
const (
	faultPhase   = 15 * time.Minute
	drainTimeout = 3 * time.Hour
)

// fastPace has shorter durations than the scripted tests use, so that more locks and leases expire while faults
// are being injected. The durations still satisfy the configuration constraints.
var fastPace = pace{
	lock: time.Minute, lease: time.Minute, publish: 15 * time.Second, grace: 40 * time.Second,
	reconcileAge: 3 * time.Minute, reconcilePeriod: time.Minute, relayAge: 25 * time.Second, relayPeriod: 30 * time.Second,
	replaySettle: 3 * time.Minute,
}

// The values of step.Kind that several features use.
const (
	submits     = "a request"
	cancels     = "an operator cancels"
	pausesType  = "an operator pauses a type"
	resumesType = "an operator resumes a type"
)

// step is one planned action or fault. When a failing plan is minimised, only Droppable steps are removed.
type step struct {
	At        time.Duration
	For       time.Duration `json:",omitempty"`
	Kind      string
	Feature   string        `json:",omitempty"` // the feature that added the step
	Droppable bool          `json:",omitempty"`
	Target    string        `json:",omitempty"` // the process, execution or task type that the step acts on
	Body      string        `json:",omitempty"`
	Rule      *control.Rule `json:",omitempty"`
	Jump      time.Duration `json:",omitempty"`
	Entity    string        `json:",omitempty"`
	N         int           `json:",omitempty"`
}

// clockError describes how wrong a process's clock is from the moment that the process starts.
type clockError struct {
	Skew  time.Duration
	Drift int // parts per million by which its monotonic clock is slow
}

// plan is the input of one simulation, generated from a seed: its processes, requests and faults. Two runs of a plan
// can still differ, because goroutine scheduling is not fixed.
type plan struct {
	Seed                               uint64
	Workers, Orchestrators, Projectors int
	Slots                              int
	Clocks                             map[string]clockError
	Steps                              []step
	Tasks                              map[string]string // the type of each task, by task id
	Payloads                           map[string]string // the payloads that differ from the default, by task id

	Features    []string
	Trouble     trouble  // the union of feature.causes over all enabled features
	Others      []string // the names of further processes, such as "producer-1"
	Types       map[string]*taskType
	Specs       map[string]*taskSpec
	Children    map[string][]string // the children of each fan-out, by parent
	Scripts     map[string][]mishap // the downstream's planned responses, by effectID
	Outages     []vendorOutage
	Morning     time.Duration  // if set, all processes stop after the faults, and restart at this offset from the start
	ResumeFirst bool           // the feature.resume hooks run before the workers are restarted
	Parts       map[string]any // each feature's own data; see the function planned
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
