package command

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/Azure/go-amqp"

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

func TestEndpointError_DoesNotBlameTheAddressForARejection(t *testing.T) {
	for condition, want := range map[amqp.ErrCond]string{"com.microsoft:server-busy": "throttled", "com.microsoft:entity-disabled": "Active"} {
		got, ok := errors.AsType[*Error](EndpointError("there", fmt.Errorf("peek: %w: %w", message.ErrTransient, &amqp.Error{Condition: condition})))
		if !ok || got.Code != ExitUnreachable || !strings.Contains(got.Next, want) {
			t.Errorf("%s: %+v", condition, got)
		}
	}
}
