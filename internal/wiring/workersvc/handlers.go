package workersvc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"time"

	"oneeffect/internal/call/httpcall"
	"oneeffect/internal/call/yamlhandler"
	"oneeffect/internal/core/cron"
	"oneeffect/internal/core/handler"
	"oneeffect/internal/decode/jq"
	"oneeffect/internal/wiring/process"
)

// loadHandlers returns the current Go and YAML handlers by task type.
func (c *Config) loadHandlers(loaded yamlhandler.Loaded) (map[string]*handler.Handler, error) {
	var all []*handler.Handler
	for _, h := range c.Handlers {
		all = append(all, h.WithDefaults())
	}
	all = append(all, loaded.Handlers...)
	if len(all)+len(c.Projections) == 0 {
		return nil, errors.New("the worker has no handlers: register one in Go, or set -handlers to a YAML file")
	}
	if c.Instrument != nil {
		for _, h := range all {
			c.Instrument(h)
		}
	}
	return handler.Index(all)
}

// loadYAML loads the handlers file, if there is one, and logs its warnings.
func (c *Config) loadYAML(deps process.Deps) (loaded yamlhandler.Loaded, err error) {
	t := deps.Telemetry
	options := yamlhandler.Options{
		Transport: deps.HTTPTransport, UserAgent: c.ID, Getenv: deps.Getenv, NewCredential: deps.Identity, Orchestrated: !c.Enabled(),
		Propagator: t.Propagator, Tracer: t.Traces.Tracer(httpcall.Scope), Meter: t.Metrics.Meter(httpcall.Scope),
	}
	switch {
	case c.HandlersYAML != nil:
		loaded, err = yamlhandler.Load(cmp.Or(c.HandlersFile, "handlers"), bytes.NewReader(c.HandlersYAML), options)
	case c.HandlersFile != "":
		loaded, err = yamlhandler.LoadFile(c.HandlersFile, options)
	}
	if e, ok := errors.AsType[*os.PathError](err); ok && e.Path == c.HandlersFile {
		err = fmt.Errorf("handlers: %w (set the path with -handlers)", err)
	}
	for _, warning := range loaded.Warnings {
		deps.Log.LogAttrs(context.Background(), slog.LevelWarn, "handlers file has a likely error", slog.String("warning", warning))
	}
	return loaded, err
}

// logSchedules logs the next times of each schedule that the worker runs.
func (s *Service) logSchedules(handlers map[string]*handler.Handler) {
	schedules := s.cfg.schedules(handlers)
	for _, name := range slices.Sorted(maps.Keys(schedules)) {
		own, log := schedules[name], s.deps.Log.With(slog.String("type", name))
		times, err := cron.Parse(own.Expression(), own.Zone)
		if err != nil {
			continue // its runner reports that
		}
		log.LogAttrs(context.Background(), slog.LevelInfo, "schedule loaded", slog.String("cron", own.Expression()), slog.String("zone", own.Zone),
			slog.String("upcoming", times.Upcoming(time.Now()).String()))
	}
}

// jqFallback is a variable so that a test can replace it.
var jqFallback = jq.Fallback

// warnOfFallback logs a warning if the worker may evaluate jq expressions, and package jq runs them without a
// memory limit. That happens if it cannot use gojq's internals to measure an expression's work (see jq.Fallback).
func (s *Service) warnOfFallback() {
	if len(s.yaml.Handlers) == 0 && s.cfg.Key == "" && s.cfg.TypeFrom == "" {
		return
	}
	if err := jqFallback(); err != nil {
		s.deps.Log.LogAttrs(context.Background(), slog.LevelWarn, "jq expressions run without a memory limit", slog.Any("err", err))
	}
}
