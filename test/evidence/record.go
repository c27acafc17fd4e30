package evidence

import (
	"encoding/json/jsontext"
	"slices"
	"strings"
	"time"

	"oneeffect/internal/core/receipt"
)

// Version identifies the record format.
const Version = "idempotent-event-receipt-record/v1"

// Kind is the type of a record.
type Kind string

// The kinds of record. Each has its details in one field of Record: About, Probe, Cell or Preflight. Only the
// records of probes and of crash-test cases (cells) must have the ten Fields.
const (
	KindRun       Kind = "run" // the first record of a file: what ran, where, and which sources it cites
	KindProbe     Kind = "probe"
	KindCell      Kind = "crashCell"
	KindPreflight Kind = "preflight"
)

// Class is the result that a record's observations imply, such as Applied or Duplicate.
type Class string

// The values of Class. The first four equal the classes of package receipt.
const (
	Applied    = Class(receipt.Applied)
	Duplicate  = Class(receipt.Duplicate)
	Stale      = Class(receipt.Stale)
	Conflict   = Class(receipt.Conflict)
	NonAtomic  = Class("NON_ATOMIC_DUPLICATE_RISK")
	Incomplete = Class("EVIDENCE_INCOMPLETE")

	Held   = Class("HELD")   // a crash-test case or preflight check had the expected result
	Broken = Class("BROKEN") // a crash-test case or preflight check had an unexpected result

	// Unclassified means that the observations fit no class, so the run fails verification.
	Unclassified = Class("UNCLASSIFIED")
)

// Record is one line of records.jsonl.
type Record struct {
	Schema   string    `json:"schema"`
	Run      string    `json:"run"`
	Sequence int       `json:"sequence"` // 0 is the KindRun record
	Previous string    `json:"previous"` // hash of the previous record; empty in the first
	At       time.Time `json:"at"`
	Kind     Kind      `json:"kind"`

	About     *About   `json:"about,omitzero"`
	Probe     *Probe   `json:"probe,omitzero"`
	Cell      *Cell    `json:"crashCell,omitzero"`
	Preflight *Verdict `json:"preflight,omitzero"`

	Expected Class `json:"expected,omitzero"`
	Observed Class `json:"observed,omitzero"` // computed by Append

	Fields // required for probes and crash-test cases

	Hash string `json:"hash,omitzero"` // SHA-256 of the canonical JSON of all other fields
}

// Fields holds the ten required fields of a Record, which describe how one event was delivered and applied.
type Fields struct {
	EventKey          string    `json:"eventKey,omitzero"`
	BusinessEntity    string    `json:"businessEntity,omitzero"`
	Version           int64     `json:"version,omitzero"`
	DeliveryAttempt   []Attempt `json:"deliveryAttempt,omitzero"` // in order; the record's Class describes the last attempt
	ReceiptState      string    `json:"receiptState,omitzero"`
	SideEffect        string    `json:"sideEffect,omitzero"`
	DuplicateDecision string    `json:"duplicateDecision,omitzero"`
	OrderingDecision  string    `json:"orderingDecision,omitzero"`
	Evidence          Evidence  `json:"evidence,omitzero"`
	ResidualRisk      []string  `json:"residualRisk,omitzero"`
}

// Attempt is one delivery of an event. Its ID comes from the transport and is not used for deduplication.
type Attempt struct {
	Transport string `json:"transport"`         // servicebus, http
	ID        string `json:"id"`                // MessageID, or the webhook's delivery ID
	Count     int    `json:"count"`             // delivery count, starting at 1
	Sequence  int64  `json:"sequence,omitzero"` // Service Bus sequence number
	Process   string `json:"process"`           // the process that handled the delivery
	Ended     string `json:"ended"`             // the settlement, HTTP status or exit status, such as "complete" or Killed
	Reported  Class  `json:"reported,omitzero"` // the result that the process reported, such as Applied or Duplicate
}

// Evidence separates what Microsoft's documentation states, what the run observed, and what is inferred.
type Evidence struct {
	VendorFacts       []VendorFact  `json:"vendorFacts"`
	LocalObservations []Observation `json:"localObservations"`
	Inference         []string      `json:"inference"`
}

// VendorFact is a statement from Microsoft's documentation, with the date when it was last checked.
type VendorFact struct {
	Claim    string `json:"claim"`
	Source   string `json:"source"` // the Locator of the cited Source
	Checked  Date   `json:"checked"`
	ReviewBy Date   `json:"reviewBy"`
}

// Observation is one fact that a probe observed. Saw describes the fact in text. If the fact is needed to classify
// the record, Sent or State also holds it as data.
type Observation struct {
	Source string `json:"source"` // where it was observed, such as producer, broker, store, process or http
	Saw    string `json:"saw"`
	Sent   *Sent  `json:"sent,omitzero"`
	State  *State `json:"state,omitzero"`
}

// Sent is the event that was sent.
type Sent struct {
	EventKey string `json:"eventKey"`
	Entity   string `json:"entity"`
	Version  int64  `json:"version"`
	Digest   string `json:"digest"`
	Delta    int64  `json:"delta,omitzero"`   // a stock event's change to the stock
	Content  string `json:"content,omitzero"` // a webhook's new state of the resource, in canonical JSON
}

// State is what Cosmos DB held at one moment: the entity, and the receipts of the record's events.
type State struct {
	Version  int64         `json:"version"` // 0 if the entity did not exist
	Stock    int64         `json:"stock,omitzero"`
	Content  string        `json:"content,omitzero"`
	Receipts []ReceiptSeen `json:"receipts"`
}

// ReceiptSeen is a receipt as it was read from Cosmos DB.
type ReceiptSeen struct {
	Key      string `json:"key"`
	Digest   string `json:"digest"`
	Outcome  string `json:"outcome"`
	Version  int64  `json:"version"`
	Found    int64  `json:"found"`
	Gap      int64  `json:"gap,omitzero"`
	Delta    int64  `json:"delta,omitzero"`
	Writer   string `json:"writer"` // receipt.Receipt.W, which identifies the write that created the receipt
	Delivery string `json:"delivery,omitzero"`
}

// Probe identifies the probe and case that produced a record.
type Probe struct {
	Number int    `json:"number"`
	Name   string `json:"name"`
	Case   string `json:"case"`
	Sense  Sense  `json:"sense"`
	// Subject is the record under test, for a probe that tests the validation of records.
	Subject jsontext.Value `json:"subject,omitzero"`
}

// Sense is the kind of evidence that a case provides.
type Sense string

// The values of Sense. A Positive case shows that the mechanism works. A Negative case shows an expected
// failure or rejection. A ChangedContext case shows that the mechanism also works with another transport.
const (
	Positive       Sense = "positive"
	Negative       Sense = "negative"
	ChangedContext Sense = "changed-context"
)

// Cell is one crash-test case: the point at which a process is stopped, the kind of handler, and the operating system
// signal that stops the process, if any.
type Cell struct {
	Row      string   `json:"row"`     // the point at which the process was stopped
	Handler  string   `json:"handler"` // keyed (idempotent), keyless (non-idempotent), or none
	Signal   string   `json:"signal"`
	Expected []Counts `json:"expected"` // every acceptable result
	Observed Counts   `json:"observed"`
}

// Counts are the totals at the end of a crash-test case, each read from the system that stores it.
type Counts struct {
	Effects     int `json:"effects"`
	Completions int `json:"completions"`
	DeadLetters int `json:"deadLetters,omitzero"`
	Failures    int `json:"failures,omitzero"`
}

// Verdict is the result of one preflight check of Service Bus or Cosmos DB.
type Verdict struct {
	Reliance string `json:"reliance"` // the behaviour that oneeffect relies on
	Expected string `json:"expected"`
	Seen     string `json:"seen"`
	Holds    bool   `json:"holds"`
}

// About describes one run that collects evidence. It is stored in that run's first record.
type About struct {
	Purpose    string   `json:"purpose"`    // PurposeProbes, or any other text
	Program    string   `json:"program"`    // the binary that wrote the records, with its revision
	ServiceBus string   `json:"serviceBus"` // host and entities; never a key
	CosmosDB   string   `json:"cosmosDB"`
	Machine    string   `json:"machine"`
	Sources    []Source `json:"sources"`
}

// PurposeProbes marks a run that must contain every probe (evidence/V6).
const PurposeProbes = "probes"

// Source is a page of Microsoft's documentation, with the statements that it does and does not support.
type Source struct {
	Title        string `json:"title"`
	Locator      string `json:"locator"`
	Supports     string `json:"supports"`
	DoesNotProve string `json:"doesNotProve"`
	Checked      Date   `json:"checked"`
	ReviewBy     Date   `json:"reviewBy"`
}

// Date is a day in the format 2006-01-02.
type Date string

// Passed reports whether now, in UTC, is after the day d.
func (d Date) Passed(now time.Time) bool { return now.UTC().Format(time.DateOnly) > string(d) }

// Fact returns a VendorFact with the given statement, which cites s as its source.
func (s Source) Fact(claim string) VendorFact {
	return VendorFact{Claim: claim, Source: s.Locator, Checked: s.Checked, ReviewBy: s.ReviewBy}
}

// Missing returns the display names of the required fields that are empty.
func (f Fields) Missing() []string {
	var missing []string
	for _, field := range []struct {
		name  string
		empty bool
	}{
		{"Event Key", blank(f.EventKey)},
		{"Business Entity", blank(f.BusinessEntity)},
		{"Version", f.Version < 1},
		{"Delivery Attempt", len(f.DeliveryAttempt) == 0},
		{"Receipt State", blank(f.ReceiptState)},
		{"Side Effect", blank(f.SideEffect)},
		{"Duplicate Decision", blank(f.DuplicateDecision)},
		{"Ordering Decision", blank(f.OrderingDecision)},
		{"Evidence", len(f.Evidence.LocalObservations) == 0 || blank(f.Evidence.Inference...)},
		{"Residual Risk", blank(f.ResidualRisk...)},
	} {
		if field.empty {
			missing = append(missing, field.name)
		}
	}
	return missing
}

// blank reports whether there are no texts, or any of them is empty or only white space.
func blank(texts ...string) bool {
	return len(texts) == 0 || slices.ContainsFunc(texts, func(text string) bool { return strings.TrimSpace(text) == "" })
}

// What returns a name and a case that describe the record in a table. Both are empty for a KindRun record.
func (r Record) What() (name, which string) {
	switch {
	case r.Probe != nil:
		return r.Probe.Name, r.Probe.Case
	case r.Cell != nil:
		return r.Cell.Row, r.Cell.Handler + ", " + r.Cell.Signal
	case r.Preflight != nil:
		return "preflight", r.Preflight.Reliance
	}
	return "", ""
}
