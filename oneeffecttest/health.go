package oneeffecttest

import (
	"context"
	"log/slog"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"time"

	"oneeffect"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/message"
	"oneeffect/internal/wiring/workersvc"
)

// These limits end a health check that ignores its context.
const (
	healthCheckWait   = 2 * time.Second
	maxHealthRequests = 1000
)

// healthCheckCase returns the subtest that detects a health check with an effect. The subtest fails if a health check's
// request resembles a step's request that had an effect. It cannot simply count effects, because a fake downstream
// counts even a harmless POST /ping as an effect.
func healthCheckCase(clean *observation) fault {
	return fault{name: "health_check", judge: judgeNothing, inspect: func(ctx context.Context, scenario Scenario) *finding {
		for _, c := range healthCheckRequests(ctx, scenario, clean.requests) {
			if slices.ContainsFunc(clean.requests, func(r request) bool { return r.effects > 0 && r.writes() && c.resembles(r.Call) }) {
				return &finding{
					"a health check sent " + c.endpoint() + ", as a step does for its effect",
					"the health check has an effect. The worker repeats it during an outage, and records none of its calls: make it a read.",
				}
			}
		}
		return nil
	}}
}

// healthCheckRequests runs the scenario's health checks against recorded responses, without starting the worker,
// and returns the requests that they make. A health check often has its own HTTP client, whose socket would stop
// virtual time. So the checks run in real time, with a cancelled context that keeps such a client off the
// network.
func healthCheckRequests(ctx context.Context, scenario Scenario, recorded []request) []Call {
	var sent list[Call]
	w := oneeffect.NewWorker(oneeffect.Config{Logger: slog.New(slog.DiscardHandler)})
	// This transport responds although the context is cancelled.
	w.HTTPClient().Transport = roundTripFunc(func(r *http.Request) (*http.Response, error) {
		r = r.Clone(r.Context())
		body, err := buffer(&r.Body)
		c := newCall(r, body)
		accepted := err == nil && sent.addIf(c, func(earlier []Call) bool { return len(earlier) < maxHealthRequests })
		if !accepted {
			return nil, errReset
		}
		if !slices.ContainsFunc(recorded, func(r request) bool { return r.endpoint() == c.endpoint() }) {
			return errorStatus(http.StatusOK).response, nil
		}
		return recordedReply(recorded, c).response, nil
	})
	scenario.Register(w)
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	_ = w.Run(workersvc.WithOverride(ctx, func(c *workersvc.Config) {
		for _, h := range c.Handlers {
			for _, step := range h.Steps {
				runHealthCheck(ctx, step)
			}
		}
		// The worker must not start. Without handlers and projections, Run fails before it connects.
		c.Handlers, c.Projections = nil, nil
	}))
	return sent.all()
}

func runHealthCheck(ctx context.Context, step handler.Step) {
	if !step.HasHealthCheck {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = step.Probe(ctx, message.FailureConnection) // the caller inspects the health check's requests, not its result
	}()
	select {
	case <-done:
	case <-time.After(healthCheckWait):
	}
}

// rpcPath matches an endpoint that serves both reads and writes, such as /graphql. A harmless read looks like a write
// there, so Call.resembles returns false for such an endpoint.
var rpcPath = regexp.MustCompile(`(?i)graphql|rpc|^/?$`)

// resembles reports whether c differs from other only in the values of its fields and headers. An additional
// header counts as a difference, because it may request a dry run.
func (c Call) resembles(other Call) bool {
	names := func(c Call) []string { return slices.Sorted(maps.Keys(c.fields())) }
	return c.Method == other.Method && c.URL.String() == other.URL.String() && !rpcPath.MatchString(c.URL.Path) &&
		len(names(c)) > 0 && slices.Equal(names(c), names(other)) &&
		!slices.ContainsFunc(slices.Collect(maps.Keys(c.Header)), func(name string) bool { return other.Header[name] == nil })
}
