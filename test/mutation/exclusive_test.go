package mutation

const (
	freeTest      = "core/exclusive.TestFree_FollowsTheHoldersClaim"
	delayTest     = "core/exclusive.TestCancelDelay_CoversWhatMayStillAct"
	keysModelTest = "../test/model.TestExclusive_HoldsInEveryInterleaving"
	readModelTest = "../test/model.TestExclusive_ReadStaysValidInEveryInterleaving"
)

// exclusiveMutants break the invariants of package exclusive.
var exclusiveMutants = []mutant{
	{
		"X1", "a holder does not write its item again", "core/exclusive/keys.go",
		`item.ETag, err = k.Store.Write(ctx, key, item)`, `if item.ETag == "" || item.Since.Equal(now) { item.ETag, err = k.Store.Write(ctx, key, item) }`,
		keysModelTest,
	},
	{
		"X1", "the item is replaced unconditionally", "azure/cosmos/request.go",
		`IfMatchEtag: new(azcore.ETag(unchanged))`, `IfMatchEtag: (*azcore.ETag)(nil)`,
		"azure/cosmos.TestExclusiveKeys_WritesAreConditional",
	},
	{
		"X2", "the holder's claim is read from a replica", "core/exclusive/keys.go",
		`k.Claims.StoredOnPrimary(ctx, item.Holder)`, `k.Claims.ReadStored(ctx, item.Holder)`,
		keysModelTest,
	},
	{
		"X2", "the item is read from a replica", "core/exclusive/keys.go",
		`k.Store.Read(ctx, key, true)`, `k.Store.Read(ctx, key, false)`,
		keysModelTest,
	},
	{
		"X3", "a missing claim keeps the key", "core/exclusive/rules.go",
		`if holder == nil || holder.Claim.Exclusion.Key != key {`, `if holder == nil { return false }; if holder.Claim.Exclusion.Key != key {`,
		freeTest,
	},
	{
		"X3", "a claim with another key keeps the old one", "core/exclusive/rules.go",
		`holder.Claim.Exclusion.Key != key`, `holder.Claim.Exclusion.Key == ""`,
		freeTest,
	},
	{
		"X3", "a completed task keeps its key", "core/exclusive/rules.go",
		`case claim.StatusCompleted:`, `case "":`,
		freeTest,
	},
	{
		"X3", "an expired lease frees the key", "core/exclusive/rules.go",
		`return false`, `return holder.Age > time.Duration(c.LeaseSeconds)*time.Second`,
		freeTest,
	},
	{
		"X3", "a failure without an effect keeps the key", "core/exclusive/rules.go",
		`!c.HalfDone()`, `c.Effect() == "compensated"`,
		freeTest,
	},
	{
		"X3", "a compensated failure keeps the key", "core/exclusive/rules.go",
		`!c.HalfDone()`, `c.Effect() == "none"`,
		freeTest,
	},
	{
		"X3", "a partial effect frees the key", "core/exclusive/rules.go",
		`!c.HalfDone()`, `c.Effect() != "unknown"`,
		freeTest,
	},
	{
		"X3", "an unknown effect frees the key", "core/exclusive/rules.go",
		`!c.HalfDone()`, `c.Effect() != "partial"`,
		freeTest,
	},
	{
		"X3", "a cancel frees the key at once", "core/exclusive/rules.go",
		`c.CancelDelay(holder.Age) <= 0`, `true`,
		freeTest,
	},
	{
		"X3", "an operation ends while its claim is idle", "core/claim/exclusive.go",
		`|| c.Pending.Accepted != nil`, ``,
		delayTest,
	},
	{
		"X3", "a cancel overlooks open children", "core/claim/exclusive.go",
		`c.Children.Open > 0 ||`, ``,
		delayTest,
	},
	{
		"X3", "an erase removes the key", "core/claim/erase.go",
		`c.erasedExclusion(age)`, `Exclusion{}`,
		keysModelTest,
	},
	{
		"X4", "a half-done task deletes its item", "core/exclusive/keys.go",
		`!Free(key, &claim.Stored{Claim: ended})`, `ended.Status == claim.StatusInProgress`,
		"core/exclusive.TestLeave_DeletesOnlyItsOwnFreeItem",
	},
	{
		"X4", "an attempt deletes a later version of the item", "core/exclusive/keys.go",
		`err := k.Store.Delete(ctx, key, item.ETag)`, `item, _ = k.Store.Read(ctx, key, true); err := k.Store.Delete(ctx, key, item.ETag)`,
		"core/exclusive.TestLeave_DeletesOnlyItsOwnFreeItem",
	},
	{
		"X5", "a worker without the option ignores the claim's key", "core/exclusive/turn.go",
		`case c.Exclusion.Key == "":`, `case c.Exclusion.Key == "" || !t.declared():`,
		keysModelTest,
	},
	{
		"X5", "a task without a key continues after its pending step", "core/worker/exclusive.go",
		`g.turn.Bars(step)`, `""`,
		keysModelTest,
	},
	{
		"X5", "a repair keeps the old key", "core/claim/repair.go",
		`Exclusion{}`, `old.Exclusion`,
		"core/claim.TestAcquire_StoresTheExclusiveKey",
	},
	{
		"X6", "a waiter stays in doubt", "core/journal/exclusive.go",
		`j.Pending.Unrecorded = 0`, `j.Pending.Retries = 0`,
		keysModelTest,
	},
	{
		"X6", "the end of a wait does not record that a call may follow", "core/claim/exclusive.go",
		`message.Latest(c.Deadline, deadline)
		c.StartAttempt()`, `message.Latest(c.Deadline, deadline)`,
		"core/claim.TestExclusionWait_IsRefreshedAndEnded",
	},
	{
		"X6", "a waiter's limit spans several holders", "core/exclusive/limit.go",
		`message.Latest(wait.Since, held.Since)`, `wait.Since`,
		keysModelTest,
	},
	{
		"X6", "a backlog has no limit", "core/exclusive/limit.go",
		`last.Before(end)`, `last.IsZero()`,
		keysModelTest,
	},
	{
		"X6", "the replay of an expired waiter continues its wait", "core/exclusive/limit.go",
		`|| replayed ||`, `|| replayed && false ||`,
		keysModelTest,
	},
	{
		"X7", "a replay uses a stale read", "core/claim/replay.go",
		`old.HasStaleRead()`, `false`,
		keysModelTest,
	},
	{
		"X7", "a resubmitted dead letter starts its task again", "core/claim/exclusive.go",
		`!r.Resubmitted && `, ``,
		"core/claim.TestAcquire_StartsOverAfterAStaleRead",
	},
	{
		"X7", "a step is resolved after a stale read", "core/claim/resolve.go",
		`case current.HasStaleRead():`, `case false:`,
		"core/claim.TestResolve_RefusesOneStepAfterAStaleRead",
	},
	{
		"X7", "a read that is passed to Continue is forgotten", "core/journal/exclusive.go",
		`j.Rounds.Payload != "" || `, ``,
		readModelTest,
	},
	{
		"X9", "an expired holder keeps its key", "core/worker/exclusive.go",
		`g.Claims.FreeExpiredKey(ctx, c)`, `nil`,
		keysModelTest,
	},
	{
		"X9", "an expired holder frees its key after a read", "core/claim/exclusive.go",
		` && !c.HasFinishedStep()`, ``,
		readModelTest,
	},
	{
		"X9", "an expiry clears the key of a claim that has changed meanwhile", "core/claim/exclusive.go",
		`if !current.canStartAfresh() {`, `if current == nil {`,
		"core/claim.TestFreeExpiredKey_OnlyBeforeTheTaskHasStarted",
	},
	{
		"X10", "an erase keeps a key that was free", "core/claim/exclusive.go",
		`c.CancelDelay(age) <= 0`, `false`,
		keysModelTest,
	},
	{
		"O1", "the first of a line takes a key that is held", "core/exclusive/order.go",
		`err != nil || !Free(key, holder)`, `err != nil`,
		"../test/order.TestOrdered_KeepsTheOrderOfPostponedTasks",
	},
	{
		"O3", "a task enters only itself", "core/exclusive/order.go",
		`d.enterOriginals(originals)
		if s, err`, `if s, err`,
		"../test/order.TestOrdered_SkipsAMessageThatAnotherConsumerHasTaken",
	},
	{
		"O5", "a task takes a free key although an earlier one waits", "core/exclusive/order.go",
		`s.Blocker, err = k.clearFront(ctx, d, own, now)`, `_, err = k.clearFront(ctx, d, own, now)`,
		"../test/order.TestOrdered_SkipsAMessageThatAnotherConsumerHasTaken",
	},
	{
		"O7", "a resend has only its own place", "core/exclusive/order.go",
		`case own.owns(e):`, `case own.owns(e) && e.Position != own.Position: index++; continue; case own.owns(e):`,
		"../test/order.TestOrdered_GivesAResendThePlaceOfItsOriginal",
	},
	{
		"O8", "an empty peek accounts for all earlier messages", "core/exclusive/source.go",
		`return errUnseen`, `s.cursor.Seq = d.Sequence; return nil`,
		"../test/order.TestOrdered_KeepsTheOrderOfBursts",
	},
	{
		"O10", "a waiter that has ended keeps its place", "core/exclusive/order.go",
		`c.Status == claim.StatusInProgress && c.Exclusion.Key == key`, `c.Status != claim.StatusCompleted && c.Exclusion.Key == key`,
		"../test/order.TestOrdered_SkipsTasksThatHaveEnded",
	},
	{
		"O2", "a worker enters only the messages that it has received", "core/exclusive/source.go",
		`s.note(p.page[0])`, `s.ahead[next] = nil`,
		"../test/order.TestOrdered_SkipsAMessageThatAnotherConsumerHasTaken",
	},
	{
		"O4", "a postponed original leaves without a place", "core/exclusive/order_turn.go",
		`c, err := queue()`, `c, err := claim.Claim{}, error(nil)`,
		"../test/order.TestOrdered_KeepsTheOrderOfPostponedTasks",
	},
	{
		"O4", "a fault of the decoder replaces an original by a copy", "core/exclusive/order_turn.go",
		`k != nil && s.Action == delivery.ScheduleRetry`, `k == nil && s.Action == delivery.ScheduleRetry`,
		"../test/order.TestOrdered_KeepsTheOrderThroughAFaultOfTheDecoder",
	},
	{
		"O9", "each worker spends the whole budget for peeks", "wiring/workersvc/order.go",
		`max(fleet.In(p.peers.own.Namespace).CountOrdering(), 1)`, `min(fleet.In(p.peers.own.Namespace).CountOrdering(), 1)`,
		"../test/order.TestOrdered_LeavesHalfOfTheCredits",
	},
	{
		"O12", "a starting worker ignores the floor", "core/exclusive/floor.go",
		`if loaded {`, `if loaded || true {`,
		"../test/order.TestOrdered_StartingWorkerSkipsScheduledMessages",
	},
	{
		"O12", "a view survives its entity", "core/exclusive/source.go",
		`original && p.Seq <= s.cursor.Seq && p.At > s.cursor.At`, `false`,
		"../test/order.TestOrdered_StartsAgainOnARecreatedQueue",
	},
	{
		"O6", "an entry without a claim is gone", "core/exclusive/order.go",
		`present || err != nil`, `present && err != nil`,
		"../test/order.TestOrdered_SkipsAMessageThatAnotherConsumerHasTaken",
	},
	{
		"O4", "a postponed replay leaves without a place", "core/exclusive/order_turn.go",
		`c.Status == claim.StatusFailed && t.Delivery.OutOfOrder()`, `false`,
		"../test/order.TestOrdered_KeepsTheOrderOfABulkReplay",
	},
	{
		"O13", "a replay takes the key that it had freed", "core/exclusive/order.go",
		`if d.Holder == a.claimID {`, `if false {`,
		"../test/order.TestOrdered_ReplayIgnoresItsOldPlace",
	},
	{
		"O13", "a replay keeps the entry with its former id", "core/exclusive/order_turn.go",
		`a.claimID = c.ID`, `a.claimID = a.Task`,
		"../test/order.TestOrdered_ReplayIgnoresThePlaceOfItsFormerID",
	},
	{
		"O13", "a replay keeps its old entry in a page", "core/exclusive/order.go",
		`at := d.findPage(letter); at >= 0`, `at := d.findPage(letter); false`,
		"../test/order.TestOrdered_ReplayIgnoresItsOldPlace",
	},
	{
		"O13", "a replay gives up a key that it has kept", "core/exclusive/order.go",
		`; Free(key, stored) {`, `; stored != nil {`,
		"../test/order.TestOrdered_ReplayIgnoresItsOldPlace",
	},
	{
		"O11", "a resubmitted dead letter overtakes", "core/exclusive/order_turn.go",
		`return c, LostPlace(c), nil`, `return c, false, nil`,
		"../test/order.TestOrdered_RejectsAResubmitThatCouldOverwrite",
	},
	{
		"X8", "a child takes a key below an ancestor's", "core/exclusive/turn.go",
		`if above != nil {`, `if false {`,
		"../test/library.TestExclusive_RejectsAChildBelowAKey",
	},
}
