// Package model model-checks the claim protocol. It searches, breadth first, every state that
// two workers, Cosmos DB, the queue, the downstream and the orchestrator can reach with one
// task. It contains only tests, in these files:
//
//	record        a claim reduced to the fields that decisions depend on
//	state         everything that the next step can depend on, in about a hundred bytes
//	worker, call  acquire, write, read back, call, poll, look up
//	environment   publish, schedule a retry, settle; expiries, late writes and late requests
//	orchestrator  the execution's unsent mark, the outbox, events, the reconciler and operator actions
//	rules         the product's own functions, cached by input: claim.Acquire, Examine, Cancel,
//	              Discard, Resolve, ReadBack, AcquiredBy and a lease's writes; execution.Next, Replay,
//	              Cancel, Resolve and Continue
//	explore       the search and the invariants
//	repair        a second run with another payload, or from another tool
//	ifnotfound    a second run that depends on a lookup
//	ruleout       a transaction that proves that no earlier call was applied
//	conflict      a 409 that a second call must confirm, and a non-idempotent call that waits after a 429
//	mutants       broken rules that the search must catch
//	workflow_*    a second search, described under Workflows
//	lease         a third, described under Leases
//	former        a fourth, described under Former ids
//	queue*        a fifth, described under Existing queues
//	children*     a search that is described under Children
//	value         a sixth, described under Large results
//	exclusive*    a search that is described under Exclusive keys
//	order         a search that is described under Ordered keys
//	keep*         a search that is described under Markers
//
// # Invariants
//
// In every state:
//
//   - No step has a second effect, and no execution has two results. The at-least-once calls of a step count as one effect.
//   - Every acquisition has a larger fence, and a completed claim never changes.
//   - No execution is FAILED while its claim is COMPLETED, except between the two writes of
//     an operator's resolve.
//   - An unfinished task is in a message or in the outbox, or its execution is marked as unsent.
//   - No call is authorised after a cancel.
//   - If the claim reports the effect "none" or "partial", the downstream has applied no more than that.
//   - A task that has had an effect continues even if its message expires.
//   - If a replay is offered as safe, a worker with a matching handler makes its call or poll.
//   - A COMPLETED claim has the effect of every step, even after a repeated or interrupted resolve.
//   - A payload is replaced only while the task has no effect and no request in flight. No later call
//     uses the old payload.
//
// From every state in which both workers are idle, either handler version can finish the task
// alone if no further fault occurs.
//
// # Faults and other steps
//
//   - A process crashes at any point, or pauses and stops trusting its lease.
//   - A write is not applied, loses its response, or lands after the read-back or never.
//   - A read comes from a replica that lags by one version, regardless of session tokens.
//   - A request is lost, late or rejected, or gets no response. An accepted operation, a poll or
//     a lookup fails or is postponed. A lease is renewed during a call.
//   - A call with a key gets a 409, from the downstream or for a gateway's repeat of a request that is applied.
//     A gateway does not also repeat the call that asks again.
//   - A scheduled retry, a settlement or a publication is lost or half done. A task is sent twice,
//     or an event is delivered twice. A dead letter is examined or removed.
//   - An orchestrator sends a task, and then crashes or clears its unsent mark at any later time.
//   - The reconciler examines the claim, possibly from a stale read, and possibly followed by a
//     crash or a late write.
//   - An operator cancels (a task or its parent), replays (with the same key, a new key, or if not found) or resolves.
//   - An operator records a discard in the claim, although the task still has a message.
//   - An operator records or clears a queued replay in the claim, while a worker may be acquiring it.
//   - A lock, a lease, a message or the key window expires; notBefore or notAfter passes.
//
// # Limits
//
//   - -faults limits the faults, operator actions and long waits on one path. Every mutant is
//     caught with at most three, and most with one or two.
//   - -deliveries limits the deliveries to each worker. A worker that crashes and restarts with
//     new nonces stands in for a third process.
//   - There are at most three messages at once, two deliveries of a message before it is
//     dead-lettered, two runs, and one resend by the reconciler in addition to the outbox relay's sends.
//     The liveness check is not limited in this way.
//   - A process handles one delivery of a task at a time, as claim.Manager enforces.
//   - A process has one late write at a time. A second write by the same owner has the same
//     condition, so at most one of them can land.
//   - Read, decide and write are one step, because the write's condition detects any change in
//     between. A write on a stale version never lands, so versions need no numbers.
//   - Times are only ordered, not measured. A holder stops trusting its lease before the lease
//     expires (claim/C5). A request is in flight for less than the key window's margin and the
//     wait before an operator acts. Neither the model nor the protocol covers a process that
//     stalls for longer between its last lease check and its request.
//   - Operators assert that nothing was applied only if every effect has its result in the claim.
//     Such a replay also waits for calls in flight, except in one mutant.
//   - A repair or a resubmit is explored separately, with two deliveries and at most two faults.
//     The model has no false assertions, so package claim tests that an assertion does not allow a repair.
//   - A signal or cancel request restarts the lease. That only adds paths,
//     because the lease can expire again at once. The search for leases checks claim/C23.
//   - The deadline for waiting out an outage is omitted: it fails a task as exhausted attempts do.
//
// # Workflows
//
// A workflow's worker is not modelled. The search runs worker.Worker.Handle itself, and chooses
// the response to each of its reads, writes and calls. The relay, the reconciler and the operator
// are claim.Signal, Examine, Cancel and Resolve. In every state:
//
//   - No step or compensation has a second effect, and no recorded result is lost.
//   - Before a step is called, the claim names it as pending and has every earlier result (claim/C16).
//   - No compensation is called while an effect is unrecorded, and no step is applied after
//     a compensation. A workflow that has compensated never completes (claim/C19).
//   - A stored signal stays stored, reaches the function at most once, and prevents its wait's timeout if
//     it was stored in time. A message is due as soon as the workflow can continue (claim/C17).
//   - Continue removes only the signals that the function has received. If such a signal is sent
//     again, the function does not receive it twice. A step has its own effect in each round that runs
//     it. After a round with an effect, the task's effect is never "none" or "compensated" (claim/C28).
//   - A signal that arrives before its task's message is retained for that task (claim/C29).
//   - Orchestrator.Signal succeeds only if the claim has the signal. If it succeeds before the
//     wait has ended, the wait does not time out, even with a timeout of zero (orchestrator/E10).
//   - The task queue drops a message of an earlier run. An existing queue lets it continue the
//     claim's run. A failed run has its dead letter, or a message that will become it (claim/C24).
//   - On an existing queue, a timer and a wake-up never both become dead letters of one run, and the
//     workflow keeps a message without any reconciler (claim/C27).
//   - A function that guards a change with Patched can continue and finish every workflow that
//     it or its earlier version has started (worker/W10).
//   - A resolve or a corrected value neither repeats nor skips a step. A list of steps completes when
//     its last step is resolved, and accepts a corrected value if no call has an unknown outcome
//     (claim/C15). That also holds for a list that is stored as a workflow.
//   - An unfinished workflow has a message, unless its worker lost the lock and died before it scheduled
//     the next one. The reconciler then resends the task (claim/C18). A claim never expires before
//     the end of its wait.
//   - No call is authorised after a cancel, and the claim's effect agrees with the downstream.
//
// From every state in which both workers are idle, the run can end and the queue can empty.
//
// The faults are those of processes, writes, reads and calls above. A worker may also stall, lose
// its lock and continue; the relay may crash or repeat a signal; and the claim of a waiting
// workflow may be deleted. A signal may arrive at any point, even before the claim exists.
// Deliveries and messages are not limited, and one replay or resolve does not count towards -faults.
//
// Further, smaller searches each add one of the following. These additions do not count towards -faults,
// so those searches allow one fault fewer:
//
//   - A request for a signal cannot write the claim, gets no response or cannot send its wake-up.
//     The request is one step of the model, and is repeated with its key. The other searches accept and
//     store a signal at once.
//   - The reconciler fails a run that is past notAfter.
//   - An existing queue has the task twice, and loses any message but the last.
//   - A task of an existing queue fails, gets its signal, and is replayed.
//   - An operator cancels a task of an existing queue. No call starts after that has succeeded (claim/C32). The
//     request of a worker that has stalled in a call, for longer than its lease, may still arrive.
//   - A call is rejected or loses its response in each of three runs, and an operator corrects a value.
//
// The search omits the execution and its events, polls, background renewals, deadlines and the
// delivery count. A wait lasts an hour or no time, and a worker's clock stands still during a
// delivery. A function has one patch or two rounds, and a listed step has no condition or compensation.
//
// # Leases
//
// This search follows a held claim for seven seconds. In each second, the holder may write, a worker may
// try claim.Acquire, and the orchestrator may run Manager.Signal or Manager.Cancel. Each process reads through
// claim.NewStored. Reads are current, and no write is lost. The search starts from a new claim, and from each claim
// that release 0.3.0 may have stored, whose Claim.HolderWrite is missing or outdated.
// In every state (claim/C23):
//
//   - No process takes a claim over until lease and margin have passed since its holder last wrote.
//   - After that time, a worker does take it over. Only the last write of such a stored claim can postpone that.
//
// # Former ids
//
// Setting -type-from changes the ids of claims. A claim that already exists keeps its former id.
// This search runs worker.Worker.Handle and queues.Source.Signal, and tries every order of their
// requests. A workflow has started before -type-from was set, and is sleeping or waiting. Two signals are
// sent, one after the other. The sender's replica lags, so the sender finds no stored message types.
// The worker may crash before any request.
// Without -deep, a sleeping workflow gets the first signal before the search starts.
// In the end the claim has both signals in order, and the workflow has read them or has a wake-up (claim/C30).
//
// One variant starts with both signals in a placeholder, which is a claim that holds only signals. Two workers
// then continue or start two tasks that both have the signals' message type and key. One worker may crash. Exactly
// one task gets the signals, even if they are sent again.
// Another variant sends a signal while a worker cancels the task, because its resend has completed (worker/W8).
// Two more let one signal reach two claims: by a repeat after -type-from was set, and by two overlapping requests
// while a second task starts. Exactly one task consumes it (claim/C31).
//
// # Children
//
// This search runs worker.Worker.Handle for a parent and its two children, one of which has no idempotency keys. A message
// that was sent may arrive any number of times, or never. The downstream may reject either child. An operator may
// replay, assert, resolve or cancel any of the three, with claim.Manager's Resolve, Stop and StopChildren. That includes
// the resolve of a waiting child, a cancel with an assertion, and a replay that starts successors, which are not rejected.
// The operator may also resolve or cancel a rejected child, and signal the child that has idempotency keys.
// In every state (claim/C36, claim/C37, claim/C38, claim/C41):
//
//   - No child has a second effect, or is sent before its parent has stored that the claims exist.
//   - No child has an effect after RunChildren has returned, and its results agree with the downstream. The exception
//     is a rejected child whose work an operator does later.
//   - Only a replay starts successors, with the same keys, and never after a compensation or for a child that was given
//     up, resolved or signalled. RunChildren then waits again.
//   - The parent's effect is not "none" once a child has an effect.
//   - No child starts a call after its parent is cancelled, unless its worker had stalled.
//   - The family can finish, even if every earlier message of a child is lost. It needs a cancel only if a child's
//     claim was deleted, or a cancel was interrupted.
//
// These count towards -faults, which is at least two with -deep:
//
//   - A read, write, send or call fails, or loses its response.
//   - A worker stalls before any request. It may be taken over, and later crashes or continues as if its lease were valid.
//   - The parent's function stops, or a child's claim is deleted.
//
// One worker stalls at a time. Other deliveries and an operator's actions are atomic, and a delivery has at most one fault.
// So has a path with a signal. Reads are current, every retry is due, and no dead letter or message of the parent is lost. An operator's statement about a
// child is true. No claim is deleted while a stalled worker has lost the parent's claim: its late create would restore
// the child's first version, which could run again. Nor is the claim of a child that an operator has ended before it was sent.
//
// # Existing queues
//
// This search follows a workflow with one step and one wait, for two runs, or three with -deep. An operator may cancel,
// discard, record a repair, note a queued replay or resolve, and a signal may be sent, in every state. These steps are
// claim.Stop, Discard, ChooseRepair, QueueRun and Resolve, and queues.Source.Signal. The search has no queue: each
// of three payloads may arrive at any time and for any run, as a duplicate, a replay, a resubmit or a repair. That
// includes a repair whose message is lost, and one that was never recorded. The holder may die before or after its
// call. Reads are current, and no write is lost. In every state:
//
//   - No call starts after a cancel has succeeded, and no signal is accepted (claim/C32).
//   - No discard changes what runs. Every other step is also applied to a copy of the claim that no discard has
//     written, and has the same result there.
//   - After a repair is recorded, no other payload is called, until a later repair or a resolve (claim/C33). The
//     payload that was chosen last can always start the next run.
//   - A failed task accepts a signal, and its next run reads it, unless a repair follows the signal.
//   - Either write of an erase may come at any time. It keeps the effect, no call follows it, and no step restores
//     data (claim/C35).
//
// Every claim of the search is also restored (claim/C49), meets a worker that has its handler as a previous one (claim/C55),
// and is given a secret, which only an erase may remove (claim/C60).
//
// A second pass starts from the claims that release 0.4.0 may have stored: the run that Claim.NextRepair names has started
// with any payload. The invariants still hold, except that such a run may read a signal that was meant for the repair.
//
// A third pass has one run fewer, and adds queues.Source.Start and claim.Manager.MarkDone in every state. A start may have
// another payload, or miss the claim, as if it had read long before. Its send or write may fail, and the write may lose
// its response. The same invariants hold, and (claim/C42):
//
//   - A start writes the claim only after its send has succeeded, and that message can acquire the claim.
//   - After a start has returned nil, the task has a claim for its payload, or was cancelled or marked before that.
//   - Without a fault, a start fails only if the claim has another payload.
//   - No step is called again after its result was recorded.
//
// # Large results
//
// Two workers acquire or repair one claim, store a value, record it, and start a long wait. Their writes of the claim are
// those of claim.Lease; the item of the value is modelled. A worker may stop after any request, or continue after a
// takeover. One create or extension at a time may land at any later time. Time passes in steps of 15 days, which no
// lease survives. In every state, the value that the claim refers to lasts as long as the claim (claim/C34).
//
// # Exclusive keys
//
// This search runs worker.Worker.Handle for two tasks with one key, and interleaves their requests. Task B has one step.
// Task A has two steps, starts an operation, or is a workflow that reads first. In three more scenarios, A is repaired to
// another key and back, also reaches workers without the option, or has an empty key. In others, it passes its read to
// Continue, starts with a TryStep, or any of its messages may have expired. A may be rejected or reach the
// deadline of its wait. An operator may replay, assert, resolve, cancel or erase it any number of times, the last three
// with claim.Manager. In every state (exclusive/X1 to X7, X9 and X10):
//
//   - No task calls while the other has called and is unfinished, or has failed with a partial or unknown effect.
//   - No task calls while a call or an operation of the other may still act, even after a cancel or an erase.
//   - A worker with the option calls at most one step of a claim without a key in each attempt, and none if the key is empty.
//   - No task continues from a read that the other task has outdated.
//   - A task that has done nothing has no key once its expired message is dead-lettered, and no erase blocks a free key.
//   - A task that is rejected after only a TryStep frees its key without an operator, and never calls again (worker/W22).
//   - No erase cancels a half-done task. An erase by label removes the labels in a later write.
//   - A claim never denies a call that its task has made, and a waiter is never in doubt.
//   - A waiter fails if and only if it has waited its limit for one holder, or a day in all since its last replay. Time
//     is not part of a state: in one scenario, each late delivery also comes behind a new holder, after a day, and as a replay.
//   - Both tasks can end their runs without a deadline. They need a cancel only after a partial or unknown effect.
//
// A path has at most one of these faults:
//
//   - A worker crashes, or stalls until its lease has expired. It may then continue, but makes no call (claim/C5).
//   - A request is refused or gets no response. A write or delete of the item may then land at any later time.
//   - A read that is not from the primary replica misses the holder's claim, or finds any version of the item.
//   - A claim that is not in progress is deleted, or one without an unknown effect is erased. Only the scenarios with an
//     operation or a repair erase or delete claims.
//
// Two deliveries run at once. With -deep, one search allows two faults, one lets B fail too, and one has three deliveries.
// A delivery is atomic until it has acquired the claim, and so is a call with the write of its outcome.
// A call ends within the replay delay, and so does an operation once its task is cancelled, or if no claim records it.
// The search omits children, compensations and the lines in which waiters are parked.
//
// # Ordered keys
//
// This search is over the rules of a line, not over the product's code, which test/sim runs. Three messages have one
// ordered key. Two workers receive any of them at any time, make one request per move, and may crash between any two.
// The first message may expire. In three scenarios, its task is rejected or fails as a waiter. Its dead letter then returns
// unmarked, or an operator replays it out of order, before or after the other task's message. The first message may still be
// there when it is replayed. No task calls after that of a later message, and from every state all messages can be settled.
//
// A dead letter does not return unmarked between a worker's peek at its message and that worker's write. Lines have no pages.
//
// # Markers
//
// This search tries every order of the requests of claim.Manager.Upkeep and one other process. The sweep reads its claim
// first, so that claim may be outdated, and it may crash before any later request. The other process is a second sweep,
// worker.Worker.Handle with a resend or a replay, or an operator who records a replay or a discard, cancels, erases or
// signals. The task is a workflow with an attachment, two effects and a compensation. Its claim is older than -keep, and is
// completed, cancelled, half-done, discarded, compensated, unfinished, without an effect, or a marker. Two cases are also
// older than -forget, and one is a younger claim of release 0.8.0. In every state (claim/C45 to C48):
//
//   - No step is applied twice, although the downstream has expired its idempotency keys. Only -forget allows that.
//   - A marker is COMPLETED or CANCELLED, and has the true effect, no data and no attachment. No write restores data.
//   - A sweep does not end a half-done task, unless it was discarded and has had no dead letter or replay since.
//   - A sweep overwrites no run that a worker has acquired, and deletes no attachment of a task that can still run.
//   - An outdated sweep does not change the claim of a new task with the same key.
//
// After each race, two months pass. Later sweeps must then have removed the data, a resend must repeat nothing, and a
// replay must complete a half-done task. With -deep, a worker and an operator race at once with a sweep that deletes no claim.
//
// Reads are current, no write is lost or late, and only the sweep crashes. A call is atomic with the request before it.
// The search omits children, repairs, resolves, waits and the queries of package sweeper.
//
// `make model` explores more than `go test` does.
package model
