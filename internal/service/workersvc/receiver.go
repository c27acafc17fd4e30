package workersvc

import (
	"context"

	"oneeffect/internal/servicebus"
)

// Receiver returns the receiver and its handler, for a benchmark that starts and stops
// receiving on warm connections. Use it instead of Run, with a PausePoll of zero, and
// call release at the end.
func (s *Service) Receiver() (r servicebus.Receiver, newHandler servicebus.NewHandler, release func(context.Context) error) {
	return s.receiver, s.handlerFor, s.close
}
