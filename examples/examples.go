// Package examples embeds the example that "oneeffect init" copies. Each subdirectory is a
// complete example that tests run.
package examples

import "embed"

// Quickstart contains the directory quickstart.
//
//go:embed quickstart/*.go
var Quickstart embed.FS
