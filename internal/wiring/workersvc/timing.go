package workersvc

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/execution"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/wiring/constraints"
)

// timing derives the worker's timing settings from the Service Bus lock duration, and validates them. It returns
// warnings for settings that are safe but wasteful, and an error for unsafe ones.
func (c *Config) timing(lock time.Duration, handlers []constraints.Handler) (constraints.Timing, []constraints.Violation, error) {
	t := c.Timing
	t.Lock, t.StoreTimeout = lock, cmp.Or(t.StoreTimeout, c.StoreLimit)
	t = t.Derive(handlers)
	warnings, err := c.checkTiming(t, handlers)
	if err != nil {
		err = errors.Join(err, c.suggest(t.Lock, handlers))
	}
	return t, warnings, err
}

// startupTiming validates the worker's timing settings before any I/O. If the Service Bus lock duration is not known
// yet, it tries a long lock and then a short one, and fails only if the settings suit neither.
func (c *Config) startupTiming(handlers []constraints.Handler) (constraints.Timing, error) {
	t, _, err := c.timing(c.Lock, handlers)
	if err != nil && c.Lock == 0 {
		if short, _, err := c.timing(constraints.ShortLock, handlers); err == nil {
			return short, nil
		}
	}
	return t, err
}

func (c *Config) checkTiming(t constraints.Timing, handlers []constraints.Handler) ([]constraints.Violation, error) {
	var errs []error
	w := t.Worker()
	for _, d := range []constraints.Duration{w.OwnerMargin, w.Renewal, w.StoreTimeout, w.BusyWait, w.PublishTimeout, w.SettleTimeout, w.KeyMargin} {
		if d.Value <= 0 {
			errs = append(errs, fmt.Errorf("%s %v: must be positive", d.Name, d.Value))
		}
	}
	if t.Lease < time.Second || t.Lease%time.Second != 0 {
		errs = append(errs, fmt.Errorf("-lease %v: must be whole seconds, the resolution of Cosmos DB timestamps", t.Lease))
	}
	violations, _ := constraints.Check(c.constraints(t, handlers))
	unsafe, warnings := constraints.Split(violations)
	return warnings, errors.Join(append(errs, constraints.Errors(unsafe))...)
}

// suggest returns an error whose text advises valid values for all timing flags. If the given lock duration allows
// none, the text also advises another duration. suggest returns nil if it finds no valid values.
func (c *Config) suggest(lock time.Duration, handlers []constraints.Handler) error {
	for _, candidate := range []time.Duration{lock, constraints.MaxLock, time.Minute, constraints.ShortLock} {
		t := constraints.Timing{Lock: candidate}.Derive(handlers)
		if _, err := c.checkTiming(t, handlers); err != nil {
			continue
		}
		if candidate != lock {
			return fmt.Errorf("set the queue's lock duration to %v and remove the timing flags, or use: %s", candidate, t.Flags())
		}
		return fmt.Errorf("remove the timing flags, or use: %s", t.Flags())
	}
	return nil
}

// constraints returns the settings that a worker can validate.
func (c *Config) constraints(t constraints.Timing, handlers []constraints.Handler) constraints.Settings {
	s := constraints.Settings{
		Tasks:    constraints.Entity{Lock: constraints.Is("-lock", t.Lock)},
		Worker:   t.Worker(),
		Handlers: handlers,
		Store:    constraints.Store{Skew: constraints.Constant("Cosmos DB clock skew", c.StoreSkew())},
		TaskLife: constraints.Constant("the task lifetime", execution.TaskLifetime),
	}
	s.Worker.MaxAttempts = constraints.Is("-max-attempts", c.MaxAttempts)
	if c.MaxDelivery != 0 {
		s.Tasks.MaxDelivery = constraints.Is("-max-delivery", c.MaxDelivery)
	}
	return s
}

// declarations returns the handler settings that package constraints validates, such as timeouts and retry limits,
// sorted by task type.
func declarations(handlers map[string]*handler.Handler) (all []constraints.Handler) {
	var versions []*handler.Handler
	for _, taskType := range slices.Sorted(maps.Keys(handlers)) {
		versions = append(versions, handlers[taskType].Versions()...)
	}
	for _, h := range versions {
		repeatsWithoutKey := slices.ContainsFunc(h.Steps, func(s handler.Step) bool { return s.AtLeastOnce || s.ReadOnly })
		all = append(all, constraints.Handler{
			Type: h.Type, Keyed: h.Idempotent(), AtLeastOnce: repeatsWithoutKey, DefaultAttempts: !h.Retry.Declared,
			Call:       constraints.Is(h.Type+" request.timeout", h.Timeout()),
			Calls:      constraints.Constant(h.Type+" steps", max(len(h.Steps), 1)),
			KeyWindow:  constraints.Is(h.Type+" idempotency.window", h.KeyWindow()),
			Attempts:   constraints.Is(h.Type+" retry.attempts", h.Retry.Attempts),
			BackoffMax: constraints.Is(h.Type+" retry.backoff", h.Retry.BackoffMax),
			Result:     constraints.Constant("the stored result size", claim.MaxValuePerStep(h)),
		})
	}
	return all
}
