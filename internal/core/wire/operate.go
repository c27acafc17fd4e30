package wire

import (
	"encoding/json"
	"time"
)

// Cancellation selects the running executions of one type by their time of submission.
type Cancellation struct {
	Type   string    `json:"type"`
	Since  time.Time `json:"since,omitzero"` // submitted at or after
	Until  time.Time `json:"until,omitzero"` // selects executions submitted before this time; default: now
	Reason string    `json:"reason,omitzero"`
	DryRun bool      `json:"dryRun,omitzero"`
	After  string    `json:"after,omitzero"` // the continuation token; set only in CancellationPage.Next
}

// CancellationPage holds the results of a bulk cancel for up to 200 executions. A page may be empty although more
// pages follow.
type CancellationPage struct {
	DryRun  bool           `json:"dryRun"`
	Until   time.Time      `json:"until"`
	Results []CancelResult `json:"results"`
	Next    *Cancellation  `json:"next,omitzero"`
}

// CancelResult is the outcome of cancelling one execution. It shows the execution as it was before the cancel.
type CancelResult struct {
	Execution Summary `json:"execution"`
	Result    string  `json:"result"` // done, skipped or failed
	Detail    string  `json:"detail,omitzero"`
}

// Resolve is the request body with which an operator marks a failed execution's step as applied. Reason and ResultRef
// are required.
type Resolve struct {
	Reason    string          `json:"reason,omitzero"`
	ResultRef string          `json:"resultRef,omitzero"`
	Value     json.RawMessage `json:"value,omitzero"` // the step's result, for later steps that read it
	Step      string          `json:"step,omitzero"`  // resolve only this step; see Execution.FailedStep
	All       bool            `json:"all,omitzero"`   // you applied the remaining steps too: complete the execution
	Force     bool            `json:"force,omitzero"` // accept a Value that sets none of the expected fields (Execution.Expected)
}

// Action is the body of an operator's request that has only a reason.
type Action struct {
	Reason string `json:"reason,omitzero"`
}

// Pause is the JSON body of a request to pause a task type.
type Pause struct {
	Reason string `json:"reason,omitzero"`
	Early  bool   `json:"early,omitzero"` // accept a type that no worker has registered
}

// Replay is the JSON body of a request to replay an execution. client.ReplayOptions explains its fields.
type Replay struct {
	Reason               string          `json:"reason,omitzero"`
	AssertNothingApplied bool            `json:"assertNothingApplied,omitzero"`
	NewKey               bool            `json:"newKey,omitzero"`
	IfNotFound           bool            `json:"ifNotFound,omitzero"`
	SameDownstream       bool            `json:"sameDownstream,omitzero"`
	Payload              json.RawMessage `json:"payload,omitzero"`
	ForgetSignals        bool            `json:"forgetSignals,omitzero"`
}
