package workersvc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"oneeffect/internal/httpcall"
	"oneeffect/internal/message"
	"oneeffect/internal/process"
	"oneeffect/internal/yamlhandler"
)

// loadHandlers returns the Go and YAML handlers by task type.
func (c *Config) loadHandlers(loaded yamlhandler.Loaded) (map[string]message.Handler, error) {
	fromYAML, err := c.yamlHandlers(loaded)
	if err != nil {
		return nil, err
	}
	handlers := map[string]message.Handler{}
	var errs []error
	for _, h := range slices.Concat(c.Handlers, fromYAML) {
		d := h.Declaration()
		if handlers[d.Type] != nil {
			errs = append(errs, fmt.Errorf("task type %s has more than one handler: remove one", d.Type))
		}
		handlers[d.Type] = h
		errs = append(errs, d.Check())
	}
	if len(handlers)+len(c.Projections) == 0 {
		errs = append(errs, errors.New("the worker has no handlers: register one in Go, or set -handlers to a YAML file"))
	}
	return handlers, errors.Join(errs...)
}

// loadYAML loads the handlers file, if there is one, and logs its warnings.
func (c *Config) loadYAML(deps process.Deps) (loaded yamlhandler.Loaded, err error) {
	t := deps.Telemetry
	options := yamlhandler.Options{
		Transport: deps.HTTPTransport, UserAgent: c.ID, Getenv: deps.Getenv, NewCredential: deps.Identity,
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

// yamlHandlers returns the file's handlers, and the optional Go handlers that it enables.
func (c *Config) yamlHandlers(loaded yamlhandler.Loaded) ([]message.Handler, error) {
	handlers := slices.Clone(loaded.Handlers)
	for _, taskType := range loaded.GoTypes {
		optional := ofType(c.Optional, taskType)
		if n := len(optional) + len(ofType(c.Handlers, taskType)); n != 1 {
			return nil, fmt.Errorf(`%s: %s has "go: true", but %d Go handlers have that type: register one with oneeffect.Handle or in cmd/worker/own.go`, cmp.Or(c.HandlersFile, "handlers"), taskType, n)
		}
		handlers = append(handlers, optional...)
	}
	return handlers, nil
}

func ofType(handlers []message.Handler, taskType string) []message.Handler {
	return slices.DeleteFunc(slices.Clone(handlers), func(h message.Handler) bool { return h.Declaration().Type != taskType })
}
