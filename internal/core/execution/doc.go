// Package execution decides which transition an execution takes next.
//
//	RUNNING ──Completed──▶ COMPLETED
//	   │ └────Failed─────▶ FAILED ──Completed──▶ COMPLETED (recovered)
//	   └──────cancel─────▶ CANCELLED
//
// Each execution is one document, and a transition is one conditional write. The ETag
// from its creation is sent with the task and returned in the completion event, so the
// usual transition needs no read. If that ETag does not match, the caller reads the
// execution before deciding.
//
//	E1  RUNNING to COMPLETED happens once; a second completion with the same result
//	    digest is a no-op and its message is settled.
//	E2  A completion with a different digest is impossible while claim results are
//	    immutable (claim/C2). If one arrives, the state is unchanged and the event is
//	    dead-lettered with its evidence.
//	E3  Completion takes precedence over failure. A failure from an earlier run, or after
//	    completion, changes nothing. A completion after a cancel is recorded, and the
//	    execution stays CANCELLED.
//	E7  A replay starts one more run of a FAILED execution; a second replay is a no-op.
//	    It is rejected if the execution is COMPLETED, CANCELLED or past notAfter. If the
//	    failed run may have had an effect, a replay requires an assertion that it had
//	    none, and must wait until the last call can no longer be running. Alternatively,
//	    the failed step is resolved as applied, without a call, and another run does the
//	    steps after it.
//	E8  Only a RUNNING execution can be cancelled, or a FAILED one by an erase. If that is half done, only
//	    a cancel of that very version ends it. CANCELLED is final.
//	E9  The status of a parent that is not cancelled follows from its children. It is RUNNING
//	    while any child runs, including a replayed one. After that, it is COMPLETED if all
//	    children are, and otherwise FAILED.
//
// Package orchestrator ensures that every execution finishes (E4 to E6).
package execution
