// Package claim decides which worker may run a task. A lease lets another worker
// take over from a dead one, and a fencing token rejects a stalled worker's writes.
//
// A claim is IN_PROGRESS until it is COMPLETED, FAILED or CANCELLED. IN_PROGRESS covers a claim that
// a worker holds, one that is released until a retry, a timer or a signal, and one that an operator has
// replayed or repaired. docs/internals/architecture.md#the-states-of-a-claim has the state diagram, and
// [Claim] explains every stored field.
//
// Each task has one claim, which also stores its journal. Every write is conditional on
// the claim's ETag. The functions Acquire, Examine, Cancel, Stop and Resolve are pure decisions;
// Manager and Lease carry them out.
//
//	C1   A claim has at most one holder with a valid lease. Work that outlives its
//	     lease is stopped by C5 and, as a last resort, by the idempotency key.
//	C2   A completed claim is never acquired again, and its result never changes.
//	C3   While the claim exists, every attempt has a larger fence than the one before it.
//	C4   Only the newest holder can complete, fail, renew or release. An earlier
//	     holder's write fails with ErrFenced.
//	C5   A holder stops trusting its lease before another worker may take over. It trusts the lease for
//	     its length minus a margin, counted from before the write was sent. It measures that time by the
//	     monotonic or the wall clock, whichever has advanced more. The lease's context is then cancelled
//	     with ErrLost.
//	C6   No worker's clock is compared with another's or with a server's. A lease has
//	     expired when the Date of a response minus the _ts of its document exceeds
//	     lease and margin.
//	C7   The same key with another payload is rejected on every path that reads an
//	     existing claim, apart from repairs (C20, C21) and a cancelled task of an existing queue (C32).
//	C8   Attempts are counted when they start, not when they fail. So a task that keeps killing its
//	     worker fails after MaxStarts attempts.
//	C9   After an ambiguous response or a conflict, the holder reads the claim back before it does
//	     anything else. Only the nonce, a random id of each write, proves that its write was applied.
//	C10  Every decision that acquires, fails or reopens a claim is a conditional write. A decision that
//	     needs no write stays safe however the claim changes later, so a stale read cannot make it wrong.
//	C11  A worker acquires a claim only if its handler declares, unchanged, every step that was or may
//	     have been applied. For a resolved step, only the name must match. A replay that reaches a
//	     handler without those steps fails at once. The reconciler does not resend a task that waits for
//	     its previous handler, as long as the task's message keeps being delivered.
//	C12  After a cancel, no call is authorised. The holder is not fenced, and may record the result of
//	     the one call that was authorised before. A failed claim stays FAILED, unless a replay of it is
//	     queued: cancelling that replay makes the claim CANCELLED. In both cases, no later run acquires
//	     it.
//	C13  The effect is none or partial only if no call of the pending step was or can
//	     still be applied.
//	C14  A replay that is reported as safe acquires the claim and may call, unless the handler has
//	     changed (C11). The idempotency key changes only if an operator requests that. In addition, the
//	     effect must be none or partial, or the operator must assert that the step was not applied.
//	C15  A resolve stores the result of the failed step, once. It completes the claim only
//	     if that step is the last, or the operator states that all were applied. A repeated
//	     resolve never resolves another step.
//	C16  A workflow calls a step only after a confirmed write has stored every earlier result and named
//	     that step as pending. A workflow function that takes another path than its journal records makes
//	     no call.
//	C17  A signal is stored once, and at most one wait consumes it. If a workflow still waits although
//	     its signal is stored, then a wake-up or a poll of the claim is due, or the wake-up has yet to be
//	     sent: by the outbox relay, or by a sender whose request failed and must be repeated. A wait
//	     times out only after a conditional write has shown that no signal was stored in time.
//	C18  A workflow's message is dropped only if another message acquired the claim last. In addition,
//	     the claim must be waiting, or must have failed under the message that was expected to continue
//	     it. That other message can be lost, if its worker loses the lock and dies before it schedules
//	     the retry. The reconciler then resends the task. The claim outlasts the workflow's last
//	     scheduled message. A message that continues a workflow never starts it from the beginning.
//	C19  A compensation starts only when no earlier call has an unknown outcome. From then on, only
//	     compensations run, and the claim never completes.
//	C20  A repair replaces a claim's payload only in the write that starts a later run. The claim must
//	     have failed, and must prove that no call of any run was or can still be applied. An assertion is
//	     no proof. The new run has an empty journal, and idempotency keys that no other payload had.
//	C21  A message that still has the payload from before a repair makes no call. It is dropped, except
//	     in two cases: it requests a later run, or it is on an existing queue and the claim has failed
//	     without an effect.
//	C22  If another tool resubmits a dead letter, the failed run that the dead letter records is replayed
//	     once, and only if that needs no assertion. A resubmit never counts as an assertion, and never
//	     creates the claim.
//	C23  Only the holder extends a lease. A signal or a cancel request stores the time of the holder's
//	     last write in the claim, and the lease still counts from that time.
//	C24  A message may belong to an earlier run than its claim. Such a message never sets the later run's
//	     deadline, and never becomes a dead letter of the earlier run. On the task queue it is dropped.
//	     On an existing queue it continues the claim's current run.
//	C25  Operators are shown a step's idempotency key only if a worker has recorded the key, or had
//	     stored the key's format before the call. A key that a replay or repair has replaced is never
//	     shown for a later call.
//	C26  A claim may record an example of a step's result. Unless it is forced, a resolve never stores a
//	     non-empty object that sets none of the example's fields. Nor does it store the example itself,
//	     if that contains an empty string.
//	C27  On an existing queue, once a wake-up has written the claim, that wake-up continues the workflow,
//	     and the workflow's other messages are dropped. A message that was dropped never takes over from
//	     another. So an unfinished workflow always has a message, and a failed workflow has its dead
//	     letter.
//	C28  One write ends a workflow's round. It removes no signal that a wait may still consume, and
//	     leaves none that a wait has consumed. No two rounds share an idempotency key. After a
//	     round with an effect, the task's effect is never none or compensated.
//	C29  On an existing queue, a signal may arrive before its task's message. It is then stored in a
//	     placeholder claim, which has no fingerprint. When the message arrives, its task gets the
//	     placeholder's signals, and is otherwise treated as if no claim existed.
//	C30  A signal reaches its workflow even if changed worker settings now derive another claim id from
//	     the key. The key index lists the claims of each key. A worker adds its claim to the index before
//	     it waits for a wake-up, and before it copies the signals that are stored under the new id. A
//	     sender that has stored a signal under the new id reads the index again. So the worker finds the
//	     signal, or the sender finds the claim. If several tasks have the key, the placeholder names
//	     one of them before its signals are copied. A signal leaves the placeholder only after that
//	     task has it.
//	C31  Of the tasks that -type-from gives one type and key, at most one consumes a signal that is sent
//	     to that type and key, even if requests overlap or are repeated within RepeatWindow. Before it
//	     consumes a signal, a worker with the flag creates a record that only one task can own. A worker
//	     without the flag lists its claim in the key index instead, where a later sender finds it.
//	C32  On an existing queue, a cancel succeeds only if the claim is CANCELLED, so no call starts after it.
//	     It waits for a holder, and also ends a failed task, whose failure stays. The cancelled claim
//	     outlasts the task's last timer, and drops every later message, whatever its payload.
//	C33  On an existing queue, a repair is recorded in the claim before it is sent. No other body then starts
//	     the next run, until a later repair replaces the record, or a resolve ends the right to a repair.
//	     Without that record, no edited message repairs a task that has received a signal.
//	C34  A large result is stored before its claim refers to it, and is extended before any write that
//	     would let the unfinished claim outlast it by more than ValueSlack. A step reads the bytes that
//	     were recorded. If they are too large or gone, it sends nothing, and their step never runs again.
//	C35  An erase succeeds only if the claim is COMPLETED or CANCELLED: it cancels a failed task, and rejects
//	     an unfinished one. It also rejects a failed one whose effect is partial or unknown, until that is
//	     cancelled, unless it has applied only TrySteps. The erased claim has none of the task's data, and no
//	     later write restores any.
//	     Its effect, fingerprints and retention stay, so a duplicate makes no call.
//	C36  A parent stores its list of children before it creates their claims, and stores that they exist
//	     before it sends any. No claim of a child is created after that, so no child runs twice. The step
//	     ends only when every child is completed, or cancelled with a known effect. Until then, no resolve,
//	     assertion or new key applies to it.
//	C37  A child cancels itself if it is finally rejected and its effect is none or compensated. No operator
//	     cancels a child that is held or whose effect is unknown, unless its parent is cancelled. A resolve also
//	     completes a waiting child, and an assertion settles the pending call once that can no longer take
//	     effect. Neither applies to a child that is leased, has open children or polls an operation.
//	C38  A replay gives each rejected child without an effect one successor, if the parent has failed directly
//	     after their step, unless that child has a signal, has waited or has continued. The parent stores their
//	     numbers first. They inherit the idempotency keys, unless the replay requests new ones or their type or
//	     payload has changed. Such a change requires that no call of theirs has had an unknown outcome.
//	C39  A replay "if not found" keeps its step's outcome unknown. The holder calls only after a lookup in that run
//	     has succeeded and found nothing, and a confirmed write has stored that. So one replay allows one such call.
//	C40  On an existing queue, the write that starts a payload's first attempt stores the message's id. Every later
//	     attempt gives the handler that id, even if a resend continues the task.
//	C41  A rejected child's claim stores a resolve, a cancel or its successor, whichever comes first. So once its
//	     resolve or cancel has succeeded, no successor does its work, even below the successor of its parent.
//	C42  A start creates a queued claim only after it has sent the task's message, which needs no claim. So a
//	     queued claim proves a send. The create replaces no claim but a placeholder, whose signals it keeps.
//	     A start that finds a claim sends no message for another handler than the claim's.
//	C43  A claim's labels derive from its current payload, and cost no write. A claim without labels gets them
//	     when it is created, acquired, parked or failed. Only a repair replaces them, and an erase removes them.
//	C44  An erase by label cancels a task only in a write which shows that it has those labels, and has failed with
//	     the effect none or compensated, or after only TrySteps. As an exception to C35, the erased claim retains
//	     its labels until its children and messages are gone, so a repeat finds it. Any other erase removes them
//	     at once.
//	C45  On an existing queue, a claim that proves an effect, a mark or the cancel of a known task does not expire. After
//	     -keep, one conditional write replaces a completed or cancelled one with a marker, which has none of the task's
//	     data. A message that meets a marker makes no call. Attachments and children go just before that write.
//	C46  A failed claim is never a marker. One that may have had an effect stays whole, as does an unfinished one. It is
//	     cancelled after -keep only if no replay is queued, and it is compensated, or was discarded and no message of it
//	     has been dead-lettered since.
//	C47  After -forget, a completed or cancelled claim counts as absent. Its children and attachments are deleted
//	     before it is, so a new task with its key never finds them.
//	C48  A worker extends its consumer's claims that would expire although they must last. That keeps their age.
//	C49  After a restore, every unfinished or failed task fails as Restored, unless its Sleep has not ended. No step of it
//	     runs until a replay has an assertion that was made after the restore. No single step can be resolved.
//	C55  A claim stores the version of the handler that has last advanced it, and gets that handler while it is
//	     registered and fits. A new task, round or repaired payload gets the current handler. A claim without a
//	     version gets a previous handler if one fits.
//	C60  A handler gets a claim's secret only after a confirmed write has stored it. The secret never changes, and an erase
//	     or a marker removes it. A worker with package sqltx stores it in the write that acquires the claim.
package claim
