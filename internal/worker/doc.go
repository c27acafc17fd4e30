// Package worker runs each delivery through one sequence, which Worker.Handle shows:
//
//	decode ─▶ admit ─▶ acquire ─▶ run ─▶ record ─▶ publish ─▶ settle
//
// Settling is always last, so an unsettled message serves as the outbox. A redelivery
// after a crash follows the same sequence: a completed claim skips the call and
// publishes the same event again. Publishing before completing could announce a result
// that no claim records.
//
// A one-step task that succeeds writes its claim twice: a create without a read, and the
// completion. A non-idempotent step adds a write before its call, and every step but the last
// adds one after it. If an idempotent call is stuck, the worker records nothing and lets the
// lease expire. A dead worker's call that can neither be repeated nor looked up fails its task.
//
// The engine runs one step at a time and never reads the list of steps. Acquisition does: it
// compares the handler's journal.Plan with the stored one, to detect a changed handler. A
// workflow's plan is only its pending step, and flow.match detects a changed function.
// handler.Adapt converts the handlers of cmd/worker/own.go.
//
// To wait, the worker schedules a new message. A receiver that cannot schedule one keeps the
// message locked and calls Handle again. Short waits, for a lease that is about to expire or
// for a rate limit, keep the message locked too. They free its concurrency.Slot.
//
//	D1  A readable task is dead-lettered, and its failure published, only after FAILED
//	    for that run was written to or read from the claim: claim, then event, then
//	    dead letter. IdempotencyKeyReused, TooOld and MessageExpired may reject a message
//	    alone, and then publish nothing.
//	W1  A non-idempotent call is made at most once: only after this holder has
//	    confirmed that callStarted is saved, and only while the lease is valid.
//	W2  An idempotent call is made only within the declared key window, and only while
//	    the lease is valid. A call of any length runs while the lease is renewed.
//	W3  Waiting spends no delivery count and always ends. No retry is scheduled after
//	    notAfter, except behind a valid lease, and consecutive failures back off.
//	    A message that the reconciler has resent does not wait in addition to its original.
//	    To leave a task to a worker that may be able to run it, a worker may release a message
//	    that would wait in place. If that fails, it may abandon one, in its first seven deliveries only.
//	W4  Once an accepted operation is saved, its call is not repeated. An error while
//	    polling never counts as "not applied".
//	W5  A lookup completes a step only if it finds the effect, and never leads to
//	    another call.
//	W6  A stopping worker starts no call. It releases the claim between steps.
//	W7  A task that is held back at its deadline starts no step. One that has an effect
//	    late gets a new deadline, and a pause uses up none.
//	W8  A message whose former id has a claim continues that claim, under its id and key,
//	    unless a resend has completed the task under the present id.
//	W9  On an existing queue, no task starts after its message's expiry. One that has or may
//	    have an effect continues. The claim stays open for a resend or a replay.
//	W10 A function that guards a change with Patched matches every journal that it and the code
//	    from before the change have written, in any alternation.
package worker
