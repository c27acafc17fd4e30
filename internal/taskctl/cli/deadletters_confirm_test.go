package cli

import (
	"strings"
	"testing"

	"oneeffect/internal/core/journal"
	"oneeffect/internal/message"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

func TestHalfDone_DoesNotCallAResendHalfDone(t *testing.T) {
	var r tasks.Result
	r.Effect, r.Message = journal.EffectUnknown, &deadletter.Message{}
	r.Message.Reason, r.Message.Description = message.InvalidMessage, message.SamePayload
	var h halfDone
	var out strings.Builder
	var a app
	a.Stderr = &out
	confirms := h.add(r)
	if h.warn(&a); !confirms || strings.Contains(out.String(), "half done") || !strings.Contains(out.String(), "1 may be a resend") {
		t.Errorf("confirmation %v, warning %q", confirms, out.String())
	}
}
