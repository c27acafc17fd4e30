// Package api serves the HTTP API that openapi.json describes. It parses requests, calls
// the commands of internal/orchestrator, and renders executions and errors.
//
//	write ─▶ parse ─▶ orchestrator command ─▶ View, or problem document
//	get   ─▶ execution and claim from Cosmos DB ─▶ View
//	list  ─▶ in-memory index, which Follow fills from the change feed ─▶ query for older ones
//
// Start at [Server.Handler], which lists the routes. The index, the caches and the long
// polls are per process and affect only what is displayed, so any number of replicas may
// run. Authentication is in internal/operate/auth, which passes on the [Principal].
//
//	O3  The execution list starts with every execution seen on the change feed, newest first, and reports
//	    the age of that data. Its links lead to older executions. The change feed is not read while no
//	    client uses the list. The next request then waits for the list to catch up, which has a limited
//	    cost.
//	O14 A caller without the role Read gets only ids and statuses, unless it has submitted the execution. A rejection
//	    names its cause, which may be a step or a signal, but no payload, result or error text.
package api
