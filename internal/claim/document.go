package claim

import (
	"bytes"
	"maps"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"oneeffect/internal/journal"
)

// Document is a claim as Cosmos DB stores it and taskctl prints it. Every release reads
// these fields, so their names and meanings never change.
//
// CleanFence is the newest fence up to which no attempt has an unrecorded call. It is stored
// in place of journal.Pending.Unrecorded because a version 1 worker raises Fence alone,
// which then counts its attempt as unrecorded.
type Document struct {
	ID           string           `json:"id"`
	Status       Status           `json:"status"`
	Run          int              `json:"run"`
	Fence        int64            `json:"fence"`
	Owner        string           `json:"owner"`
	Nonce        string           `json:"w"`
	LeaseSeconds int              `json:"leaseSeconds"`
	TaskType     string           `json:"taskType"`
	Keyed        bool             `json:"keyed"`
	KeylessStep  string           `json:"keylessStep,omitzero"`
	Fingerprint  string           `json:"fingerprint"`
	CallStarted  bool             `json:"callStarted"`
	FirstCallAt  time.Time        `json:"firstCallAt,omitzero"`
	Starts       int              `json:"starts"`
	Answered     int              `json:"answered"`
	NotBefore    time.Time        `json:"notBefore,omitzero"`
	Released     bool             `json:"released"`
	Steps        journal.Steps    `json:"steps,omitzero"`
	Result       *Result          `json:"result,omitzero"`
	Failure      *journal.Failure `json:"failure,omitzero"`
	Attempts     []Attempt        `json:"attempts"`
	TTL          int              `json:"ttl"`
	Version      int              `json:"v"`

	// Version 1 processes preserve these fields but do not update them.
	Digits          string                `json:"digits,omitzero"`
	Exact           map[string]string     `json:"exact,omitzero"` // see ForStorage
	Plan            []journal.PlannedStep `json:"plan,omitzero"`
	CleanFence      int64                 `json:"cleanFence,omitzero"`
	CancelRequested bool                  `json:"cancelRequested,omitzero"`
	Accepted        *journal.Operation    `json:"accepted,omitzero"`
	Lookups         int                   `json:"lookups,omitzero"`
	Retries         int                   `json:"retries,omitzero"`
	Deadline        time.Time             `json:"deadline,omitzero"`
	KeyRun          int                   `json:"keyRun,omitzero"`
	KeySeconds      int                   `json:"keySeconds,omitzero"`
	CallSeconds     int                   `json:"callSeconds,omitzero"`
	Origin          *Origin               `json:"origin,omitzero"`
	Waiting         *Waiting              `json:"waiting,omitzero"`
	Warning         string                `json:"warning,omitzero"`
	Resolutions     []journal.Resolution  `json:"resolutions,omitzero"`
	ProvenRun       int                   `json:"provenRun,omitzero"`
	Repairs         []Repair              `json:"repairs,omitzero"`
	HolderWrite     HolderWrite           `json:"holderWrite,omitzero"` // a release that ignores it takes over later

	// These fields require format version 3.
	Workflow    *journal.Workflow `json:"workflow,omitzero"`
	Signals     []journal.Signal  `json:"signals,omitzero"`
	SignalsFrom int               `json:"signalsFrom,omitzero"`
	NotAfter    time.Time         `json:"notAfter,omitzero"`

	// This field requires format version 4.
	Carrier Carrier `json:"carrier,omitzero"`

	Unknown jsontext.Value `json:",embed"`
}

func (c *Claim) document() Document {
	p := &c.Pending
	return Document{
		ID: c.ID, TaskType: c.TaskType, Fingerprint: c.Fingerprint, Digits: c.Digits, Origin: c.Origin, Status: c.Status, Run: c.Run,
		Owner: c.Owner, Fence: c.Fence, Nonce: c.Nonce, HolderWrite: c.HolderWrite, LeaseSeconds: c.LeaseSeconds, Starts: c.Starts, Released: c.Released,
		NotBefore: c.NotBefore, Waiting: c.Waiting, Deadline: c.Deadline, NotAfter: c.NotAfter, Carrier: c.Carrier, CancelRequested: c.CancelRequested,
		Result: c.Result, Attempts: c.Attempts, Warning: c.Warning, KeySeconds: c.KeySeconds, CallSeconds: c.CallSeconds,
		Repairs: c.Repairs, ProvenRun: c.ProvenRun, TTL: c.TTL, Version: c.Version, Unknown: c.Unknown,

		Steps: c.Steps, Failure: c.Failure, Resolutions: c.Resolutions, KeyRun: c.KeyRun, Workflow: c.Workflow, Signals: c.Signals, SignalsFrom: c.SignalsFrom,
		Plan: c.Plan.Steps, Keyed: c.Plan.Idempotent, KeylessStep: c.Plan.NonIdempotent,
		CallStarted: p.CallStarted, CleanFence: c.Fence - int64(p.Unrecorded), Accepted: p.Accepted,
		Lookups: p.Lookups, Retries: p.Retries, FirstCallAt: p.FirstCallAt, Answered: p.Failures,
	}
}

// Claim converts a document that was just decoded. It reverses ForStorage.
func (d Document) Claim() Claim {
	for name, text := range d.Exact {
		if step, ok := d.Steps[name]; ok {
			step.Value = jsontext.Value(text)
			d.Steps[name] = step
		} else if name == "" && d.Result != nil {
			d.Result.Value = jsontext.Value(text)
		}
	}
	return Claim{
		ID: d.ID, TaskType: d.TaskType, Fingerprint: d.Fingerprint, Digits: d.Digits, Origin: d.Origin, Status: d.Status, Run: d.Run,
		Owner: d.Owner, Fence: d.Fence, Nonce: d.Nonce, HolderWrite: d.HolderWrite, LeaseSeconds: d.LeaseSeconds, Starts: d.Starts, Released: d.Released,
		NotBefore: d.NotBefore, Waiting: d.Waiting, Deadline: d.Deadline, NotAfter: d.NotAfter, Carrier: d.Carrier, CancelRequested: d.CancelRequested,
		Result: d.Result, Attempts: d.Attempts, Warning: d.Warning, KeySeconds: d.KeySeconds, CallSeconds: d.CallSeconds,
		Repairs: d.Repairs, ProvenRun: d.ProvenRun, TTL: d.TTL, Version: d.Version, Unknown: d.Unknown,

		Journal: journal.Journal{
			Steps: d.Steps, Failure: d.Failure, Resolutions: d.Resolutions, KeyRun: d.KeyRun, Workflow: d.Workflow, Signals: d.Signals, SignalsFrom: d.SignalsFrom,
			Plan: journal.Plan{Steps: d.Plan, Idempotent: d.Keyed, NonIdempotent: d.KeylessStep, Workflow: d.Workflow != nil},
			Pending: journal.Pending{
				CallStarted: d.CallStarted, Unrecorded: int(d.Fence - d.CleanFence), Accepted: d.Accepted,
				Lookups: d.Lookups, Retries: d.Retries, FirstCallAt: d.FirstCallAt, Failures: d.Answered,
			},
		},
	}
}

// MarshalJSONTo writes the claim as a Document.
func (c Claim) MarshalJSONTo(out *jsontext.Encoder) error {
	return json.MarshalEncode(out, c.document())
}

// UnmarshalJSONFrom reads the claim from a Document.
func (c *Claim) UnmarshalJSONFrom(in *jsontext.Decoder) error {
	var d Document
	err := json.UnmarshalDecode(in, &d)
	*c = d.Claim()
	return err
}

// ForStorage returns the claim as it is written to Cosmos DB, which rewrites numbers
// (10.50 becomes 10.5) and limits nesting. A result that it might alter is also stored
// as text. So is every step value, because later requests are built from its bytes.
// The JSON values remain for version 1 processes.
func (c *Claim) ForStorage() Document {
	stored := c.document()
	stored.Steps = maps.Clone(c.Steps)
	stored.NotBefore = c.NotBefore.UTC() // the search for overdue claims compares it as text
	preserve := func(name string, value jsontext.Value) jsontext.Value {
		if stored.Exact == nil {
			stored.Exact = map[string]string{}
		}
		stored.Exact[name] = string(value)
		if _, storable := inspect(value); !storable {
			return nil
		}
		return value
	}
	for name, step := range c.Steps {
		if len(step.Value) > 0 {
			step.Value = preserve(name, step.Value)
			stored.Steps[name] = step
		}
	}
	if c.Result != nil {
		if exact, _ := inspect(c.Result.Value); !exact {
			result := *c.Result
			result.Value = preserve("", result.Value)
			stored.Result = &result
		}
	}
	return stored
}

const (
	maxNesting  = 100 // Cosmos DB allows 128 levels, the claim's own included
	exactDigits = 15  // a float64 holds every integer of this length
)

// inspect reports whether Cosmos DB returns the numbers of a valid JSON value
// unchanged, and whether it accepts the value's depth.
func inspect(value jsontext.Value) (exact, storable bool) {
	exact = true
	depth, digits, quoted := 0, 0, false
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case '0' <= c && c <= '9':
			digits++
			exact = exact && digits <= exactDigits
			continue
		case digits > 0 && (c == '.' || c == 'e' || c == 'E'), bytes.HasPrefix(value[i:], []byte("-0")):
			exact = false
		case c == '[' || c == '{':
			if depth++; depth > maxNesting {
				return false, false
			}
		case c == ']' || c == '}':
			depth--
		}
		digits = 0
	}
	return exact, true
}
