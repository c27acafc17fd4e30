package exclusive

import "oneeffect/internal/core/handler"

// KeyError is an error of handler.Handler.Exclusive that has a detail for the dead letter.
type KeyError struct{ handler.Report }

func (e *KeyError) Error() string { return e.Description }
