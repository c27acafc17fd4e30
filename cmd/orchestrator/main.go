// Command orchestrator serves the HTTP API and the dashboard, dispatches tasks and
// records their results.
package main

import (
	"oneeffect/internal/process"
	"oneeffect/internal/service/orchestratorsvc"
)

func main() { process.Main("orchestrator", orchestratorsvc.Main) }
