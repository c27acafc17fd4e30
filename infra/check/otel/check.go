package otel

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// The IDs that the demo uses.
const (
	task   = "82f3" // completed by worker-2 after worker-1 is killed
	letter = "82f4" // fails, and is dead-lettered
	killed = "worker-1"
)

const (
	orchestrator = "oneeffect.orchestrator"
	worker       = "oneeffect.worker"
	projector    = "oneeffect.projector"

	cosmos = "azure.cosmosdb"
	bus    = "servicebus"
)

// span describes a span that the task's trace must contain at least the given number of times.
type span struct {
	role, name, kind string // kind is the dependency type in Application Insights, or empty for a request
	times            int
}

var story = []span{
	{orchestrator, "POST /v1/executions", "", 1},
	{orchestrator, "create_item executions", cosmos, 1},
	{orchestrator, "send tasks", bus, 1},
	{worker, "process tasks", "", 1}, // by worker-2; worker-1 was killed before its span ended
	{worker, "read_item claims", cosmos, 1},
	{worker, "replace_item claims", cosmos, 2},
	{worker, "POST", "HTTP", 1},
	{worker, "send task-events", bus, 1},
	{worker, "complete tasks", bus, 1},
	{orchestrator, "process task-events", "", 1},
	{orchestrator, "patch_item executions", cosmos, 1},
	{orchestrator, "complete task-events", bus, 1},
	{projector, "process reservations", "", 3},
	{projector, "read_item inventory", cosmos, 4},
	{projector, "execute_batch inventory", cosmos, 3},
	{projector, "complete reservations", bus, 3},
}

// metrics lists the metrics that each service must export.
var metrics = map[string][]string{
	orchestrator: {
		"http.server.request.duration", "db.client.operation.duration", "azure.cosmosdb.client.operation.request_charge",
		"messaging.client.sent.messages", "messaging.client.consumed.messages", "messaging.client.operation.duration", "messaging.process.duration",
		"oneeffect.orchestrator.events", "oneeffect.orchestrator.conflicts", "oneeffect.orchestrator.outbox_age",
		"oneeffect.servicebus.settlements", "oneeffect.servicebus.slots",
	},
	worker: {
		"http.client.request.duration", "db.client.operation.duration", "azure.cosmosdb.client.operation.request_charge",
		"messaging.client.sent.messages", "messaging.client.consumed.messages", "messaging.client.operation.duration", "messaging.process.duration",
		"oneeffect.worker.claims", "oneeffect.worker.deliveries", "oneeffect.worker.unknown_outcomes",
		"oneeffect.servicebus.settlements", "oneeffect.servicebus.dead_letters", "oneeffect.servicebus.slots",
	},
	projector: {
		"db.client.operation.duration", "azure.cosmosdb.client.operation.request_charge", "messaging.client.consumed.messages",
		"messaging.client.operation.duration", "messaging.process.duration", "oneeffect.projector.events", "oneeffect.servicebus.settlements",
	},
}

// findings holds the counts and the problems of a check.
type findings struct {
	envelopes, operations int
	problems              []string
}

func (f findings) summary() string {
	noun := "operations"
	if f.operations == 1 {
		noun = "operation"
	}
	return fmt.Sprintf("otel-check: %d envelopes, %d %s, %d missing", f.envelopes, f.operations, noun, len(f.problems))
}

func (f *findings) want(holds bool, format string, args ...any) {
	if !holds {
		f.problems = append(f.problems, "missing: "+fmt.Sprintf(format, args...))
	}
}

// examine checks that the telemetry items (envelopes) sent to Application Insights contain everything that
// docs/reference/tracing.md describes.
func examine(all []envelope) findings {
	f := findings{envelopes: len(all)}
	i := slices.IndexFunc(all, func(e envelope) bool {
		return e.Data.BaseType == "RequestData" && e.Data.BaseData.Name == "POST /v1/executions" && e.Data.BaseData.Properties["oneeffect.task"] == task
	})
	f.want(i >= 0, "the request that creates %s", task)
	if i < 0 {
		return f
	}
	root := all[i]
	var inside []envelope // the spans in the same trace (Application Insights operation) as root
	for _, e := range all {
		if e.isSpan() && e.operation() == root.operation() {
			inside = append(inside, e)
		}
	}
	f.spans(inside, root)
	f.operations = operationsOf(all, root.operation())
	f.want(f.operations == 1, "a single operation for task %s: there are %d", task, f.operations)
	f.links(all, inside, root)
	f.rest(all, root)
	f.sums(all)
	f.discreet(all)
	return f
}

// spans checks that the task's trace has every expected span (listed in the variable "story"). Each span must have
// the fields that Application Insights needs for its application map and transaction view.
func (f *findings) spans(inside []envelope, root envelope) {
	times, known := map[span]int{}, map[string]bool{}
	for _, e := range inside {
		known[e.Data.BaseData.ID] = true
		if e.instance() != killed {
			times[span{role: e.role(), name: e.Data.BaseData.Name, kind: e.Data.BaseData.Type}]++
		}
	}
	for _, s := range story {
		counted := s
		counted.times = 0
		f.want(times[counted] >= s.times, "%d of %d spans %q of %s (type %q)", s.times-times[counted], s.times, s.name, s.role, s.kind)
	}
	for _, e := range inside {
		b := e.Data.BaseData
		name := fmt.Sprintf("%s %s of %s", e.Data.BaseType, b.Name, e.instance())
		switch e.Data.BaseType {
		case "RemoteDependencyData":
			f.want(b.Type != "" && b.Target != "", "type (%q) or target (%q) of %s", b.Type, b.Target, name)
		case "RequestData":
			f.want(b.Source != "", "source of %s", name)
		}
		f.want(e.instance() != "", "instance of %s", name)
		// A killed process never exports its open spans, so their children have no parent.
		f.want(e.Data.BaseData.ID == root.Data.BaseData.ID || known[e.parent()] || e.instance() == killed, "the parent of %s", name)
	}
}

// operationsOf counts the operations (traces) that contain the task's spans. The argument "first" is the ID of the
// task's original trace. A span in another trace is ignored if it links to the original, as the span of a suppressed
// duplicate delivery does.
func operationsOf(all []envelope, first string) int {
	found := map[string]bool{}
	for _, e := range all {
		if e.isSpan() && e.Data.BaseData.Properties["oneeffect.task"] == task && (e.operation() == first || !linksTo(e, first, "")) {
			found[e.operation()] = true
		}
	}
	return len(found)
}

// linksTo reports whether a span links to an operation. If id is not empty, the link must be to that span.
func linksTo(e envelope, operation, id string) bool {
	return slices.ContainsFunc(e.links(), func(l link) bool { return l.Operation == operation && (id == "" || l.ID == id) })
}

func (f *findings) links(all, inside []envelope, root envelope) {
	for _, e := range inside {
		if strings.HasPrefix(e.Data.BaseData.Name, "process ") {
			f.want(linksTo(e, root.operation(), e.parent()), "the link from span %s of %s to its producer span", e.Data.BaseData.Name, e.instance())
		}
	}
	var suppressed, takeover, repeated, applied bool
	for _, e := range all {
		p := e.Data.BaseData.Properties
		switch {
		case !e.isSpan():
		case p["oneeffect.decision"] == "no-op" && p["oneeffect.task"] == task:
			suppressed = suppressed || linksTo(e, root.operation(), root.Data.BaseData.ID)
		case p["oneeffect.claim"] == "takeover" && p["oneeffect.task"] == task:
			takeover = takeover || len(e.links()) == 2 && linksTo(e, root.operation(), "")
		case p["oneeffect.class"] == "DUPLICATE_SUPPRESSED":
			for _, first := range inside {
				repeated = repeated || first.Data.BaseData.Properties["oneeffect.class"] == "RECEIPT_COMMITTED_EFFECT_APPLIED" && linksTo(e, root.operation(), first.Data.BaseData.ID)
			}
		}
		applied = applied || p["oneeffect.class"] == "RECEIPT_COMMITTED_EFFECT_APPLIED"
	}
	f.want(suppressed, "the link from the duplicate completion to the request that created %s", task)
	f.want(takeover, "the link from the takeover to the attempt by %s", killed)
	f.want(applied && repeated, "the link from the duplicate reservation to the delivery that was applied")
}

// rest checks the telemetry of the failed task, the task's log record and the metrics.
func (f *findings) rest(all []envelope, root envelope) {
	var exception, deadLettered, line bool
	measured := map[string]bool{}
	for _, e := range all {
		b := e.Data.BaseData
		switch e.Data.BaseType {
		case "ExceptionData":
			exception = exception || e.role() == worker && b.Exceptions[0].TypeName == "downstream.500"
		case "RemoteDependencyData":
			deadLettered = deadLettered || b.Name == "dead_letter tasks" && b.Properties["messaging.servicebus.disposition_status"] == "dead_letter" &&
				b.Properties["messaging.message.id"] == letter
		case "MessageData":
			line = line || e.operation() == root.operation() && b.Message == "handled" && b.Properties["task"] == task
		case "MetricData":
			for _, m := range b.Metrics {
				measured[e.role()+" "+m.Name] = true
			}
		}
	}
	f.want(exception, "the exception for the failed call of task %s", letter)
	f.want(deadLettered, "the settlement of %s, with its disposition", letter)
	f.want(line, "the log record for task %s in its operation", task)
	for _, role := range []string{orchestrator, worker, projector} {
		for _, name := range metrics[role] {
			f.want(measured[role+" "+name], "metric %s of %s", name, role)
		}
	}
}

// happened lists events that occur exactly once in the demo, each with the counter and
// dimension that record it.
var happened = []struct{ counter, dimension, value string }{
	{"oneeffect.worker.claims", "oneeffect.outcome", "takeover"},
	{"oneeffect.servicebus.dead_letters", "oneeffect.reason", "OutcomeUnknown"},
	{"oneeffect.orchestrator.events", "oneeffect.decision", "no-op"},
}

// sums checks that each event in the variable "happened" is counted once: its counter's exported values must add up to
// 1. The alerts and the workbook add up these values too. If a counter exported its running total, they would count the
// event again at every export.
func (f *findings) sums(all []envelope) {
	for _, h := range happened {
		sum := 0.0
		for _, e := range all {
			for _, m := range e.Data.BaseData.Metrics {
				if m.Name == h.counter && e.Data.BaseData.Properties[h.dimension] == h.value {
					sum += m.Value
				}
			}
		}
		f.want(sum == 1, "a sum of 1 for %s of %s: its rows add up to %v", h.value, h.counter, sum)
	}
}

// private lists text from the demo that must not appear in telemetry: a payload, a downstream's error
// response and the emulators' keys.
var private = []string{"Lovelace", "the payload asks for this failure", "SAS_KEY_VALUE", "C2y6yDjf5"}

func (f *findings) discreet(all []envelope) {
	for _, e := range all {
		said, err := json.Marshal(e.Data)
		for _, text := range private {
			f.want(err == nil && !strings.Contains(string(said), text), "redaction of %q in %s %s of %s", text, e.Data.BaseType, e.Data.BaseData.Name, e.instance())
		}
	}
}
