package wire

import (
	"errors"
	"time"
)

// Filter selects dead letters. An empty field matches everything, so the zero value selects all of them.
// To filter by a variable, use the With methods: if the variable is empty, a bulk action then fails instead of
// selecting everything.
type Filter struct {
	Type       string    `json:"type,omitzero"`
	Reason     string    `json:"reason,omitzero"`
	Cause      string    `json:"cause,omitzero"`
	Verdict    string    `json:"verdict,omitzero"`
	Since      time.Time `json:"since,omitzero"` // Since and Until select messages by their enqueue time
	Until      time.Time `json:"until,omitzero"`
	Unreadable bool      `json:"unreadable,omitzero"`
	Sequences  []int64   `json:"sequences,omitzero"` // sequence numbers restart when the queue is recreated: prefer IDs
	Key        string    `json:"key,omitzero"`       // a whole idempotency key, or an execution id
	// IDs selects dead letters by their IDs, such as 17-4f2a. The request is rejected if the sequence number in an ID
	// now belongs to another message.
	IDs []string `json:"ids,omitzero"`

	empty string // the name of a field whose setter, such as WithType, was called with an empty value
}

// WithType sets Type, which must not be empty.
func (f Filter) WithType(value string) Filter { f.Type = value; return f.require("Type", value) }

// WithKey sets Key, which must not be empty.
func (f Filter) WithKey(value string) Filter { f.Key = value; return f.require("Key", value) }

// WithReason sets Reason, which must not be empty.
func (f Filter) WithReason(value string) Filter { f.Reason = value; return f.require("Reason", value) }

// WithCause sets Cause, which must not be empty.
func (f Filter) WithCause(value string) Filter { f.Cause = value; return f.require("Cause", value) }

// WithVerdict sets Verdict, which must not be empty.
func (f Filter) WithVerdict(value string) Filter {
	f.Verdict = value
	return f.require("Verdict", value)
}

func (f Filter) require(field, value string) Filter {
	if value == "" {
		f.empty = field
	}
	return f
}

// CheckFilter rejects a filter with a value that was set but is empty, because it would match more than intended.
func CheckFilter(f Filter) error {
	switch {
	case f.empty != "":
		return errors.New("the filter's " + f.empty + " is empty: give it a value, or omit it to match any")
	case f.Sequences != nil && len(f.Sequences) == 0:
		return errors.New("empty list of sequence numbers: use nil to match all")
	case f.IDs != nil && len(f.IDs) == 0:
		return errors.New("empty list of IDs: use nil to match all")
	}
	return nil
}

// BulkRequest is a request to replay or discard up to 1,000 dead letters. Reason is required unless DryRun is set.
type BulkRequest struct {
	Filter Filter `json:"filter"`
	Reason string `json:"reason,omitzero"`
	DryRun bool   `json:"dryRun,omitzero"`
	Limit  int    `json:"limit,omitzero"`
	From   int64  `json:"from,omitzero"`

	// IfNotFound makes a replay select the tasks whose unknown outcome a lookup can settle, in place of the safe ones.
	IfNotFound bool `json:"ifNotFound,omitzero"`
	// SameDownstream makes a replay select the tasks whose call has moved, and repeat each at its new host or path.
	SameDownstream bool `json:"sameDownstream,omitzero"`
}

// BulkResponse reports the results of a bulk action. If Next is set, the action is unfinished: send Next as the
// next request.
type BulkResponse struct {
	DryRun  bool         `json:"dryRun"`
	Done    int          `json:"done"`
	Skipped int          `json:"skipped"`
	Failed  int          `json:"failed"`
	Total   int          `json:"total,omitzero"` // the most results that the action can have; first response only
	Results []BulkResult `json:"results"`
	Next    *BulkRequest `json:"next,omitzero"`
}

// BulkResult is the outcome for one dead letter.
type BulkResult struct {
	Sequence    int64  `json:"sequence"`
	ExecutionID string `json:"executionId,omitzero"`
	Verdict     string `json:"verdict"`
	Result      string `json:"result"` // done, skipped or failed; in a dry run, done means that it would be done
	Detail      string `json:"detail,omitzero"`
	Key         string `json:"key,omitzero"`
	ID          string `json:"id,omitzero"`
	Type        string `json:"type,omitzero"`

	Compensation Compensation `json:"compensation,omitzero"`
	Effect       string       `json:"effect,omitzero"` // as in DeadLetter
}

// DeadLetter is a dead-lettered task message with its replay verdict.
type DeadLetter struct {
	Sequence      int64     `json:"sequence"`
	MessageID     string    `json:"messageId"`
	Reason        string    `json:"reason"`
	Description   string    `json:"description"`
	EnqueuedAt    time.Time `json:"enqueuedAt"`
	DeliveryCount int       `json:"deliveryCount"`
	ExecutionID   string    `json:"executionId,omitzero"` // empty if the message is unreadable
	Type          string    `json:"type,omitzero"`
	Run           int       `json:"run,omitzero"`
	Status        string    `json:"status,omitzero"`     // the execution's status
	CurrentRun    int       `json:"currentRun,omitzero"` // the execution's current run
	Claim         string    `json:"claim,omitzero"`      // the claim's status
	Verdict       string    `json:"verdict"`
	Why           string    `json:"why"`
	Key           string    `json:"key,omitzero"`     // the execution's idempotency key
	Preview       string    `json:"preview,omitzero"` // the start of the payload, or of the body if it is unreadable
	ID            string    `json:"id,omitzero"`      // Sequence and a check value of the message, such as 17-4f2a
	Cause         string    `json:"cause,omitzero"`   // the failure's description with identifiers removed, so that similar dead letters can be grouped
	ETag          string    `json:"etag,omitzero"`    // the version of the execution that the verdict applies to

	Compensation Compensation `json:"compensation,omitzero"`
	Effect       string       `json:"effect,omitzero"` // what the execution has applied; empty if the message has none

	Warning string `json:"warning,omitzero"` // as in Eligibility
}

// DeadLetterPage is one page of the dead-letter queue.
type DeadLetterPage struct {
	DeadLetters []DeadLetter `json:"deadLetters"`
	Next        string       `json:"next,omitzero"` // set if more dead letters follow this page
}

// Eligibility reports whether a failed task can be replayed.
type Eligibility struct {
	Verdict       string    `json:"verdict"`
	Why           string    `json:"why"`
	NotBefore     time.Time `json:"notBefore,omitzero"` // the earliest time for a replay with AssertNothingApplied
	NewKeyAllowed bool      `json:"newKeyAllowed"`

	// NewKeyIfAsserted reports that NewKey is accepted together with AssertNothingApplied.
	NewKeyIfAsserted bool `json:"newKeyIfAsserted,omitzero"`
	// IfNotFoundAllowed reports that, from NotBefore, a replay with IfNotFound can take the place of an assertion.
	IfNotFoundAllowed bool `json:"ifNotFoundAllowed,omitzero"`
	// Moved reports that the handler calls another host or path than the call in doubt did. If the downstream was only
	// renamed, replay with SameDownstream.
	Moved bool `json:"moved,omitzero"`
	// RepairAllowed reports that a replay may replace the payload.
	RepairAllowed bool `json:"repairAllowed,omitzero"`
	// Signalled reports that the workflow has received a signal, so that a repair requires ForgetSignals.
	Signalled bool `json:"signalled,omitzero"`
	// Barred reports that no replay or resolve can start another run.
	Barred bool `json:"barred,omitzero"`
	// NoClaim reports that the task has no claim, and so cannot be resolved.
	NoClaim bool `json:"noClaim,omitzero"`
	// TooEarly reports that NotBefore has not passed. The orchestrator judges that by the clock of Cosmos DB.
	TooEarly bool `json:"tooEarly,omitzero"`
	// Correction is set if the task may have failed because an operator resolved an earlier step with a wrong value.
	Correction Correction `json:"correction,omitzero"`
	// Compensation is the state of a workflow's compensations, which Why also describes in words.
	Compensation Compensation `json:"compensation,omitzero"`

	// Warning is set if the workflow has unread signals, because a replay repeats the failed step before it reads them.
	Warning string `json:"warning,omitzero"`
}

// Compensation is the state of a failed workflow's compensations. It is zero for any other task, and if the
// orchestrator is too old to report this state.
type Compensation struct {
	Unverified bool `json:"unverified,omitzero"` // a compensation has used a step result that an operator supplied
	Blocked    bool `json:"blocked,omitzero"`    // the failed compensation uses a step result that an operator supplied
	Remaining  bool `json:"remaining,omitzero"`  // a compensation has failed; a discard abandons it and those after it
	Missing    bool `json:"missing,omitzero"`    // all compensations have finished, but an applied step has none
	Complete   bool `json:"complete,omitzero"`   // all compensations have finished, and every applied step had one
}

// NeedsCheck reports whether an operator must check the downstream before a discard, because a compensation relies on a
// step result that an operator supplied.
func (c Compensation) NeedsCheck() bool { return c.Unverified || c.Blocked }

// OnlyCheckLeft reports whether the compensations are complete, and an operator only has to check the downstream.
func (c Compensation) OnlyCheckLeft() bool { return c.Unverified && c.Complete }

// Correction describes a step that an operator has resolved, and can resolve again to correct its value.
type Correction struct {
	Lacking   bool   `json:"lacking,omitzero"` // the step was not resolved: its own value is too large or gone
	Step      string `json:"step"`
	ResultRef string `json:"resultRef"`        // the first resolve's result reference, which the second must repeat
	Example   string `json:"example,omitzero"` // an example of the step's value, as JSON
}
