// Package process provides the type that handlers in cmd/worker/own.go receive.
// Those handlers import it by this path, so the path must not change.
package process

import "oneeffect/internal/process"

// Environment is a list of NAME=value pairs, as returned by os.Environ.
type Environment = process.Environment
