// Package api serves the orchestrator's HTTP API, which openapi.json describes, and the console's, which
// tasks.openapi.json describes. It parses a request, calls a command of package orchestrator, a query of package catalog
// or a method of a source, and writes the result or a problem document.
//
// Start at [Server.Handler] and [Tasks.Handler], which list the routes. Authentication is in package auth, which passes
// on the [Principal].
//
//	O14 A caller without the role Read gets only ids and statuses, unless it has submitted the execution. A rejection
//	    names its cause, which may be a step or a signal, but no payload, result or error text.
package api
