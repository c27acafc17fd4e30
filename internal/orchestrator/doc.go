// Package orchestrator accepts requests, dispatches them as tasks, and finishes each
// execution when its task's event arrives.
//
//	submit.go      request ─▶ execution and outbox entry, one batch ─▶ send ─▶ delete the entry
//	mark.go        request ─▶ execution marked as unsent ─▶ send ─▶ clear the mark, if the task waits
//	event.go       event ─▶ conditional transition ─▶ update the parent ─▶ settle
//	relay.go       outbox entry left behind ─▶ send ─▶ delete the entry
//	reconciler.go  dead letter, age or failure ─▶ read the claim ─▶ transition, or resend
//	due.go         which running executions the reconciler checks, and in which order
//	command.go     operator's command ─▶ read ─▶ decide ─▶ conditional write
//	erase.go       erase ─▶ cancel if failed, unless half done ─▶ rewrite the claim, then the execution ─▶ remove the messages
//	signal.go      signal ─▶ outbox entry ─▶ write the claim ─▶ wake the workflow ─▶ delete the entry
//
// This package applies the decisions of internal/core/execution (E1 to E3, E7 to E9) and
// internal/core/claim. A crash at any step is repaired by the relay, which sends pending
// outbox entries (E6), by redelivery of the event, or finally by the reconciler, which
// reads the claim (E4, E5). Any number of replicas may run concurrently.
//
//	E4  No execution stays RUNNING forever, or FAILED while its claim is COMPLETED. A dead
//	    letter only makes the reconciler read the claim, even if Service Bus itself
//	    dead-lettered the message. If the claim is finished, the execution finishes with its
//	    result. If the claim is active, nothing changes. Any other claim is marked FAILED
//	    before the execution is, so that no late message can run. A dead letter changes
//	    nothing if it is from an earlier run, or if its reason does not concern the
//	    execution. The reconciler also checks the claims of failed executions.
//	E5  The reconciler reads the claim of an execution that has run for ReconcileAge. A
//	    finished claim finishes the execution, and an active one is left alone.
//	    Otherwise, the execution fails with an unknown outcome if a non-idempotent call
//	    was started, or as too old after notAfter. A task that no worker is running is
//	    resent at doubling intervals. Resends are counted in a separate item, never in
//	    the execution.
//	E6  The task of every created execution is sent at least once, despite any crash. The
//	    execution is written atomically with an outbox entry, or with a mark that its task is
//	    unsent. The entry is deleted only after the task is sent. The mark is cleared only
//	    after the task is sent, or in a write that creates an outbox entry instead.
//	O1  A request with an Idempotency-Key, or an executionId that serves as the key,
//	    creates at most one execution. The response is 201 the first time, 200 with the
//	    same execution afterwards, and 422 for a different payload. The principal is part
//	    of the key.
//	O2  The API returns 201 only after the execution is stored, with its outbox entry or its
//	    unsent mark.
//	O5  With notifications on, every final state is published at least once: it is
//	    written in one batch with an outbox entry.
//	O7  A task with runAt is only ever sent as a scheduled message. If it is cancelled, the
//	    claim that records the cancel outlasts that message.
//	O8  No cancel or completion waits for the notification topic or the task queue. The
//	    relay handles tasks, cancels and notifications independently of each other.
//	O9  A task that finishes promptly costs the orchestrator two writes. A task that waits in
//	    the queue is not sent again, unless its sender crashes or cannot reach Cosmos DB.
//	    While it waits, its execution's ETag stays valid for API callers.
//	E7  A replay writes the execution and an outbox entry in one batch. A second replay is a
//	    no-op. A resolve writes the claim and then the execution. If it is interrupted, a
//	    repeat of the request or the reconciler finishes it. The dead letters of a replayed,
//	    resolved or discarded run are removed, even after a restart.
//	E8  A cancel requires If-Match. It writes the execution with an outbox entry. It succeeds
//	    only once it is recorded in the task's claim or, for a parent, in every child's
//	    claim. The relay finishes an interrupted cancel. A bulk cancel also covers what is
//	    still in the outbox: children that have not started, and interrupted cancels. No
//	    child of a cancelled parent runs again: its replay is rejected, and the cancel in its
//	    claim stops a replay that was already accepted.
//	E10 A signal is accepted only once it is stored in the claim. After an error, the relay
//	    or a repeated request stores it. If the workflow waits for the signal, the signal's
//	    outbox entry is deleted only after the wake-up message is sent.
//	E11 An execution, its payload and its parent are retained for as long as its workflow
//	    lasts. Its messages and replays use the claim's notAfter. The reconciler neither
//	    resends nor fails a workflow that waits. After one check, it skips a workflow for the
//	    rest of a long wait, and it skips a scheduled task until that is due. A signal or a
//	    replay makes it check a skipped workflow again. If many workflows need their first
//	    check, that does not delay the check of a task which becomes due later.
package orchestrator
