package workersvc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"oneeffect/internal/downstream"
	"oneeffect/internal/message"
	"oneeffect/internal/process"
)

// loadHandlers returns the Go and YAML handlers by task type.
func (c *Config) loadHandlers(deps process.Deps) (map[string]message.Handler, error) {
	fromYAML, err := c.yamlHandlers(deps)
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

func (c *Config) yamlHandlers(deps process.Deps) ([]message.Handler, error) {
	var source io.Reader = bytes.NewReader(c.HandlersYAML)
	if c.HandlersYAML == nil {
		if c.HandlersFile == "" {
			return nil, nil
		}
		file, err := os.Open(c.HandlersFile)
		if err != nil {
			return nil, fmt.Errorf("handlers: %w (set the path with -handlers)", err)
		}
		defer file.Close()
		source = file
	}
	name := cmp.Or(c.HandlersFile, "handlers")
	declared, err := downstream.ReadHandlers(source, deps.Getenv)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	t := deps.Telemetry
	options := downstream.Options{
		Transport: deps.HTTPTransport, UserAgent: c.ID, Getenv: deps.Getenv,
		Propagator: t.Propagator, Tracer: t.Traces.Tracer("oneeffect/downstream"), Meter: t.Metrics.Meter("oneeffect/downstream"),
	}
	var handlers []message.Handler
	for _, d := range declared {
		if d.Go {
			optional := ofType(c.Optional, d.Type)
			if n := len(optional) + len(ofType(c.Handlers, d.Type)); n != 1 {
				return nil, fmt.Errorf(`%s: %s has "go: true", but %d Go handlers have that type: register one with oneeffect.Handle or in cmd/worker/own.go`, name, d.Type, n)
			}
			handlers = append(handlers, optional...)
			continue
		}
		signsIn := slices.ContainsFunc(d.Requests, func(r downstream.Request) bool { return r.Auth.Scope != "" })
		if signsIn && options.Credential == nil {
			if options.Credential, err = deps.Identity(); err != nil {
				return nil, fmt.Errorf("%s: %s signs in with Entra ID: %w", name, d.Type, err)
			}
		}
		h, err := d.Handler(options)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		handlers = append(handlers, h)
	}
	return handlers, nil
}

func ofType(handlers []message.Handler, taskType string) []message.Handler {
	return slices.DeleteFunc(slices.Clone(handlers), func(h message.Handler) bool { return h.Declaration().Type != taskType })
}
