package oneeffecttest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"oneeffect/emulator/control"
	"oneeffect/internal/message"
	"oneeffect/internal/ui/diagram"
)

const maxArrows = 80

// draw returns the sequence diagram of a run, from the emulators' event log.
func draw(o *observation, f fault) string {
	d := diagram.Diagram{ExecutionID: cmp.Or(f.name, "no fault"), Type: o.scenario.Type, Lifelines: []diagram.Lifeline{
		{Name: "Service Bus", Kind: diagram.Broker},
		{Name: "worker-1", Kind: diagram.Worker},
		{Name: "worker-2", Kind: diagram.Worker},
		{Name: "Cosmos DB", Kind: diagram.Claims},
		{Name: "downstream", Kind: diagram.Downstream},
	}}
	column := map[string]int{"servicebus": 0, "worker-1": 1, "worker-2": 2, "cosmos": 3, "downstream": 4}
	if slices.ContainsFunc(o.events, func(e control.Event) bool { return isProducer(e.Client) }) {
		d.Lifelines[1].Name, d.Lifelines[2].Name = "producer", "worker"
		column[firstProducer], column["producer-2"], column["worker-1"] = 1, 1, 2
	}
	for _, e := range o.events {
		a := diagram.Arrow{Number: len(d.Arrows) + 1, From: column[e.Client], To: column[e.Service], At: e.At}
		match, isOperation := operation(e)
		switch {
		case !strings.HasPrefix(e.Client, "worker-") && !isProducer(e.Client):
			continue
		// During an outage, the same fault is injected many times. Draw only the first.
		case e.Kind == "rule-reached" && len(d.Arrows) > 0 && d.Arrows[len(d.Arrows)-1].Mark == diagram.Fault:
			continue
		case e.Kind == "delivered":
			a.From, a.To, a.Reply, a.Label = a.To, a.From, true, "deliver "+e.Key
		case e.Kind == "rule-reached":
			a.To, a.Mark, a.Label = a.From, diagram.Fault, f.label
			if f.label == crashLabel {
				a.Mark = diagram.Crash
			}
		case e.Kind == "dead-lettered":
			a.Mark, a.Label = diagram.Failure, "dead-letter: "+e.Reason
		case !isOperation:
			continue
		case e.Kind == "call":
			a.Label = fmt.Sprintf("%s %s, key %s: %d", e.Method, e.Path, cmp.Or(e.Key, "none"), e.Status)
		case e.Kind == "request" && strings.HasPrefix(e.Key, valuePrefix):
			a.Label = fmt.Sprint("store a large result: ", e.Status)
		case e.Kind == "request" && strings.HasPrefix(e.Key, exclusivePrefix):
			a.Label = fmt.Sprintf("%s the exclusive key: %d", e.Operation, e.Status)
		case e.Kind == "request":
			a.Label = fmt.Sprintf("%s: %d", strings.TrimRight(e.Operation+" "+e.Entity+" "+e.BodyStatus, " ,"), e.Status)
		case e.Kind == "scheduled":
			a.Label = "schedule"
		default:
			a.Label = match.Operation
		}
		if len(d.Arrows) == maxArrows {
			return diagram.Text(d, 0) + "(later operations are omitted)\n"
		}
		a.Label = message.Clip(a.Label, 110)
		d.Arrows = append(d.Arrows, a)
	}
	return diagram.Text(d, 0)
}
