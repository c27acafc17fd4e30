package mutation

import "slices"

// table is every broken variant: what is changed, and who notices.
var table = slices.Concat(ofWork, ofHTTPCalls, ofYAMLHandlers, ofOutcomes, ofExecutions, ofReceipts, ofEvidence, ofDisk)

// ofWork are the variants of what workers promise.
var ofWork = []variant{
	{
		"C1", "a lease that stands is taken over", "claim/acquire.go",
		`case old.leased(age, p):`, `case old.leased(age, p) && age < 0:`,
		"claim.TestManager_LeasedClaimIsBusy",
	},
	{
		"C1", "two deliveries in one process share the claim", "claim/manager.go",
		`if other := m.enter(req.ID); other != nil {`, `if other := m.enter(req.ID); other != nil && false {`,
		"claim.TestManager_DuplicateInProcessIsBusy",
	},
	{
		"C2", "a completed claim is granted again", "claim/acquire.go",
		`case old.Status == StatusCompleted:`, `case old.Status == StatusCompleted && req.Run > 1:`,
		"claim.TestManager_CompletedClaimNeverChanges",
	},
	{
		"C2", "a completed claim is renewed", "claim/write.go",
		`if l.claim.Status != StatusInProgress || l.claim.Released || l.ctx.Err() != nil {`, `if l.ctx.Err() != nil {`,
		"claim.TestLease_FinishedClaimIsNotRenewed",
	},
	{
		"C3", "a takeover keeps the fence", "claim/acquire.go",
		`next.Starts++`, `next.Starts, next.Fence = next.Starts+1, max(old.Fence, 1)`,
		"claim.TestManager_TakesOverExpiredLease",
	},
	{
		"C4", "a zombie adopts the grant that it finds", "claim/update.go",
		`current.Status == StatusInProgress && current.Owner == owner && current.Fence == fence`, `current.Status == StatusInProgress`,
		"claim.TestFence_RejectsEveryWriteAfterTakeover",
	},
	{
		"C5", "trust is counted from when the answer came", "claim/write.go",
		`l.adopt(next, etag, sent)`, `l.adopt(next, etag, l.manager.now())`,
		"claim.TestLease_CountsFromBeforeSend",
	},
	{
		"C5", "an owner trusts its lease to the end", "claim/lease.go",
		`return l.manager.Lease - l.manager.OwnerMargin - l.elapsed(l.renewedAt)`, `return l.manager.Lease - l.elapsed(l.renewedAt)`,
		"claim.TestLease_ExpiresBeforeTakeover",
	},
	{
		"C5", "nothing renews a lease", "claim/write.go",
		`	err := l.apply(ctx, func(*Claim) {})
	if l.manager`, `	err := ctx.Err()
	if l.manager`,
		"claim.TestLease_RenewsWhileHeld",
	},
	{
		"C5", "trust that was lost is regained", "claim/write.go",
		`	if l.ctx.Err() != nil {
		return context.Cause(l.ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.ctx, func() { cancel(context.Cause(l.ctx)) })()
	return l.write(ctx, change)`, `	return l.write(ctx, change)`,
		"claim.TestLease_IsNotRevived",
	},
	{
		"C5 C6", "a lease is counted by the monotonic clock alone", "claim/lease.go",
		`return max(r.Monotonic.Sub(earlier.Monotonic), r.Wall.Sub(earlier.Wall))`, `return r.Monotonic.Sub(earlier.Monotonic)`,
		"claim.TestClock_WallJumpNeverExtendsLease",
	},
	{
		"C5 C6", "a lease is counted by the wall clock alone", "claim/lease.go",
		`return max(r.Monotonic.Sub(earlier.Monotonic), r.Wall.Sub(earlier.Wall))`, `return r.Wall.Sub(earlier.Wall)`,
		"claim.TestClock_WallJumpNeverExtendsLease",
	},
	{
		"C6", "a challenger waits for no margin", "claim/claim.go",
		`c.lease() + p.ChallengerMargin`, `c.lease() - p.OwnerMargin`,
		"claim.TestClock_SkewDoesNotMoveExpiry",
	},
	{
		"C7", "another payload passes", "claim/acquire.go",
		`old.Fingerprint != req.Fingerprint`, `old.TaskType != req.TaskType`,
		"claim.TestManager_RejectsOtherPayloadWithoutWrite",
	},
	{
		"C7", "a fingerprint leaves the payload out", "claim/claim.go",
		`slices.Concat([]byte(taskType), []byte{0}, canonicalPayload)`, `slices.Concat([]byte(taskType), []byte{0}, canonicalPayload[:1])`,
		"claim.TestFingerprint_DiffersBetweenTasks",
	},
	{
		"C8", "a takeover counts no start", "claim/acquire.go",
		`	next.Starts++
`, ``,
		"claim.TestAcquire_FailsAfterMaxAttempts",
	},
	{
		"C8", "a release keeps the start", "claim/update.go",
		`c.Starts--`, ``,
		"claim.TestRelease_RefundsStart",
	},
	{
		"C9", "holding the claim is taken for having written", "claim/write.go",
		`case proof == Applied:`, `case proof == Applied, proof == NotYet:`,
		"claim.TestWrite_RetriedIfNotApplied",
	},
	{
		"C9", "a lost answer is taken for a write", "claim/write.go",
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
		"claim.TestStartCall_RequiresConfirmedWrite",
	},
	{
		"C9", "a grant whose answer was lost is somebody's", "claim/manager.go",
		`current != nil && AcquiredBy(current.Claim, a.owner)`, `current != nil && false`,
		"claim.TestAcquire_RecognisesOwnWriteAfterLostResponse",
	},
	{
		"C9", "one owner for all grants of a process", "claim/manager.go",
		`owner: m.Process + "/" + Nonce()`, `owner: m.Process`,
		"claim.TestAcquire_OrphanedLeaseExpires",
	},
	{
		"C10", "a failure is told before it is written", "claim/acquire.go",
		`State{Kind: Failed, Claim: next}, true`, `State{Kind: Failed, Claim: next}, false`,
		"claim.TestManager_FailsStartedCallOnce",
	},
	{
		"D1", "a failure is told and dead-lettered, and no claim knows", "worker/attempt.go",
		`state, err = a.lease.Fail(ctx, d.Failure)`, `state = claim.State{Kind: claim.Failed, Claim: a.lease.Claim()}; state.Claim.Failure = &d.Failure`,
		"worker.TestAtMostOnce_FirstFailureIsFinal",
	},
	{
		"D1", "a message is settled although its event was not taken", "worker/settle.go",
		`err = a.publish(ctx, state)`, `_ = a.publish(ctx, state)`,
		"worker.TestPublish_RepeatedByNextDelivery",
	},
	{
		"D1", "what says nothing about the execution is told", "worker/settle.go",
		`	case claim.Failed:
		return message.Event{`, `	case claim.Failed, claim.Rejected:
		return message.Event{`,
		"worker.TestEvent_OnlyForCompletedOrFailed",
	},
	{
		"W1", "a keyless call is made without a word in the claim", "worker/step.go",
		`a.lease.StartCall(ctx)`, `error(nil)`,
		"worker.TestAtMostOnce_CallFollowsCallStarted",
	},
	{
		"W1", "a keyless call is made although that word was not proved", "worker/step.go",
		`a.lease.StartCall(ctx); err != nil`, `a.lease.StartCall(ctx); false`,
		"worker.TestAtMostOnce_NoCallWithoutCallStarted",
	},
	{
		"W1", "a keyless call is made again after a failure", "journal/decide.go",
		`if o.Cause != handler.NotSent {`, `if false {`,
		"worker.TestAtMostOnce_FirstFailureIsFinal",
	},
	{
		"W1", "a call that was not made stays announced", "worker/step.go",
		`if why != "" {
		a.withdrawCall`, `if false {
		a.withdrawCall`,
		"worker.TestAtMostOnce_WithdrawnCallIsMadeLater",
	},
	{
		"C8 W3", "a prompt call goes on although the process stops", "worker/invoke.go",
		`defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()`, ``,
		"worker.TestShutdown_CancelsCallAndReleasesClaim",
	},
	{
		"W1", "the result of a keyless step is not kept", "worker/step.go",
		`return a.lease.FinishStep(context.WithoutCancel(ctx), step.Name, message.StepResult{Ref: r.Ref, Value: r.Value})`, `return nil`,
		"worker.TestSteps_TakeoverResumesAtPendingStep",
	},
	{
		"W1 E4", "a run that nobody took makes an earlier one's effect known", "journal/journal.go",
		`return j.Failure.Outcome
`, `return EffectNone
`,
		"claim.TestExamine_PreservesEarlierUnknownEffect",
	},
	{
		"W1", "another version's keyless step is gone on with", "claim/acquire.go",
		`case old.KeyDropped(a.req.Plan):`, `case false:`,
		"worker.TestDeploy_ClaimWithoutAPlan",
	},
	{
		"W1", "a replay calls again without a key although nobody vouches", "claim/acquire.go",
		`!a.req.Asserted && old.InDoubt()`, `false`,
		"worker.TestAtMostOnce_ReplayRequiresAssertion",
	},
	{
		"W2", "a keyed call is made after the downstream may have forgotten", "worker/step.go",
		`a.key.Passed(a.lease.Claim().Pending.FirstCallAt, a.delivery.BrokerNow())`, `false`,
		"worker.TestKeyWindow_SkipsLongerCall",
	},
	{
		"W2", "the fence is in the key", "worker/invoke.go",
		`c.Key = current.Key(current.ID, step.Name)`, `c.Key = message.Key(fmt.Sprint(current.ID, "-", current.Fence), step.Name)`,
		"worker.TestSteps_TakeoverResumesAtPendingStep",
	},
	{
		"W2", "a step that is kept is made again", "worker/step.go",
		`done.Steps[step.Name]; finished {`, `done.Steps[""]; finished {`,
		"worker.TestSteps_FinishedStepIsNotRepeated",
	},
	{
		"W1", "the last step is made again although another version has kept it", "worker/step.go",
		`done.Steps[step.Name]; finished {`, `done.Steps[step.Name]; finished && !last {`,
		"worker.TestSteps_FinishedStepIsNotRepeatedAfterReordering",
	},
	{
		"W2", "a call goes on after its lease", "worker/invoke.go",
		`context.WithCancelCause(a.lease.Context())`, `context.WithCancelCause(context.WithoutCancel(a.lease.Context()))`,
		"worker.TestTakeover_CancelsCallAndDropsResult",
	},
	{
		"W3", "waiting spends a delivery", "worker/settle.go",
		`return a.beforeNotAfter(delivery.RetryAfter(state.Wait))`, `return delivery.Redeliver()`,
		"worker.TestSettlement_CoversEveryState",
	},
	{
		"W3", "what comes to nothing comes back as soon as ever", "worker/settle.go",
		`p.Delay(a.delivery.ConsecutiveFailures)`, `p.Delay(0)`,
		"worker.TestBackoff_GrowsWithConsecutiveFailures",
	},
	{
		"W3", "a downstream may ask for more time than there is", "journal/decide.go",
		`, c.NotAfter.Sub(c.Now))`, `)`,
		"worker.TestRetry_NeverDueAfterNotAfter",
	},
	{
		"W3", "a run is ended by the deadline of an earlier one", "worker/attempt.go",
		`a.task.Run < c.Run`, `false`,
		"worker.TestDeadline_OfEarlierRunIsIgnored",
	},
	{
		"W3", "unknown answers are not counted", "journal/decide.go",
		`j.Pending.Failures+1 >= c.Retry.Attempts`, `false`,
		"worker.TestRetry_AlwaysEnds",
	},
}
