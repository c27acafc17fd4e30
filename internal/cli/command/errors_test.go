package command

import (
	"errors"
	"fmt"
	"testing"

	"oneeffect/internal/message"
)

func TestEndpointError_MapsToExitCode(t *testing.T) {
	for err, want := range map[error]int{
		message.ErrTransient: ExitUnreachable, message.ErrUnknown: ExitUnreachable,
		message.ErrRefused: ExitFailed, message.ErrNotFound: ExitFailed, errors.New("else"): ExitFailed,
	} {
		got, ok := errors.AsType[*Error](EndpointError("there", fmt.Errorf("read: %w", err)))
		if !ok || got.Code != want || got.Next == "" {
			t.Errorf("%v: %+v, want code %d and advice", err, got, want)
		}
	}
}
