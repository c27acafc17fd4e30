package claim

import (
	"oneeffect/internal/journal"
	"oneeffect/internal/message"
)

// Aliases for callers that have not moved to packages journal and message.
type (
	Failure    = journal.Failure
	Steps      = journal.Steps
	Accepted   = journal.Operation
	Resolution = journal.Resolution
)

const (
	EffectNone           = journal.EffectNone
	EffectPartial        = journal.EffectPartial
	EffectUnknown        = journal.EffectUnknown
	EffectApplied        = journal.EffectApplied
	OutcomeUnknown       = message.OutcomeUnknown
	KeyWindowPassed      = message.KeyWindowPassed
	TooOld               = message.TooOld
	AttemptsExhausted    = message.AttemptsExhausted
	DeadlinePassed       = message.DeadlinePassed
	IdempotencyKeyReused = message.IdempotencyKeyReused
	DownstreamRejected   = message.DownstreamRejected
	HandlerChanged       = message.HandlerChanged
	StepResolved         = message.StepResolved
)
