package oneeffect

import (
	"context"
	"reflect"

	"oneeffect/internal/core/handler"
)

// WithTenant keeps one tenant's tasks from delaying those of the others. A worker runs at most concurrency tasks of one
// tenant and type at once. With 8 slots and a concurrency of 4, a customer who queues 500 tasks leaves four slots for
// the others. So keep it well below [Config.Concurrency]. 0 means no limit: one tenant's backlog then delays the
// others, and the worker logs a warning at start.
//
// A 401 or 429, with its Retry-After, holds back only the task's tenant. If three tenants start to fail with no success
// in between, the whole type is held back. Other failures always count for the type.
//
// tenant receives the payload with which the task was submitted. It runs at every delivery, so it must not block. Its
// result is logged, so return an id and not a token. The empty string is a tenant like any other. If tenant panics, the
// worker logs a warning and uses the empty tenant.
//
// Tenants do not help on a source with sessions, where a waiting message blocks its session. Give a subscription a
// [Config.RetryQueue]. Without one, a tenant's waiting messages stay locked, and 1,000 of them stop the worker from
// receiving. See docs/reference/outages.md.
func WithTenant[P any](tenant func(P) string, concurrency int) Option {
	return func(o *options) {
		of := func(_ context.Context, c handler.Call) (string, error) {
			return fromPayload(c.Payload, o.task.zone, tenant)
		}
		o.task.tenants = tenantOption{&handler.Tenants{Of: of, Concurrency: concurrency}, reflect.TypeFor[P]()}
		o.require(tenant != nil, "WithTenant: the function is nil")
		o.require(concurrency >= 0, "WithTenant: the concurrency is %d: pass at least 1, or 0 for no limit", concurrency)
	}
}

type tenantOption struct {
	*handler.Tenants
	payload reflect.Type // what the user's function accepts
}

// setTenants applies WithTenant, if it was passed, to a handler with the given type of payload.
func (r *registration) setTenants(payload reflect.Type) {
	if t := r.options.task.tenants; t.Tenants != nil {
		r.Tenants = t.Tenants
		r.options.require(t.payload == payload, "WithTenant: the function accepts %v: make it accept the handler's payload, %v", t.payload, payload)
	}
}
