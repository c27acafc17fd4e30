package probe

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"oneeffect/internal/core/receipt"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/inventory"
	"oneeffect/test/evidence"
)

// findings collects what a probe observes in one test case. The evidence.Record is built from these observations,
// not from the expected result.
type findings struct {
	c        evidence.Case
	keys     []string // the event keys whose receipts are read
	attempts []evidence.Attempt
	seen     []evidence.Observation
	event    evidence.Sent
	states   []evidence.State
}

func found(c evidence.Case) *findings { return &findings{c: c, keys: []string{c.EventKey}} }

func (f *findings) saw(source, format string, args ...any) {
	f.seen = append(f.seen, evidence.Observation{Source: source, Saw: fmt.Sprintf(format, args...)})
}

func (f *findings) sent(s evidence.Sent, saw string) {
	f.event = s
	f.seen = append(f.seen, evidence.Observation{Source: "producer", Saw: saw, Sent: &s})
}

func (f *findings) attempt(a evidence.Attempt) {
	f.attempts = append(f.attempts, a)
	if a.Transport == "servicebus" {
		f.saw("broker", "message %s (sequence number %d), delivery %d, received by %s; outcome: %s", a.ID, a.Sequence, a.Count, a.Process, a.Ended)
	}
}

// look reads the entity and its receipts from Cosmos DB, and records them as an observation.
func (p *Probes) look(ctx context.Context, f *findings, store receipt.Store, when string) error {
	s, err := p.read(ctx, f, store)
	if err != nil {
		return fmt.Errorf("read the state %s: %w", when, err)
	}
	f.note(s, when)
	return nil
}

// again is the polling interval of lookChanged.
const again = 200 * time.Millisecond

// lookChanged reads and records the stored state after a child process has written. This process lacks the child's
// Cosmos DB session token, so a read may reach a replica that does not have the write yet. lookChanged therefore
// polls until the state changes or p.Timeout expires.
func (p *Probes) lookChanged(ctx context.Context, f *findings, store receipt.Store, when string) error {
	before := f.states[len(f.states)-1]
	bounded, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	for {
		s, err := p.read(ctx, f, store)
		if err != nil {
			return fmt.Errorf("read the state %s: %w", when, err)
		}
		if changed := !reflect.DeepEqual(s, before); changed || bounded.Err() != nil {
			f.note(s, when)
			return nil
		}
		_ = message.Pause(bounded, again) // after the timeout, the state is read once more
	}
}

func (f *findings) note(s evidence.State, when string) {
	f.states = append(f.states, s)
	f.seen = append(f.seen, evidence.Observation{Source: "store", Saw: when + ": " + s.String() + " for this event", State: &s})
}

// read returns the stored entity and the receipts for f.keys.
func (p *Probes) read(ctx context.Context, f *findings, store receipt.Store) (evidence.State, error) {
	ctx, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	s := evidence.State{Receipts: []evidence.ReceiptSeen{}}
	stored, err := store.Item(ctx, f.c.Entity)
	if err != nil && !errors.Is(err, message.ErrNotFound) {
		return s, err
	}
	s.Version, s.Stock = stored.Item.Version, inventory.Stock(stored.Item)
	if stored.Item.State.Kind() == '{' {
		content, err := message.Canonical(stored.Item.State)
		if err != nil {
			return s, err
		}
		s.Content = string(content)
	}
	for _, key := range f.keys {
		r, err := store.Receipt(ctx, f.c.Entity, key)
		if errors.Is(err, message.ErrNotFound) {
			continue
		}
		if err != nil {
			return s, err
		}
		s.Receipts = append(s.Receipts, evidence.ReceiptSeen{
			Key: r.Key, Digest: r.Digest, Outcome: string(r.Outcome), Version: r.Version, Found: r.Found,
			Gap: r.Gap, Delta: r.Delta, Writer: r.W, Delivery: r.Delivery,
		})
	}
	return s, nil
}

// record builds the record of a finished case from its observations.
func (f *findings) record() evidence.Record {
	r := f.blank()
	first, last := f.states[0], f.states[len(f.states)-1]
	before := f.states[len(f.states)-2]
	r.Fields = evidence.Fields{
		EventKey: f.event.EventKey, BusinessEntity: f.event.Entity, Version: f.event.Version, DeliveryAttempt: f.attempts,
		ReceiptState:      receiptState(f.states),
		SideEffect:        sideEffect(f.event, first, last),
		DuplicateDecision: f.duplicateDecision(before, last),
		OrderingDecision:  f.orderingDecision(before, last),
		Evidence:          evidence.Evidence{LocalObservations: f.seen},
	}
	f.say(&r)
	if got := r.Class(); got != f.c.Expected {
		r.Evidence.Inference = []string{fmt.Sprintf("Observed %s, expected %s: this case supports no conclusion.", got, f.c.Expected)}
		r.ResidualRisk = append([]string{"Nothing is proven: the case had an unexpected result."}, r.ResidualRisk...)
	}
	return r
}

// say adds the case's fixed texts to r: statements from Microsoft's documentation, inferences and residual risks.
func (f *findings) say(r *evidence.Record) {
	says := words(f.c)
	r.Evidence.VendorFacts = []evidence.VendorFact{}
	for _, c := range says.facts {
		r.Evidence.VendorFacts = append(r.Evidence.VendorFacts, evidence.Sources()[c.source].Fact(c.claim))
	}
	r.Evidence.Inference, r.ResidualRisk = says.inference, says.risk
}

// blank returns a record that identifies the case and has no observations.
func (f *findings) blank() evidence.Record {
	return evidence.Record{
		Kind: evidence.KindProbe, Expected: f.c.Expected,
		Probe: &evidence.Probe{Number: f.c.Probe, Name: f.c.Name, Case: f.c.Case, Sense: f.c.Sense},
	}
}

func receiptState(states []evidence.State) string {
	texts := make([]string, len(states))
	for i, s := range states {
		texts[i] = "none"
		for _, r := range s.Receipts {
			texts[i] = fmt.Sprintf("%s, version %d, written for %s", r.Outcome, r.Version, r.Delivery)
		}
	}
	return strings.Join(texts, " → ")
}

func sideEffect(e evidence.Sent, first, last evidence.State) string {
	switch {
	case e.Content != "" && first.Content == last.Content:
		return "none: the resource stays " + last.Content
	case e.Content != "":
		return fmt.Sprintf("the resource changed from %s to %s", cmp.Or(first.Content, "nothing"), last.Content)
	case first.Stock == last.Stock:
		return fmt.Sprintf("none: the stock stays %d", last.Stock)
	}
	times := ""
	if e.Delta != 0 && (last.Stock-first.Stock)%e.Delta == 0 {
		times = fmt.Sprintf(", which is %d times %+d", (last.Stock-first.Stock)/e.Delta, e.Delta)
	}
	return fmt.Sprintf("the stock changed from %d to %d%s", first.Stock, last.Stock, times)
}

// duplicateDecision describes whether the last attempt found a receipt for the event key.
func (f *findings) duplicateDecision(before, after evidence.State) string {
	last := f.attempts[len(f.attempts)-1]
	switch {
	case len(before.Receipts) == 0 && last.Reported == "" && len(f.attempts) > 1:
		return "not recognised: the previous attempt applied its effect without a receipt, so the event was treated as new"
	case len(before.Receipts) == 0:
		return "not a duplicate: no receipt existed for this key"
	case len(after.Receipts) == 0:
		return "the receipt for this key no longer exists"
	case before.Receipts[0] == after.Receipts[0] && before.Receipts[0].Digest == f.event.Digest:
		return fmt.Sprintf("a duplicate: delivery %s stored a receipt with this key and the same digest; this attempt is %s, delivery %d", before.Receipts[0].Delivery, last.ID, last.Count)
	}
	return "the receipt for this key was changed, or belongs to another event"
}

// orderingDecision describes whether the event was in order or stale, by comparing its version with the
// version that was stored before the last attempt.
func (f *findings) orderingDecision(before, after evidence.State) string {
	last := f.attempts[len(f.attempts)-1]
	switch {
	case last.Reported == "":
		return "none: the faulty consumer has no version rule"
	case len(before.Receipts) > 0:
		return "not evaluated: the receipt alone identifies a duplicate"
	case f.event.Version > before.Version:
		return fmt.Sprintf("in order: version %d is greater than %d", f.event.Version, before.Version)
	}
	return fmt.Sprintf("stale: version %d is not greater than %d, and the version stays %d", f.event.Version, before.Version, after.Version)
}

// subjectRecord returns the evidence for a test case that checks another record, subject, for missing required
// fields.
func subjectRecord(c evidence.Case, subject evidence.Fields) ([]evidence.Record, error) {
	text, err := json.Marshal(subject)
	if err != nil {
		return nil, err
	}
	missing := strings.Join(subject.Missing(), ", ")
	f := findings{c: c}
	r := f.blank()
	r.Probe.Subject = text
	r.Fields = subject
	r.Evidence = evidence.Evidence{LocalObservations: []evidence.Observation{{Source: "record", Saw: fmt.Sprintf("required fields missing from the tested record: %s; the others are copied from %s", cmp.Or(missing, "nothing"), evidence.Baseline)}}}
	f.say(&r)
	return []evidence.Record{r}, nil
}
