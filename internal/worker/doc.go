// Package worker runs each delivery through one sequence, which Worker.Handle shows:
//
//	decode ─▶ admit ─▶ acquire ─▶ run ─▶ record ─▶ publish ─▶ settle
//
// Settling is always last, so an unsettled message serves as the outbox. A redelivery
// after a crash follows the same sequence: a completed claim skips the call and
// publishes the same event again. Publishing before completing could announce a result
// that no claim records.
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
package worker
