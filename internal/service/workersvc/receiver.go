package workersvc

import (
	"context"

	"oneeffect/internal/servicebus"
)

// Receiver returns the receiver and its callback, for a benchmark that starts and stops
// receiving on warm connections. Use it instead of Run, with a PausePoll of zero, and
// call release at the end.
func (s *Service) Receiver() (r servicebus.Receiver, handle servicebus.Handle, release func(context.Context) error) {
	return s.receiver, s.handle, s.close
}
