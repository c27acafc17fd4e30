package workersvc

import (
	"context"

	"oneeffect/internal/message"
)

// defaulted is a Go handler whose declaration has been completed with defaults. It keeps
// the handler's optional interfaces.
type defaulted struct {
	message.Handler
	message.Poller
	message.Lookuper
	declaration message.Declaration
}

func withDefaults(handlers []message.Handler) (all []message.Handler) {
	for _, h := range handlers {
		d := &defaulted{Handler: h, declaration: h.Declaration().WithDefaults()}
		d.Poller, _ = h.(message.Poller)
		d.Lookuper, _ = h.(message.Lookuper)
		all = append(all, d)
	}
	return all
}

func (d *defaulted) Declaration() message.Declaration { return d.declaration }

func (d *defaulted) Probe(ctx context.Context, step string, after message.FailureClass) error {
	if p, ok := d.Handler.(message.Prober); ok {
		return p.Probe(ctx, step, after)
	}
	return message.ErrNoProbe
}
