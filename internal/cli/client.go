package cli

import (
	"context"
	"errors"
	"net/http"
	"time"

	"oneeffect/client"
)

// api returns a client of the orchestrator. Pass its errors to apiError.
func (a *app) api() (*client.Client, error) {
	o := client.Options{Transport: a.client.Transport}
	if a.audience != "" || a.env.Get(tokenVariable) != "" {
		o.Token = a.bearer
	}
	c, err := client.New(a.orchestrator, o)
	if err != nil {
		return nil, usage(err, "correct --orchestrator-url")
	}
	return c, nil
}

// apiError adds an exit code and a remedy to an error of the client.
func (a *app) apiError(err error) error {
	if p, ok := errors.AsType[*problem](err); ok {
		return p
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		return (&refusal{Type: e.Type, Title: http.StatusText(e.Status), Detail: e.Detail, status: e.Status}).told(a.orchestrator)
	}
	if errors.Is(err, client.ErrUnavailable) || errors.Is(err, context.Canceled) {
		return a.silent(err)
	}
	return failed(err, "check --orchestrator-url, and compare taskctl version with the deployed version")
}

var timeFormats = []string{time.RFC3339}
