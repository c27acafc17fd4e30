package client

import "oneeffect/internal/core/wire"

// Workflow is the recorded progress of a workflow, or of a YAML handler that uses "when", "compensate" or "readOnly".
type Workflow = wire.Workflow

// WorkflowEntry records a finished step, a finished wait, or a call of Patched.
type WorkflowEntry = wire.WorkflowEntry

// Rejection is the error that a workflow function received when a step's call was finally rejected.
type Rejection = wire.Rejection

// StepResolution records that an operator supplied the result of a step.
type StepResolution = wire.StepResolution

// PendingEntry is the step or wait that a workflow has reached and not finished.
type PendingEntry = wire.PendingEntry

// StoredSignal is a signal that is stored for a workflow, which has not consumed it yet.
type StoredSignal = wire.StoredSignal
