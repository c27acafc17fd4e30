package yamlhandler

import (
	"time"

	"oneeffect/internal/handler"
	"oneeffect/internal/httpcall"
	"oneeffect/internal/jq"
	"oneeffect/internal/message"
)

// Declared is one entry of handlers.yaml, with defaults applied.
type Declared struct {
	Type     string
	Go       bool      // the handler is written in Go, and the other fields are empty
	Requests []Request // one, or one for each step
	Retry    handler.RetryPolicy
	Limits   message.Limits
	Warnings []string // likely errors that do not prevent loading, each with its line
}

// Request is one declared call.
type Request struct {
	Step    string // empty if the task is one call
	Method  string
	URL     string // with variables substituted, and {} in place of each expression
	Results bool   // the body also carries the results of earlier steps
	Timeout time.Duration

	Idempotent bool
	Header     string         // the header that carries the key, if any
	BodyField  string         // JSON pointer to the body field that carries the key, if any
	Scheme     Scheme         // replaces Header and BodyField, if set
	Form       Form           // how the key is written
	KeyWindow  time.Duration  // how long the downstream retains the key
	Statuses   httpcall.Rules // how the downstream marks a running call and a stored response

	Auth   Auth
	TLS    TLS
	Result string // JSON pointer to the result's reference in the response, if any
	Health string // URL that reports whether the downstream is available, if any

	line     int
	digest   string    // see parser.digest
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
