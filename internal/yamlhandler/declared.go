package yamlhandler

import (
	"time"

	"oneeffect/internal/jq"
	"oneeffect/internal/message"
)

// Declared is one entry of handlers.yaml, with defaults applied.
type Declared struct {
	Type       string
	Go         bool      // the handler is written in Go, and the other fields are empty
	Requests   []Request // one, or one for each step
	Attempts   int
	BackoffMin time.Duration
	BackoffMax time.Duration
	Limits     message.Limits
	Warnings   []string // likely errors that do not prevent loading, each with its line
}

// Request is one declared call.
type Request struct {
	Step    string // empty if the task is one call
	Method  string
	URL     string // with variables substituted, and {} in place of each expression
	Results bool   // the body also carries the results of earlier steps
	Timeout time.Duration

	Keyed          bool          // the call is idempotent
	Header         string        // the header that carries the key, if any
	BodyField      string        // JSON pointer to the body field that carries the key, if any
	Scheme         Scheme        // replaces Header and BodyField, if set
	Form           Form          // how the key is written
	Window         time.Duration // how long the downstream retains the key
	InProgress     int           // the status for "the first call is still running", or 0
	ReplayedHeader string        // the header that marks a stored response, if any

	Auth   Auth
	TLS    TLS
	Result string // JSON pointer to the result's reference in the response, if any
	Health string // URL that reports whether the downstream is available, if any

	line     int
	plan     string
	url      *template // nil if URL has no expressions
	headers  []header
	encoding encoding
	body     *jq.Expr // for jsonBody and formBody
	rules    []rule
	poll     *poll
	lookup   *lookup
	secrets  secrets

	inputs []resultInput // one for each earlier step
}

// declaration returns the facts from which the worker derives its retry rules.
func (d Declared) declaration() (message.Declaration, error) {
	steps := make([]message.Step, len(d.Requests))
	for i, r := range d.Requests {
		steps[i] = message.Step{
			Name: r.Step, Keyed: r.Keyed, KeyWindow: r.Window, Timeout: r.Timeout,
			Plan: r.plan, Polls: r.poll != nil, Lookup: r.lookup != nil,
		}
	}
	s := steps[0]
	m := message.Declaration{Type: d.Type, Keyed: s.Keyed, KeyWindow: s.KeyWindow, Timeout: s.Timeout, Plan: s.Plan, Polls: s.Polls, Lookup: s.Lookup}
	if s.Name != "" {
		var err error
		if m, err = message.Stepwise(d.Type, steps...); err != nil {
			return m, err
		}
	}
	m.Attempts, m.BackoffMin, m.BackoffMax, m.Limits = d.Attempts, d.BackoffMin, d.BackoffMax, d.Limits
	m.Prompt = true // requests stop when their context is cancelled
	return m, nil
}
