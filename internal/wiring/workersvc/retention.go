package workersvc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"oneeffect/internal/azure/cosmos"
	"oneeffect/internal/core/claim"
	"oneeffect/internal/fleet/sweeper"
)

// checkRetention validates -keep and -forget. Package constraints has the lower limit of -keep.
func (c *Config) checkRetention() error {
	var errs []error
	keep := c.Derive(nil).Keep
	for name, d := range map[string]time.Duration{"-keep": keep, "-forget": c.Forget} {
		if d > claim.MaxKeep {
			errs = append(errs, fmt.Errorf("%s %v: Cosmos DB cannot store more than 60 years (%v): shorten it; without -forget, a key is remembered for good", name, d, claim.MaxKeep))
		}
	}
	if c.Forget == 0 {
		return errors.Join(errs...)
	}
	if !c.Enabled() {
		errs = append(errs, errors.New("-forget requires an existing queue: remove it, because the orchestrator's ids expire with their executions, or set -format"))
	}
	if c.Forget < keep {
		errs = append(errs, fmt.Errorf("-forget %v: must be at least -keep (%v): raise it, or lower -keep", c.Forget, keep))
	}
	for _, o := range c.SQLOutboxes {
		if c.Forget < o.Receipts {
			errs = append(errs, fmt.Errorf("-forget %v: package sqltx retains a step's receipt for %v, so a task that reuses a key would skip its SQL steps: set -forget (Config.Forget) to at least that", c.Forget, o.Receipts))
			break
		}
	}
	return errors.Join(errs...)
}

// sweep applies -keep and -forget to the stored claims until stop is called.
func (s *Service) sweep(ctx context.Context) (stop func()) {
	if len(s.handlers) == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	db := s.conns.Cosmos
	sweeps := &sweeper.Sweeper{
		Store: db.Finder(), Claims: db.Claims(), Consumer: s.setup().Consumer, Keep: s.cfg.Derive(nil).Keep, Forget: s.cfg.Forget,
		Process: s.cfg.ID, Timeout: operatorTimeout, Log: s.deps.Log,
	}
	if len(s.sources) > 0 {
		sweeps.TidyKeys = s.tidyKeys
	}
	var running sync.WaitGroup
	running.Go(func() { sweeps.Run(cosmos.Unmeasured(ctx)) })
	return func() {
		cancel()
		running.Wait()
	}
}
