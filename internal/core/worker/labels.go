package worker

import (
	"context"
	"fmt"
	"log/slog"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/core/workflow"
)

// DeriveLabels returns the labels that h derives from a payload. h may be nil.
func DeriveLabels(ctx context.Context, h *handler.Handler, payload []byte) (l claim.Labelling) {
	if h == nil || h.Labels == nil {
		return l
	}
	defer func() {
		if p := recover(); p != nil {
			l = claim.NewLabelling(nil, fmt.Errorf("the function of WithLabels panicked: %s", workflow.PanicText(p)))
		}
	}()
	return claim.NewLabelling(h.Labels(context.WithoutCancel(ctx), payload)) // a shutdown must not cost a label
}

// labelTask returns the labels of the attempt's own task.
func (a *attempt) labelTask(ctx context.Context) claim.Labelling {
	l := DeriveLabels(ctx, a.handler, a.task.Payload)
	if l.Warning != "" {
		a.logTask(ctx, slog.LevelWarn, "label warning", slog.String("warning", l.Warning))
	}
	return l
}
