package sim

import (
	"slices"
	"strings"

	"oneeffect/emulator/control"
)

// The names of the features that inject faults into Azure, the processes and the downstream calls.
const (
	storeFaults  = "cosmos-faults"
	claimFaults  = "claim-faults"
	brokerFaults = "servicebus-faults"
	crashes      = "crashes"
	replicaLag   = "replica-lag"
	thieves      = "foreign-receivers"
	callFaults   = "call-faults"
)

// closures are faults that close an AMQP link, session or connection with an error condition from which
// azservicebus does not recover by itself.
var closures = func() (all []kind) {
	operations := []string{"deliver", "deliver", "send", "send", "complete", "renew-lock", "peek", "attach"}
	for _, do := range []struct{ kind, name string }{{"detach", "a link is detached"}, {"end", "a session is ended"}, {"close", "a connection is closed"}} {
		for _, condition := range []string{"server-busy", "timeout", "operation-cancelled"} {
			k := brokerFault(do.name+" with "+condition, "", control.Rule{Do: do.kind, Condition: "com.microsoft:" + condition})
			k.ops = operations
			all = append(all, k)
		}
	}
	return all
}()

func init() {
	ofService := func(service string) []kind {
		return slices.DeleteFunc(slices.Clone(faultKinds), func(k kind) bool { return k.rule.Match.Service != service })
	}
	claimWrites := slices.DeleteFunc(ofService("cosmos"), func(k kind) bool { return slices.Contains(k.ops, "read") })
	register(faultFeature(storeFaults, 0.22, theme{kinds: ofService("cosmos")}, 5, 14))
	register(faultFeature(claimFaults, 0.22, theme{kinds: claimWrites, claims: true}, 8, 20))
	register(faultFeature(brokerFaults, 0.22, theme{kinds: ofService("servicebus")}, 5, 14))
	register(faultFeature(callFaults, 0.22, theme{kinds: ofService("downstream")}, 5, 14))
	register(faultFeature("settlement-faults", 0.1, theme{kinds: slices.DeleteFunc(ofService("servicebus"), func(k kind) bool {
		return k.ops == nil && k.rule.Match.Operation != "renew-lock"
	})}, 5, 12))
	register(faultFeature("closures", 0.12, theme{kinds: closures}, 3, 6))
	register(faultFeature("entity-changes", 0.08, theme{others: []string{changes, disables}}, 1, 3))
	register(faultFeature(replicaLag, 0.15, theme{others: []string{lagsCommits, lagsTime}}, 2, 5))
	register(faultFeature(thieves, 0.12, theme{others: []string{deadLettersTask, purges, deadLettersEvent}}, 2, 4))
	register(faultFeature(crashes, 0.25, theme{others: []string{kills, killsAt, killsAt, killsAt, killsLate, pauses, pauses, terminates}}, 4, 10))
}

// faultFeature returns a feature that adds random faults, of the kinds that t lists, to a plan. The last two arguments
// are the smallest and the largest number of faults to draw.
func faultFeature(name string, chance float64, t theme, least, most int) feature {
	f := feature{name: name, chance: chance, causes: azureFails, stage: stageSteps, counts: t.others, actions: map[string]func(*simulation, step){}}
	for _, k := range t.kinds {
		f.counts = append(f.counts, k.name)
	}
	for _, other := range t.others {
		f.actions[other] = (*simulation).injectOther
	}
	f.generate = func(c *choice) {
		c.theme = t
		for range least + c.IntN(most-least+1) {
			// Faults that remove a message need the orchestrator, because only its reconciler recovers from them.
			if s := c.boundedFault(); s.Kind != purges && s.Kind != deadLettersEvent || c.plan.has(orchestrated) {
				c.add(s)
			}
		}
	}
	return f
}

func (c *choice) boundedFault() step {
	s := c.fault()
	// A worker that schedules a retry and fails to complete the original message leaves two messages. Limit such
	// failures, or the messages would multiply with every retry and the simulation would never finish.
	if s.Rule != nil && s.Rule.Match.Operation == "complete" && s.Rule.Times == 0 {
		s.Rule.Times = 8
	}
	return s
}

// injectOther injects a fault that needs more than an emulator rule, such as a kill or a clock jump.
func (s *simulation) injectOther(st step) {
	if strings.HasPrefix(st.Kind, "a process") {
		s.disturbProcess(st)
		return
	}
	s.actedOnRunning(st.Feature)
	s.inject(st)
}
