package mutation

import "slices"

// table lists every mutant with the test that must catch it.
var table = slices.Concat(workerMutants, workflowMutants, childMutants, authorityMutants, takeoverMutants, versionMutants, ruleOutMutants, recordedMutants, repairMutants, retentionMutants, identityMutants, valueMutants, httpCallMutants, yamlHandlerMutants, outcomeMutants, tryMutants, executionMutants, receiptMutants, evidenceMutants, diskMutants, cosmosMutants, outgoingMutants, consoleMutants, exclusiveMutants, progressMutants, startMutants)

// workerMutants break the invariants of packages claim and worker.
var workerMutants = []mutant{
	{
		"C1", "a valid lease is taken over", "core/claim/acquire.go",
		`case old.leased(a.age, p):`, `case old.leased(a.age, p) && a.age < 0:`,
		"core/claim.TestManager_LeasedClaimIsBusy",
	},
	{
		"C1", "two deliveries in one process share the claim", "core/claim/manager.go",
		`if other := m.enter(req.ID); other != nil {`, `if other := m.enter(req.ID); other != nil && false {`,
		"core/claim.TestManager_DuplicateInProcessIsBusy",
	},
	{
		"C2", "a completed claim is acquired again", "core/claim/acquire.go",
		`case old.Status == StatusCompleted:`, `case old.Status == StatusCompleted && req.Run > 1:`,
		"core/claim.TestManager_CompletedClaimNeverChanges",
	},
	{
		"C2", "a completed claim is renewed", "core/claim/claim.go",
		`held() bool { return c.Status == StatusInProgress && !c.Released }`, `held() bool { return !c.Released }`,
		"core/claim.TestLease_FinishedClaimIsNotRenewed",
	},
	{
		"C3", "a takeover keeps the fence", "core/claim/acquire.go",
		`next.Starts++`, `next.Starts, next.Fence = next.Starts+1, max(old.Fence, 1)`,
		"core/claim.TestManager_TakesOverExpiredLease",
	},
	{
		"C4", "a stale holder adopts its successor's lease", "core/claim/update.go",
		`current.Status == StatusInProgress && current.Owner == owner && current.Fence == fence`, `current.Status == StatusInProgress`,
		"core/claim.TestFence_RejectsEveryWriteAfterTakeover",
	},
	{
		"C5", "a lease is counted from the response", "core/claim/write.go",
		`l.adopt(next, etag, sent)`, `l.adopt(next, etag, l.manager.now())`,
		"core/claim.TestLease_CountsFromBeforeSend",
	},
	{
		"C5", "a holder trusts its lease without a margin", "core/claim/lease.go",
		`return l.manager.Lease - l.manager.OwnerMargin - l.elapsed(l.renewedAt)`, `return l.manager.Lease - l.elapsed(l.renewedAt)`,
		"core/claim.TestLease_ExpiresBeforeTakeover",
	},
	{
		"C5", "a lease is never renewed", "core/claim/write.go",
		`	err := l.apply(ctx, func(*Claim) {})
	if l.manager`, `	err := ctx.Err()
	if l.manager`,
		"core/claim.TestLease_RenewsWhileHeld",
	},
	{
		"C5", "a lost lease is revived", "core/claim/write.go",
		`	if l.ctx.Err() != nil {
		return context.Cause(l.ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.ctx, func() { cancel(context.Cause(l.ctx)) })()
	return l.write(ctx, change)`, `	return l.write(ctx, change)`,
		"core/claim.TestLease_IsNotRevived",
	},
	{
		"C5 C6", "a lease is counted by the monotonic clock alone", "core/claim/lease.go",
		`return max(r.Monotonic.Sub(earlier.Monotonic), r.Wall.Sub(earlier.Wall))`, `return r.Monotonic.Sub(earlier.Monotonic)`,
		"core/claim.TestClock_WallJumpNeverExtendsLease",
	},
	{
		"C5 C6", "a lease is counted by the wall clock alone", "core/claim/lease.go",
		`return max(r.Monotonic.Sub(earlier.Monotonic), r.Wall.Sub(earlier.Wall))`, `return r.Wall.Sub(earlier.Wall)`,
		"core/claim.TestClock_WallJumpNeverExtendsLease",
	},
	{
		"C6", "a takeover ignores the margin", "core/claim/claim.go",
		`c.lease() + p.ChallengerMargin`, `c.lease() - p.OwnerMargin`,
		"core/claim.TestClock_SkewDoesNotMoveExpiry",
	},
	{
		"C7", "a different payload is accepted", "core/claim/mismatch.go",
		`case !req.hasPayload(old.Fingerprint, old.Digits):`, `case old.TaskType != req.TaskType:`,
		"core/claim.TestManager_RejectsOtherPayloadWithoutWrite",
	},
	{
		"C7", "the fingerprint omits the payload", "core/claim/claim.go",
		`slices.Concat([]byte(taskType), []byte{0}, canonicalPayload)`, `slices.Concat([]byte(taskType), []byte{0}, canonicalPayload[:1])`,
		"core/claim.TestFingerprint_DiffersBetweenTasks",
	},
	{
		"C8", "a takeover does not count as a start", "core/claim/acquire.go",
		`	next.Starts++
`, ``,
		"core/claim.TestAcquire_FailsAfterMaxAttempts",
	},
	{
		"C8", "a release does not refund the start", "core/claim/update.go",
		`c.Starts--`, ``,
		"core/claim.TestRelease_RefundsStart",
	},
	{
		"C9", "holding the claim counts as proof of a write", "core/claim/write.go",
		`case proof == Applied:`, `case proof == Applied, proof == NotYet:`,
		"core/claim.TestWrite_RetriedIfNotApplied",
	},
	{
		"C9", "a lost response counts as an applied write", "core/claim/write.go",
		`		if errors.Is(err, message.ErrRefused) {
			return err
		}
		last = err`, `		if errors.Is(err, message.ErrRefused) {
			return err
		}
		if errors.Is(err, message.ErrUnknown) {
			l.adopt(next, l.etag, sent)
			return nil
		}
		last = err`,
		"core/claim.TestStartCall_RequiresConfirmedWrite",
	},
	{
		"C9", "a worker does not recognise its acquisition after a lost response", "core/claim/acquirer.go",
		`current != nil && AcquiredBy(current.Claim, a.owner)`, `current != nil && false`,
		"core/claim.TestAcquire_RecognisesOwnWriteAfterLostResponse",
	},
	{
		"C9", "all acquisitions of a process share one owner", "core/claim/manager.go",
		`owner: m.Process + "/" + Nonce()`, `owner: m.Process`,
		"core/claim.TestAcquire_OrphanedLeaseExpires",
	},
	{
		"C10", "a failure is published before it is written", "core/claim/acquire.go",
		`State{Kind: Failed, Claim: next}, true`, `State{Kind: Failed, Claim: next}, false`,
		"core/claim.TestManager_FailsStartedCallOnce",
	},
	{
		"D1", "a failure is published and dead-lettered but not stored", "core/worker/attempt.go",
		`state, err = a.lease.Fail(ctx, a.failureOf(d))`, `state = claim.State{Kind: claim.Failed, Claim: a.lease.Claim()}; state.Claim.Failure = &d.Failure`,
		"core/worker.TestAtMostOnce_FirstFailureIsFinal",
	},
	{
		"D1", "a message is settled although publishing its event failed", "core/worker/settle.go",
		`err = a.publish(ctx, state)`, `_ = a.publish(ctx, state)`,
		"core/worker.TestPublish_RepeatedByNextDelivery",
	},
	{
		"D1", "a rejected message publishes a failure", "core/worker/settle.go",
		`	case claim.Failed:
		return message.Event{`, `	case claim.Failed, claim.Rejected:
		return message.Event{`,
		"core/worker.TestEvent_OnlyForCompletedOrFailed",
	},
	{
		"W1", "a non-idempotent call is made without writing callStarted", "core/worker/step.go",
		`a.lease.StartCall(ctx)`, `error(nil)`,
		"core/worker.TestAtMostOnce_CallFollowsCallStarted",
	},
	{
		"W1", "a non-idempotent call is made although callStarted is unconfirmed", "core/worker/step.go",
		`a.lease.StartCall(ctx); err != nil`, `a.lease.StartCall(ctx); false`,
		"core/worker.TestAtMostOnce_NoCallWithoutCallStarted",
	},
	{
		"W1", "a non-idempotent call is repeated after a failure", "core/journal/decide.go",
		`if o.Cause != handler.NotSent && !step.Waits(o) {`, `if false {`,
		"core/worker.TestAtMostOnce_FirstFailureIsFinal",
	},
	{
		"W1", "callStarted stays set after a skipped call", "core/worker/step.go",
		`if why != "" {
		a.withdrawCall`, `if false {
		a.withdrawCall`,
		"core/worker.TestAtMostOnce_WithdrawnCallIsMadeLater",
	},
	{
		"C8 W3", "a call continues although the process stops", "core/worker/invoke.go",
		`defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()`, ``,
		"core/worker.TestShutdown_CancelsCallAndReleasesClaim",
	},
	{
		"W1", "the result of a non-idempotent step is not stored", "core/worker/step.go",
		`return stored, a.lease.FinishStep(ctx, step.Name, stored)`, `return stored, nil`,
		"core/worker.TestSteps_TakeoverResumesAtPendingStep",
	},
	{
		"W1 E4", "a run that never started clears an earlier unknown effect", "core/journal/journal.go",
		`return j.Failure.Outcome
`, `return EffectNone
`,
		"core/claim.TestExamine_PreservesEarlierUnknownEffect",
	},
	{
		"W1", "a handler that dropped a step's key continues the task", "core/claim/acquire.go",
		`case old.KeyDropped(a.req.Plan):`, `case false:`,
		"core/worker.TestDeploy_ClaimWithoutAPlan",
	},
	{
		"W1", "a replay repeats a non-idempotent call without an assertion", "core/claim/acquire.go",
		`!a.req.Asserted && old.InDoubt()`, `false`,
		"core/worker.TestAtMostOnce_ReplayRequiresAssertion",
	},
	{
		"W2", "an idempotent call is made after its key may have expired", "core/worker/step.go",
		`window.Passed(a.lease.Claim().Pending.FirstCallAt, a.delivery.BrokerNow())`, `false`,
		"core/worker.TestKeyWindow_SkipsLongerCall",
	},
	{
		"S17", "the worker's own clock decides the lock duration", "azure/servicebus/lockduration.go",
		`skew = r.ClockSkew()`, `skew = 0`,
		"../test/library.TestKeyWindow_IgnoresTheWorkersClock",
	},
	{
		"W2", "the fence is in the key", "core/worker/invoke.go",
		`c.Key = current.Key(current.ID, step.Name)`, `c.Key = message.Key(fmt.Sprint(current.ID, "-", current.Fence), step.Name)`,
		"core/worker.TestSteps_TakeoverResumesAtPendingStep",
	},
	{
		"W2", "a finished step is repeated", "core/worker/step.go",
		`before.Steps[step.Name]; finished {`, `before.Steps[""]; finished {`,
		"core/worker.TestSteps_FinishedStepIsNotRepeated",
	},
	{
		"W1", "the last step is repeated although another version finished it", "core/worker/step.go",
		`before.Steps[step.Name]; finished {`, `before.Steps[step.Name]; finished && !at.last {`,
		"core/worker.TestSteps_FinishedStepIsNotRepeatedAfterReordering",
	},
	{
		"W2", "a call continues after its lease is lost", "core/worker/invoke.go",
		`context.WithCancelCause(a.lease.Context())`, `context.WithCancelCause(context.WithoutCancel(a.lease.Context()))`,
		"core/worker.TestTakeover_CancelsCallAndDropsResult",
	},
	{
		"W3", "waiting increases the delivery count", "core/worker/settle.go",
		`a.beforeNotAfter(delivery.RetryAfter(a.untilNextPoll(state)))`, `delivery.Redeliver()`,
		"core/worker.TestSettlement_CoversEveryState",
	},
	{
		"W3", "the backoff ignores consecutive failures", "core/worker/settle.go",
		`p.Delay(a.delivery.ConsecutiveFailures)`, `p.Delay(0)`,
		"core/worker.TestBackoff_GrowsWithConsecutiveFailures",
	},
	{
		"W3", "a downstream can delay a retry beyond notAfter", "core/journal/decide.go",
		`, c.NotAfter.Sub(c.Now))`, `)`,
		"core/worker.TestRetry_NeverDueAfterNotAfter",
	},
	{
		"W3", "a run fails at the deadline of an earlier run", "core/claim/deadline.go",
		`message.Latest(deadline, c.Deadline)`, `message.Latest(deadline, deadline)`,
		"core/worker.TestLeftover_OnAnExistingQueueKeepsTheDeadlineOfTheReplay",
	},
	{
		"W3", "unknown outcomes are not counted", "core/journal/decide.go",
		`j.triesLeft(step, c.Retry) <= 1+j.lostTries(step, c.LostLeases)`, `false`,
		"core/worker.TestRetry_AlwaysEnds",
	},
}
