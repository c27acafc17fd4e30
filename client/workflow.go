package client

import "oneeffect/internal/wire"

// Workflow is what a workflow, or a YAML handler with when or compensate, has done.
type Workflow = wire.Workflow

// WorkflowEntry is a finished step, wait or patch.
type WorkflowEntry = wire.WorkflowEntry

// Rejection is the error that a workflow got from a step.
type Rejection = wire.Rejection

// StepResolution records that an operator supplied the result of a step.
type StepResolution = wire.StepResolution

// PendingEntry is the step or wait that a workflow has reached and not finished.
type PendingEntry = wire.PendingEntry

// StoredSignal is a signal that no wait has consumed.
type StoredSignal = wire.StoredSignal
