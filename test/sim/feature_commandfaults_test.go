package sim

import (
	"slices"
	"time"

	"oneeffect/emulator/control"
)

const commandFaults = "command-faults"

const failsCommand = "a fault meets a request to the API"

// This feature starts a fault just before a submit, cancel or signal request. A fault at a random time would
// rarely hit such a request, which takes milliseconds.
func init() {
	register(feature{
		name: commandFaults, chance: 0.35, requires: []string{orchestrated}, causes: azureFails, stage: stageFaults, counts: []string{failsCommand},
		generate: func(c *choice) {
			for n, command := range slices.Clone(c.plan.Steps) {
				// A signalsLate step sends its signal just before or after a wait times out. That time is unknown while
				// the plan is generated. So attach the fault to the step, instead of scheduling it separately as below.
				if command.Kind == signalsLate && c.oneIn(2) {
					c.plan.Steps[n].For, c.plan.Steps[n].Rule = c.time(2*second, 70*second), c.commandFault()
				}
				odds := map[string]int{cancels: 2, cancelsType: 2, signals: 6, submits: 12}[command.Kind]
				if command.Kind == submits && c.plan.Children[command.Target] != nil {
					odds = 2
				}
				if odds > 0 && c.oneIn(odds) {
					c.add(step{At: max(command.At-time.Millisecond, 0), For: c.time(2*second, 70*second), Kind: failsCommand, Target: "orchestrator-1", Rule: c.commandFault()})
				}
			}
		},
	})
}

func (c *choice) commandFault() *control.Rule {
	if c.oneIn(5) {
		return &control.Rule{Match: control.Match{Service: "servicebus", Operation: "send"}, Do: "answer", Condition: "com.microsoft:server-busy"}
	}
	return &control.Rule{
		Match: oneOf(c,
			control.Match{Service: "cosmos", Entity: "claims"},
			control.Match{Service: "cosmos", Entity: "claims", Operation: "replace"},
			control.Match{Service: "cosmos", Entity: "executions", Operation: oneOf(c, "batch", "create", "patch")},
		),
		Do: "answer", Status: oneOf(c, 503, 503, 408), When: oneOf(c, "before", "before", "before", "after"),
	}
}
