package api

import (
	"cmp"

	"oneeffect/internal/orchestrator"
	"oneeffect/internal/orchestrator/catalog"
)

// Options are the dependencies and limits of a Server.
type Options struct {
	catalog.Options
	MaxRequestBytes int // 0: DefaultRequestBytes
	// Missing returns an error if a queue or container does not exist, which fails the readiness probe. It may be nil.
	Missing func() error
}

// Server is the HTTP API of one orchestrator.
type Server struct {
	*catalog.Catalog
	Missing func() error // see Options

	bodies bodyBudget
}

// New returns the HTTP API of an orchestrator. It sets o.Wake, so call it before the orchestrator is used.
func New(o *orchestrator.Orchestrator, options Options) *Server {
	return &Server{catalog.New(o, options.Options), options.Missing, newBodyBudget(cmp.Or(options.MaxRequestBytes, DefaultRequestBytes))}
}
