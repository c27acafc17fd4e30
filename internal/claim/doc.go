// Package claim decides which worker may run a task. A lease lets another worker
// take over from a dead one, and a fencing token rejects a stalled worker's writes.
//
// A claim is IN_PROGRESS until it is COMPLETED, FAILED or CANCELLED. IN_PROGRESS covers a claim that
// a worker holds, one that is released until a retry, a timer or a signal, and one that an operator has
// replayed or repaired. docs/internals/architecture.md#the-states-of-a-claim has the state diagram, and
// [Document] explains every stored field.
//
// Each task has one claim, which also stores its journal. Every write is conditional on
// the claim's ETag. The functions Acquire, Examine, Cancel and Resolve are pure decisions;
// Manager and Lease carry them out.
//
//	C1   A claim has at most one holder with a valid lease. Work that outlives its
//	     lease is stopped by C5 and, as a last resort, by the idempotency key.
//	C2   A completed claim is never acquired again, and its result never changes.
//	C3   While the claim exists, every attempt has a larger fence than the one before it.
//	C4   Only the newest holder can complete, fail, renew or release. An earlier
//	     holder's write fails with ErrFenced.
//	C5   A holder stops trusting its lease before another worker may take over. It
//	     trusts the lease minus a margin, counted from before the request was sent, by
//	     the larger of monotonic and wall time. Its context is then cancelled with ErrLost.
//	C6   No worker's clock is compared with another's or with a server's. A lease has
//	     expired when the Date of a response minus the _ts of its document exceeds
//	     lease and margin.
//	C7   The same key with another payload is rejected on every path that reads an
//	     existing claim, apart from repairs (C20, C21).
//	C8   Starts are counted, not failures: a task that kills its worker fails after
//	     MaxStarts starts.
//	C9   After an ambiguous response or a conflict, the holder reads the claim back, and
//	     only the nonce proves that its write was applied. It does nothing until then.
//	C10  Every decision that acquires, fails or reopens a claim is a conditional write.
//	     Decisions without a write are monotone, so a stale read cannot make them wrong.
//	C11  A claim is acquired only by a worker that declares, unchanged, every step that
//	     was or may have been applied. A resolved step needs only its name. A replay that
//	     meets another handler fails at once. A task that waits for its previous handler is
//	     not resent while its message keeps returning.
//	C12  After a cancel, no call is authorised. The holder is not fenced, and may record
//	     the result of the one call that was authorised before. A failed claim stays
//	     failed, and no later run acquires it.
//	C13  The effect is none or partial only if no call of the pending step was or can
//	     still be applied.
//	C14  A replay that is reported as safe acquires the claim and may call, unless the
//	     handler has changed (C11). The idempotency key changes only on request, when the
//	     effect is none or partial, or an operator asserts that the step was not applied.
//	C15  A resolve stores the result of the failed step, once. It completes the claim only
//	     if that step is the last, or the operator states that all were applied. A repeated
//	     resolve never resolves another step.
//	C16  A workflow calls a step only after a confirmed write has stored every earlier result and
//	     named that step as pending. A function that differs from the journal makes no call.
//	C17  A signal is stored once, and at most one wait consumes it. A workflow never waits for
//	     a stored signal unless a wake-up or a poll is due, or the relay or a failed sender still owes one.
//	     A wait times out only after a write has shown that no signal was stored in time.
//	C18  A workflow's message is dropped only if another acquired the claim last, and the claim waits,
//	     or has failed under the message that was due. If that one's worker lost its lock and died before it scheduled the
//	     retry, the reconciler resends the task. The claim outlasts its last timer, and a message
//	     that continues a workflow never starts it again.
//	C19  A compensation starts only when no earlier call is in doubt. From then on, only
//	     compensations run, and the claim never completes.
//	C20  A claim's payload is replaced only by the write that starts a later run, and only if the
//	     claim has failed and proves that no call of any run was or can still be applied. An assertion
//	     is no proof. That run has an empty journal and idempotency keys that no other payload had.
//	C21  A message whose payload a repair has replaced makes no call. It is dropped, unless it
//	     requests a later run or, on an existing queue, the claim has failed without an effect.
//	C22  A dead letter that another tool resubmits reopens the run that it was marked with, once,
//	     and only if a replay needs no assertion. It never asserts, and never creates the claim.
//	C23  Only the holder extends a lease. A signal or a cancel request notes when the holder
//	     last wrote, and the lease counts from then.
//	C24  A message of an earlier run than its claim never sets the deadline of a later run, nor becomes
//	     a dead letter of its own run. The task queue drops it. On an existing queue it joins the claim's run.
//	C25  A step's key is shown only if a worker has recorded it, or stored its form before the
//	     call. A key that a replay or repair has replaced is never shown for a later call.
//	C26  Unless it is forced, a resolve never stores a non-empty object that sets no field of the
//	     step's recorded example, nor that example itself if it has an empty string.
//	C27  On an existing queue, a wake-up that writes the claim replaces the workflow's other
//	     messages, which are dropped. A message that was dropped never replaces another, so an
//	     unfinished workflow always has one, and a failed one has its dead letter.
//	C28  One write ends a workflow's round. It removes no signal that a wait may still consume, and
//	     leaves none that a wait has consumed. No two rounds share an idempotency key. After a
//	     round with an effect, the task's effect is never none or compensated.
//	C29  A signal that precedes its message on an existing queue waits in a claim without a
//	     fingerprint. The message takes its signals, and is otherwise treated as if no claim existed.
//	C30  A signal reaches a workflow whose claim has a former id. A worker adds the claim to the key index
//	     before it waits for a wake-up, and before it copies the signals stored under the present id.
//	     A sender that has stored a signal there reads the index again. So at least one of them sees the other.
//	     Once they are copied, the signals under the present id expire before the claim does.
package claim
