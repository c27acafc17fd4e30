package exclusive

import "oneeffect/internal/core/handler"

// KeyError is an error of handler.Handler.Exclusive that has a detail for the dead letter.
type KeyError struct{ handler.Report }

func (e *KeyError) Error() string { return e.Description }

// AttemptsWarning is for an exclusive handler with an idempotent call that leaves the named setting at its default.
// atLeastOnce states whether the handler may also have an at-least-once step.
func AttemptsWarning(setting string, atLeastOnce bool) string {
	text := "the handler is exclusive and lacks " + setting + ", so a few minutes of 500s can fail its tasks and block their keys: " +
		"set it to 50, which lasts over three hours with the default backoff"
	if atLeastOnce {
		text += "; but if it has an at-least-once step, set only as many as that step may have effects"
	}
	return text
}
