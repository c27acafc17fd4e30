package main

import (
	"fmt"
	"slices"
	"testing"

	"oneeffect/infra/check/otel"
)

// traceWorkflow runs testdata/workflow.go, and checks what the documented queries would show of its task.
func traceWorkflow(t *testing.T, d deployment) {
	program := goBuild(t, "../..", "infra/check/testdata/workflow.go", "-ldflags=-s")
	s := newSite(t, d.withWorker(program))
	s.start("orchestrator", "orchestrator")
	s.start("worker", "worker")
	s.submit("82f3", "order.place", "{}")

	slept := s.awaitRecord("handled", "task", "82f3", "verdict", "busy", "effect", "applied", "step", "register")
	_, err := s.request("POST", s.api()+"/82f3/signals/approval", "true", s.token())
	must(t, err)
	s.control("clock", `{"jump":"2m"}`)
	s.awaitStatus("82f3", "COMPLETED")
	s.awaitRecord("handled", "task", "82f3", "verdict", "done", "effect", "applied", "step", "reserve")

	signal := s.awaitRecord("POST /v1/executions/{id}/signals/{name}", "oneeffect.task", "82f3")
	expect(t, signal.Fields["_MS.links"], slept.Operation)
	if send := s.awaitRecord("send reservations", "db.collection.name", "orders"); send.Operation != slept.Operation || send.Target == "" {
		t.Errorf("the outbox's send is %+v, want a target and the operation %s", send, slept.Operation)
	}
	must(t, s.missing(s.stepQuery())) // the query that shows whether a task ran twice
	s.awaitRecord("oneeffect.outbox.sends", "outcome", "sent")
	s.awaitRecord("cannot send to the entity; its messages stay in the outbox", "container", "orders", "entity", "missing")
	expect(t, s.log("worker")+s.log("orchestrator"), "logs go to the collector", "docs/reference/tracing.md#what-is-wrong-with-an-instance")
}

// awaitRecord waits for a telemetry record with the given name and fields, and returns the first one. fields
// alternates between keys and values.
func (s *site) awaitRecord(name string, fields ...string) (found otel.Record) {
	s.t.Helper()
	s.await(func() error {
		var others []map[string]string
		for _, found = range s.telemetry.Records() {
			matches := found.Name == name
			if matches {
				others = append(others, found.Fields)
			}
			for field := range slices.Chunk(fields, 2) {
				matches = matches && found.Fields[field[0]] == field[1]
			}
			if matches {
				return nil
			}
		}
		return fmt.Errorf("no record %q has %q: there are %v", name, fields, others)
	})
	return found
}
