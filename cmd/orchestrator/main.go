// Command orchestrator serves the HTTP API and the dashboard, dispatches tasks and
// records their results.
package main

import (
	"oneeffect/internal/wiring/orchestratorsvc"
	"oneeffect/internal/wiring/process"
)

func main() { process.Main("orchestrator", orchestratorsvc.Main) }
