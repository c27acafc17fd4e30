package sim

import "fmt"

const (
	repairs        = "repairs"
	repairsPayload = "operator: repairs a payload"
)

func init() {
	register(feature{
		name: repairs, chance: 0.4, requires: []string{orchestrated}, counts: []string{repairsPayload},
		attend:  (*advisedOperator).repair,
		observe: func(s *simulation, r taskReport) { stateOf[signalSender](s).repaired(r.id, r.repairs) },
	})
}

// repair may replay a failed task with a corrected payload, if the product allows that. It reports whether it
// tried.
func (o *advisedOperator) repair(r taskReport) bool {
	if f := o.failures[r.id]; !r.repairAllowed || r.repairs >= 2 || f != nil && f.decided != nil || o.cancelledWith(r.id) || o.random.IntN(2) == 0 {
		return false
	}
	payload := o.plan.repairedPayload(r.id, r.repairs+1)
	o.actedOn(repairs, r.id)
	o.act(repairsPayload, r, func() bool {
		return apiConsole{o.simulation}.post("/v1/executions/"+r.id+"/replay", `{"reason":"corrected","forgetSignals":true,"payload":`+payload+`}`)
	})
	return true
}

// repaired queues a task's signals to be sent again with new idempotency keys, as the documentation advises after a
// repair of the payload.
func (sender *signalSender) repaired(task string, repairs int) {
	sender.mu.Lock()
	defer sender.mu.Unlock()
	for n, sent := range sender.sent {
		if sent.Task != task || sent.superseded || sent.rev >= repairs {
			continue
		}
		if sent.requests == 0 {
			sender.sent[n].rev = repairs
			continue
		}
		sender.sent[n].superseded = true
		sent.Value = fmt.Sprint(sent.Value, "r", repairs)
		sender.sent = append(sender.sent, sentSignal{signalPlan: sent.signalPlan, rev: repairs, requests: 1})
	}
}
