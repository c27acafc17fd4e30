package oneeffect

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
)

// downstream tracks the HTTP requests of one step, and checks whether the API that they call is available.
type downstream struct {
	worker      *Worker
	name        string
	zone        *time.Location // of the handler's schedule, or nil
	atMostOnce  bool
	excusesDial bool // a failed dial spends no try
	health      func(context.Context) error
	unreachable atomic.Pointer[string]           // the address that the last at-most-once call could not connect to
	refused     atomic.Pointer[httpcall.Refusal] // how the last at-most-once call's client certificate was refused, if it was
}

// method is one of a step's functions: its downstream call, its lookup or its health check.
type method func(context.Context, handler.Call, *httpcall.Call) handler.Outcome

// wrap converts m to a handler.Func. Each invocation of m gets its own httpcall.Call, which observes the HTTP requests
// that m makes. The wrapper also redacts URLs from the outcome.
func (d *downstream) wrap(atMostOnce bool, m method) handler.Func {
	return func(ctx context.Context, c handler.Call) (o handler.Outcome) {
		ctx, requests := d.worker.calls.Begin(ctx, httpcall.Step{Task: c.Task, Name: d.name, AtMostOnce: atMostOnce, Trial: c.Trial, Key: c.Key, Places: c.Places})
		defer func() {
			requests.End(o)
			// If m panicked, panic again with the URLs in the text redacted, because the worker logs that text. The
			// stack that the worker logs still includes the original panic.
			switch p := recover(); p.(type) {
			case nil:
			case error, string:
				panic(requests.Redact(fmt.Sprint(p)))
			default:
				panic(p)
			}
		}()
		o = requests.Explain(m(ctx, c, requests))
		if atMostOnce {
			d.refused.Store(requests.Refusal())
		}
		d.worker.warnings.logNew(ctx, d.worker.log, c, requests.Warnings())
		o.Sent = requests.Sent()
		o = requests.Placed(o)
		o.Description, o.Detail, o.Excerpt = requests.Redact(o.Description), requests.Redact(o.Detail), requests.Redact(o.Excerpt)
		return o
	}
}

// maxRequestWarnings limits how many different warnings about requests a worker logs.
const maxRequestWarnings = 256

// requestWarnings remembers the warnings about handlers' HTTP requests, so that each is logged once for a task type.
type requestWarnings struct {
	logged sync.Map
	count  atomic.Int32
}

func (w *requestWarnings) logNew(ctx context.Context, log *slog.Logger, c handler.Call, warnings []string) {
	for _, text := range warnings {
		if w.count.Load() >= maxRequestWarnings {
			return
		}
		if _, seen := w.logged.LoadOrStore([2]string{c.Type, text}, nil); !seen {
			w.count.Add(1)
			logRequestWarning(ctx, Call{ID: c.Task, Type: c.Type, Step: c.Step, Attempt: c.Attempt, log: log}.Logger(), text)
		}
	}
}

func logRequestWarning(ctx context.Context, log *slog.Logger, text string) {
	log.WarnContext(ctx, "handler's request has a likely error", "warning", text)
}

func (d *downstream) noteUnreachable(requests *httpcall.Call) {
	// Save the unreachable address, so that probe can dial it. Skip this with a custom transport, which may not connect
	// through the default dialer that probe uses.
	if d.atMostOnce && d.worker.cfg.HTTPTransport == nil {
		d.unreachable.Store(new(requests.Unreachable()))
	}
}

func (d *downstream) probe(ctx context.Context, after message.FailureClass) error {
	if err := d.refused.Load().Persists(); err != nil {
		return &handler.ProbeError{Report: handler.Report{Class: message.FailureUnauthorized, Description: err.Error()}}
	}
	if d.health != nil {
		return d.checkHealth(ctx)
	}
	address := d.unreachable.Load()
	if address == nil || *address == "" || after != message.FailureConnection {
		return message.ErrNoProbe
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", *address)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (d *downstream) checkHealth(ctx context.Context) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the health check panicked: %v", p)
		}
	}()
	o := d.wrap(false, func(ctx context.Context, _ handler.Call, _ *httpcall.Call) handler.Outcome {
		if err := d.health(ctx); err != nil {
			return failure(err)
		}
		return handler.Outcome{Kind: handler.Applied}
	})(ctx, handler.Call{Trial: true})
	if o.Kind != handler.Applied {
		return &handler.ProbeError{Report: o.Report}
	}
	return nil
}
