package yamlhandler

import (
	"strings"
	"testing"

	"oneeffect/internal/handler"
)

func TestCall_BarredAfterItsWaitSendsNothing(t *testing.T) { // worker/W6
	h, urls := fixedResponse(t, `request: {url: "https://a.example"}`, env("", ""), 201, `{}`)
	call := task(`{}`)
	call.Barred = func() string { return "the worker is stopping" }
	if o := h.Call(t.Context(), call); len(*urls) > 0 || o.Kind != handler.NotApplied || o.Cause != handler.NotSent || o.Retry == handler.Final || !strings.Contains(o.Description, "stopping") {
		t.Errorf("requests %v, outcome %+v", *urls, o)
	}
}
