// Package tasks defines a task, and what one may do to it, for every front end: the library, the two APIs, the dashboard
// and taskctl. A front end parses a request, calls one method of a [Source], and prints a [Task] or an [Error].
//
//	front end ─▶ Source ─┬─▶ queues       an existing queue or subscription: claims and dead letters
//	                     └─▶ executions   an orchestrator, through its API
//
// Each rule has one place:
//
//	which task a name means, and whether it accepts an action   the adapter
//	whether a replay can repeat an effect                       package deadletter
//	what an operator should do next                             package advice
//	what needs a person in a source                             package overview
//	the status code, exit code or sentinel of a [Kind]          the front end
//
// To add an action, declare its request and result here, and implement it in the adapter. Add it to Source and to the
// contract test in test/contract if both adapters have it.
package tasks
