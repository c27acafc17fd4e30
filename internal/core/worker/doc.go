// Package worker runs each delivery through one sequence, which Worker.Handle shows:
//
//	decode ─▶ gates ─▶ acquire ─▶ run ─▶ record ─▶ publish ─▶ settle
//
// A gate, such as a pause or a limit, decides whether the delivery may run now. It frees what it has taken after record.
//
// Settling is always last, so an unsettled message serves as the outbox. A redelivery
// after a crash follows the same sequence: a completed claim skips the call and
// publishes the same event again. Publishing before completing could announce a result
// that no claim records.
//
// A one-step task that succeeds writes its claim twice: a create without a read, and the completion. A non-idempotent
// step adds a write before its call, and every step but the last adds one after it. If an idempotent call ignores its
// cancellation, the worker records nothing and lets the lease expire. If a worker dies during a call that can neither
// be repeated nor looked up, the task fails.
//
// runStep runs one step, and needs no list of the handler's steps. That list, a journal.Plan, is
// compared with the stored list when the claim is acquired, to detect a changed handler. A
// workflow's Plan has only its pending step, so flow.match detects a changed workflow function.
//
// To wait, the worker schedules a new message. A receiver that cannot schedule one keeps the
// message locked and calls Handle again. Short waits, for a lease that is about to expire, for
// a rate limit or for new children, keep the message locked too. They free its concurrency.Slot.
//
//	D1  A readable task is dead-lettered, and its failure published, only after FAILED for that run
//	    was written to or read from the claim. The order is claim, event, dead letter. The
//	    exceptions are IdempotencyKeyReused, TooOld, MessageExpired, W23 and W24, which may dead-letter a
//	    message without failing its task, and then publish nothing.
//	W1  A non-idempotent call is made at most once, except under W20: only after this holder has
//	    confirmed that callStarted is saved, and only while the lease is valid.
//	W2  An idempotent call is made only within the declared key window, and only while
//	    the lease is valid. A call of any length runs while the lease is renewed.
//	W3  Waiting does not increase the delivery count, and always ends. No retry is scheduled after
//	    notAfter, unless it waits for a lease that is still valid. Consecutive failures back off. A
//	    message that the reconciler has resent does not wait in addition to its original. A worker
//	    may release a message that would wait in place, to leave the task to another worker that may
//	    be able to run it. If the release fails, the worker may abandon the message, but only in the
//	    message's first seven deliveries.
//	W4  Once an accepted operation is saved, its call is not repeated. An error while
//	    polling never counts as "not applied".
//	W5  A lookup completes a step only if it finds the effect. It leads to another call only
//	    in a replay that an operator has requested for that purpose (claim/C39).
//	W6  A stopping worker starts no call. It releases the claim between steps.
//	W7  A task that is still held back at its deadline starts no step. A task that has an effect
//	    close to its deadline, or after it, gets a new deadline. A pause does not count towards the
//	    deadline.
//	W8  If a message has a claim under a former id, which an earlier release or configuration
//	    derived, the task continues under that claim's id and key. If a resend has completed under
//	    the present id, the former claim is cancelled instead, unless it has started its compensations,
//	    or has accepted a signal and has not failed. A former claim that records no work gives
//	    way to a claim with the present id that has the same payload, or had it before a repair.
//	    A claim that was created under -type-from is never a former claim.
//	W9  On an existing queue, no task starts after its message has expired. The task's claim stays
//	    open for a resend or a replay. A task that has or may have an effect continues.
//	W10 A workflow function that guards a change with Patched matches every journal that was written
//	    by itself, by the code from before the change, or by the change without its guard, in any order.
//	W11 A task reaches -max-attempts only after an attempt that ran alone in its process. So
//	    does every takeover from its second interruption on. Waiting to run alone writes no claim.
//	W12 A child calls, or starts children, only within a second of primary reads that found none of
//	    its ancestors stopped. A failed read postpones it. Reads that take longer than that second
//	    are repeated once, and then accepted. The final wait for a fleet rate's token does not count.
//	W13 An at-least-once call gets no key. It is retried and replayed without a key window or an
//	    assertion, except under W18. Its unanswered call stays unknown after a later rejection.
//	W14 One run makes at most as many at-least-once calls of a step that may have been applied as the smaller of
//	    its handler's attempts and 8. A handler that is one such call makes as many as it declares, or 8. An
//	    outage is no excuse, and an interrupted attempt counts.
//	W15 A TryStep is called at most once, and its workflow continues after any outcome. The workflow function
//	    gets that outcome only after a confirmed write has stored it. The step counts as applied, and its
//	    outcome reaches no circuit breaker, tenant or Retry-After.
//	W16 A call that was not applied clears the unknown outcomes of its step's earlier calls only if the handler
//	    reports that none of them was applied, and that none can still be. W19 has the one exception.
//	W17 A message whose claim id may not identify it starts no task, and is not dropped as another message's
//	    duplicate. It is dead-lettered, unless its claim exists under its own MessageId, or it is a retry,
//	    wake-up or replay of an accepted message. While that claim cannot be read, the message waits in place.
//	    The dead letter has the key, and names another message's claim under that id.
//	W18 A 2xx that proves nothing fails an at-least-once call as OutcomeUnknown, so that only a replay with an
//	    assertion repeats it. An operation that was accepted but cannot be polled fails an idempotent call likewise.
//	W19 The first 409 of a call with a key is an unknown outcome, unless it is a stored response or the handler
//	    declares it a rejection. The call is repeated once its timeout has passed, which spends no try and ignores
//	    the deadline. A second 409 is a rejection only if that first one is the step's only doubt.
//	W20 A non-idempotent call is repeated only if its step declares RetryIfNotApplied, and the call has reported
//	    that it was not applied and must wait. It then waits like an idempotent one. Any doubt fails the task.
//	W21 No compensation of a step starts if a child with an effect that remains, or such a descendant, had an
//	    exclusive key. The task fails as partial, and names those children. Once a compensation of that step has
//	    begun, all of them finish.
//	W22 If the function of an exclusive task or a child returns an error, and only TrySteps were applied, the effect
//	    is compensated, and no step runs again. Any other such task is partial, and can be replayed or erased.
//	W23 A message without a claim starts no task if it, or a message that it replaces, was delivered before, and is older
//	    than the moment at which its consumer's workers began to receive from the source, or a restore was accepted.
//	W24 On an existing queue, the retry of a task that is held, or may have had an effect, never creates a claim.
//	W30 A call with a key and an unknown outcome is repeated only at the same place, unless a replay states that the
//	    downstream is the same. In YAML, the place is the URL's host, port and path. In Go, the retry's first request
//	    with a key must have the method, host, path and key of a request that a write has recorded for that call.
//	W35 A call that reports an obstructed key fails its task as OutcomeUnknown, and no compensation runs. Only a resolve,
//	    or a replay with an assertion and a new key, continues the task.
package worker
