package harness

import (
	"fmt"
	"net/http"
	"runtime"
	"runtime/debug"

	"oneeffect/internal/message"
	proof "oneeffect/test/evidence"
)

// signals describes, for the evidence log, what is done to the process in each mode.
var signals = map[mode]string{sigkill: "SIGKILL", sigstop: "SIGSTOP, SIGCONT", alive: "none (an answer lost, or late)", sigterm: "SIGTERM"}

// openRecord creates the evidence log, which records each test case's result, under dir. It returns nil if dir is
// empty.
func openRecord(dir string) (*proof.Run, error) {
	if dir == "" {
		return nil, nil
	}
	revision := "unknown revision"
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, s := range info.Settings {
			if s.Key == "vcs.revision" {
				revision = s.Value
			}
		}
	}
	const where = "local emulator, one per cell"
	return proof.NewRun(dir, proof.About{
		Purpose: "crash matrix", Program: "local crash, " + revision, ServiceBus: where, CosmosDB: where,
		Machine: fmt.Sprintf("%s/%s, %s", runtime.GOOS, runtime.GOARCH, plural(runtime.NumCPU(), "CPU")),
	})
}

// record returns the evidence record of one test case.
func (v verdict) record() proof.Record {
	c := v.cell
	return proof.Record{
		Kind: proof.KindCell, Expected: proof.Held, Fields: v.fields,
		Cell: &proof.Cell{
			Row: c.titled(), Handler: c.kind(), Signal: signals[c.mode],
			Expected: []proof.Counts{counts(c.want, c.want)}, Observed: counts(v.saw, c.want),
		},
	}
}

// counts converts an outcome to the numbers in an evidence record. The right number of dead letters with a wrong reason
// would look like a pass there. In that case, counts includes only the dead letters with the expected reason, so that
// the record shows a mismatch.
func counts(o, want outcome) proof.Counts {
	dead := len(o.DeadLetters)
	if dead == len(want.DeadLetters) {
		for i, reason := range o.DeadLetters {
			if reason != want.DeadLetters[i] {
				dead--
			}
		}
	}
	return proof.Counts{Effects: o.Effects, Completions: o.Completions, DeadLetters: dead, Failures: o.Failures}
}

// fields fills in the test case's record for the evidence log, from its outcome, its claim and the emulators' events.
func (s *stage) fields(saw outcome, failed error) proof.Fields {
	p := s.cell.point
	f := proof.Fields{
		EventKey: s.id, BusinessEntity: "execution " + s.id, Version: max(int64(saw.Runs), 1),
		DeliveryAttempt: s.attempts(),
		ReceiptState:    "no claim was read",
		SideEffect:      plural(saw.Effects, "effect") + " in the downstream's ledger",
		ResidualRisk:    []string{"Processes were interrupted at external operations, not at every instruction."},
	}
	if p.standalone {
		f.BusinessEntity = "message " + s.id
	}
	if c := s.claim; c.ID != "" {
		f.ReceiptState = fmt.Sprintf("claim %s, run %d, fence %d", c.Status, c.Run, c.Fence)
	}
	calls := s.events.count(func(e event) bool { return e.Service == "downstream" && e.Kind == "call" })
	f.DuplicateDecision = fmt.Sprintf("%s, %s, %s", plural(len(f.DeliveryAttempt), "attempt"), plural(calls, "call"), plural(saw.Completions, "completion"))
	f.OrderingDecision = fmt.Sprintf("%s to the claim rejected because it had changed", plural(s.refused("claims"), "write"))
	switch {
	case p.program == "projector":
		f.EventKey, f.BusinessEntity, f.Version = reservationKey(s.id), s.id, 2
		f.ReceiptState, f.SideEffect = "receipt and item are one batch", plural(saw.Effects, "reservation")+" taken from the stock"
		f.DuplicateDecision = plural(len(f.DeliveryAttempt), "attempt") + ", " + plural(saw.Effects, "effect")
		f.OrderingDecision = fmt.Sprintf("%s to the inventory rejected", plural(s.refused("inventory"), "write"))
	case s.cell.isKeyed:
		f.ResidualRisk = append(f.ResidualRisk, "A single effect depends on the downstream, which deduplicates only while it retains the idempotency key.")
	case s.claim.Failure != nil && s.claim.Failure.Reason == message.OutcomeUnknown:
		f.ResidualRisk = append(f.ResidualRisk, "The call's outcome is unknown. An operator must check the downstream, and could be mistaken.")
	}
	f.Evidence = s.observations(saw, failed)
	return f
}

// observations lists the outcome, the event at the crash point and any error, for the evidence log.
func (s *stage) observations(saw outcome, failed error) proof.Evidence {
	e := proof.Evidence{
		VendorFacts: []proof.VendorFact{},
		LocalObservations: []proof.Observation{
			{Source: "downstream, execution, broker", Saw: saw.String()},
		},
		Inference: []string{"The emulators hold the request or drop the response. The process contains no crash hooks."},
	}
	for _, event := range s.events.seen {
		if reached(event) {
			e.LocalObservations = append(e.LocalObservations, proof.Observation{
				Source: "emulators", Saw: fmt.Sprintf("event %d: %s %s of %s by %s", event.Seq, event.Service, event.Operation, event.Entity, event.Client),
			})
			break
		}
	}
	if failed != nil {
		e.LocalObservations = append(e.LocalObservations, proof.Observation{Source: "driver", Saw: failed.Error()})
	}
	return e
}

// refused counts the writes to a container that Cosmos DB rejected with 409 or 412.
func (s *stage) refused(container string) int {
	return s.events.count(func(e event) bool {
		return e.Service == "cosmos" && e.Entity == container && (e.Status == http.StatusPreconditionFailed || e.Status == http.StatusConflict)
	})
}

// attempts returns the deliveries of the test case's messages, and how each was settled or lost.
func (s *stage) attempts() []proof.Attempt {
	entity := message.Tasks
	if s.cell.point.program == "projector" {
		entity = stockEvents
	}
	var attempts []proof.Attempt
	open := map[int64]int{} // sequence number → index in attempts
	for _, e := range s.events.seen {
		if e.Entity != entity || e.Key == countMessage {
			continue
		}
		i, known := open[e.Sequence]
		switch {
		case e.Kind == "delivered":
			open[e.Sequence] = len(attempts)
			attempts = append(attempts, proof.Attempt{
				Transport: "servicebus", ID: e.Key, Count: e.Delivery, Sequence: e.Sequence, Process: e.Client, Ended: "no settlement or lock expiry recorded",
			})
		case known && e.Kind == "settled":
			attempts[i].Ended = e.Disposition
		case known && e.Kind == "lock-expired":
			attempts[i].Ended = "lock expired"
			if s.victim != nil && attempts[i].Process == s.victim.name {
				attempts[i].Ended += " after " + signals[s.cell.mode]
			}
		}
	}
	return attempts
}
