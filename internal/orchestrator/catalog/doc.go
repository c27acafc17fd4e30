// Package catalog lists and describes executions, for the orchestrator's API.
//
//	get  ─▶ execution and claim from Cosmos DB ─▶ tasks.Task
//	list ─▶ in-memory index, which Follow fills from the change feed ─▶ query for older ones
//
// The index, the caches and the long polls are per process and affect only what is displayed, so any number of replicas
// may run.
//
//	O3  The execution list starts with every execution seen on the change feed, newest first, and reports
//	    the age of that data. Its links lead to older executions. The change feed is not read while no
//	    client uses the list. The next request then waits for the list to catch up, which has a limited
//	    cost.
package catalog
