package yamlhandler

import (
	"strings"
	"testing"

	"oneeffect/internal/message"
)

func TestCall_BarredAfterItsWaitSendsNothing(t *testing.T) { // worker/W6
	h, urls := exchangeWith(t, `request: {url: "https://a.example"}`, env("", ""), 201, `{}`)
	call := task(`{}`)
	call.Barred = func() string { return "the worker is stopping" }
	if o := h.Call(t.Context(), call); len(*urls) > 0 || o.Effect != message.EffectNotApplied || !o.NoCall || !o.Retry || !strings.Contains(o.Description, "stopping") {
		t.Errorf("requests %v, outcome %+v", *urls, o)
	}
}
