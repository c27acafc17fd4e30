package mutation

// receiptMutants break receipts, the projector and the sessions that it receives from.
var receiptMutants = []mutant{
	{
		"R1", "two events share a receipt", "core/receipt/receipt.go",
		`sum := sha256.Sum256([]byte(key))`, `sum := sha256.Sum256([]byte(key[:min(len(key), 13)]))`,
		"core/receipt.TestID_IsUniqueAndValid",
	},
	{
		"R2", "the effect is written before the receipt", "core/receipt/recorder.go",
		`		etag, err = r.Store.Apply(ctx, entity, receipt, next, etag)
`, `		effect := receipt
		effect.Key += r.w
		if etag, err = r.Store.Apply(ctx, entity, effect, next, etag); err == nil {
			err = r.Store.Reject(ctx, entity, receipt)
		}
`,
		"core/receipt.TestRecord_ReadsReceiptAfterLostResponse",
	},
	{
		"R3", "an equal version is applied", "core/receipt/receipt.go",
		`e.Version <= current.Version {`, `e.Version < current.Version {`,
		"core/receipt.TestDecide_AppliesOnlyGreaterVersion",
	},
	{
		"R4", "the transport id is part of the receipt's key", "core/receipt/recorder.go",
		`receipt.W, receipt.Delivery, receipt.Trace = r.w, r.delivery.ID, r.delivery.Trace`, `receipt.W, receipt.Delivery, receipt.Trace, receipt.Key = r.w, r.delivery.ID, r.delivery.Trace, receipt.Key+r.delivery.ID`,
		"core/receipt.TestRecord_AppliesOnceUnderAnyTransportID",
	},
	{
		"R5", "different content counts as a duplicate", "core/receipt/receipt.go",
		`case current.Digest != e.Digest || current.Key != e.Key:`, `case current.Key != e.Key:`,
		"core/receipt.TestRecord_ConflictChangesNothing",
	},
	{
		"R6", "any stored receipt counts as the writer's own", "core/receipt/receipt.go",
		`case current.W != w:`, `case current.W == "":`,
		"core/receipt.TestRecord_IdentifiesOwnReceiptByNonce",
	},
	{
		"R7", "the receipt is not read after a write reports it", "core/receipt/recorder.go",
		`r.readReceipt, r.receiptExists = true, true`, `r.readReceipt, r.receiptExists = false, true`,
		"core/receipt.TestRecord_CorrectWithLaggingReplica",
	},
	{
		"R8", "any reservation creates an item", "wiring/inventory/inventory.go",
		`r.Version != 1`, `r.Version < 1`,
		"core/receipt.TestDecide_ReservationCreatesItemOnlyAtVersion1",
	},
	{
		"R8", "a version gap is not recorded", "core/receipt/receipt.go",
		`r.Gap = e.Version - current.Version - 1`, `r.Gap = 0`,
		"core/receipt.TestRecord_StoresGapInNextReceipt",
	},
	{
		"R9", "the oldest waiter goes next, regardless of its version", "core/receipt/locks.go",
		`return cmp.Compare(a.version, b.version)`, `return cmp.Compare(a.version, a.version)`,
		"core/receipt.TestRecord_SerialisesEntityByVersion",
	},
	{
		"R9", "the lock does not pass the item on", "core/receipt/recorder.go",
		`unlock(e.Entity, r.current)`, `unlock(e.Entity, nil)`,
		"core/receipt.TestRecord_SerialisesEntityByVersion",
	},
	{
		"R10", "the receipt of an unversioned event expires", "core/receipt/recorder.go",
		`r.event.Version == Unversioned`, `r.event.Version < Unversioned`,
		"core/receipt.TestRecord_UnversionedReceiptNeverExpires",
	},
	{
		"R11", "a rejection is decided from a lagging replica", "core/receipt/recorder.go",
		`r.Store.Sync(bounded, r.event.Entity)`, `bounded.Err()`,
		"core/receipt.TestRecord_RejectsOnlyFromCurrentData",
	},
	{
		"R11", "a duplicate is rejected by the state that it produced", "core/receipt/recorder.go",
		`r.readReceipt, r.synced = true, true`, `r.synced = true`,
		"core/receipt.TestRecord_RejectsOnlyFromCurrentData",
	},
	{
		"R12", "a former receipt is ignored", "core/receipt/former.go",
		`range r.event.Formers {`, `range r.event.Formers[:0] {`,
		"core/receipt.TestRecord_FindsFormerReceipt",
	},
	{
		"R12", "the item is read after the former receipt", "core/receipt/former.go",
		`len(r.event.Formers) > 0 && r.current == nil`, `false`,
		"core/receipt.TestRecord_FindsFormerReceiptThatLandsLate",
	},
	{
		"R12", "the receipt of another type counts as a former one", "core/receipt/former.go",
		`stored.W == r.w, stored.TypeFrom:`, `stored.W == r.w:`,
		"../test/sim.TestTypeFrom_TakesNoReceiptOfAnotherType",
	},
	{
		"R13", "a repair ignores the present key of its original", "core/receipt/repair.go",
		`present != original {`, `present != original && false {`,
		"../test/sim.TestTypeFrom_AppliesOneFormOfARejectedEvent",
	},
	{
		"R13", "a repair gives another type to an event that has only a former key", "tasks/queues/former_messages.go",
		`return errRetyped`, `return nil`,
		"../test/sim.TestTypeFrom_RepairWithAnotherTypeAppliesOneForm",
	},
	{
		"R13", "a repair is applied without a mark", "core/receipt/repair.go",
		`case free && c.form.samePlace(e.Ref()):`, `case free && !c.form.samePlace(e.Ref()):
			return rec.Record(ctx, e, d)
		case free:`,
		"core/receipt.TestRepair_RaceHasOneWinner",
	},
	{
		"R13", "a repair that was overtaken counts as a duplicate", "core/receipt/repair.go",
		`if decision.Receipt.ReplacedBy != nil &&`, `if false &&`,
		"core/receipt.TestRepair_OvertakenIsUndecided",
	},
	{
		"R13", "a chain follows another event's receipts and marks", "core/receipt/chain.go",
		`return r.Digest == c.form.Digest ||`, `return true ||`,
		"core/receipt.TestRepair_AnyHistoryAppliesEachEventOnce",
	},
	{
		"R13", "a repair's receipt does not name its original", "core/receipt/recorder.go",
		`= r.event.repairOf, int(`, `= nil, int(`,
		"core/receipt.TestRepair_AnyHistoryAppliesEachEventOnce",
	},
	{
		"R13", "an event is moved although the producer may have corrected it", "core/receipt/chain.go",
		`c.marks == nil && (`, `false && (`,
		"core/receipt.TestRepair_RefusedAfterTheProducersCorrection",
	},
	{
		"P1 P3", "a message is completed although its result is unknown", "core/projector/projector.go",
		`delivery.Hold(m.Count + m.ConsecutiveFailures)`, `delivery.Done()`,
		"core/projector.TestHandle_RetriesUnconfirmedWrite",
	},
	{
		"P2", "a conflict is completed", "core/projector/projector.go",
		`case d.Class == receipt.Conflict:
		return`, `case d.Class == "":
		return`,
		"core/projector.TestHandle_DeadLettersWithReason",
	},
	{
		"P3", "an event does not wait for its item", "core/projector/projector.go",
		`d.Retries < d.Count`, `d.Retries < 0`,
		"core/projector.TestHandle_RetriesMissingItemAndOutage",
	},
	{
		"P3", "the wait for an item does not grow after an outage", "core/projector/projector.go",
		`d.Retries < d.Count`, `d.Retries < 1`,
		"core/projector.TestHandle_WaitForMissingItemIsLimited",
	},
	{
		"R3", "broker order replaces the version rule", "core/receipt/receipt.go",
		`e.Version <= current.Version {`, `e.Version == current.Version {`,
		"../test/sim.TestSessions_KeepOrderButNeedVersionRule",
	},
	{
		"S11", "a session's next message is received before the previous one is settled", "azure/servicebus/session.go",
		`			return errUnsettled
`, `			continue
`,
		"azure/servicebus.TestSession_UnsettledMessageIsRedeliveredFirst",
	},
	{
		"S11", "a session is never released", "azure/servicebus/session.go",
		`time.Since(s.accepted) < maxSessionTime`, `maxSessionTime > 0`,
		"azure/servicebus.TestSession_BusyOneYieldsToOthers",
	},
	{
		"S11", "a session is released for a request that no other session answers", "azure/servicebus/session.go",
		`used-int(r.accepting.Load()) > limit`, `used > limit`,
		"fleet/admission.TestFleetRate_IsReachedByFewTasksAndInShortPeriods",
	},
	{
		"S11", "a session's lock is not renewed", "azure/servicebus/session.go",
		`r.renewSession(renewing, s)`, `<-renewing.Done()`,
		"azure/servicebus.TestSession_LockIsRenewed",
	},
	{
		"S13", "a stuck connection keeps its socket", "azure/servicebus/safesdk/client.go",
		`socket != nil {`, `socket == nil {`,
		"azure/servicebus/safesdk.TestBlocked_EveryKindOfCallReturns",
	},
	{
		"S13", "closing a stuck connection counts as a rejection", "azure/watchdog/watchdog.go",
		`err != nil && w.IsStuck()`, `err != nil && !w.IsStuck()`,
		"azure/servicebus/safesdk.TestWatchdog_DoesNotReportARejectionAfterGivingUp",
	},
	{
		"S14", "a link that has failed is used again", "azure/servicebus/safesdk/recovery.go",
		`case u == useShared, in != l.current:`, `case u == useShared, in != nil:`,
		"azure/servicebus.TestRecovery_FailedManagementLinkKeepsTheReceivingLink",
	},
	{
		"S15", "a lock is renewed on a management link that has been idle", "azure/servicebus/safesdk/links.go",
		`managementIdle = 9 * time.Minute`, `managementIdle = 9 * time.Hour`,
		"azure/servicebus.TestRelease_OutlivesAnIdleManagementLink",
	},
	{
		"S14", "a link that keeps failing stays on its connection", "azure/servicebus/safesdk/client.go",
		`f.count >= 2 &&`, `f.count < 0 &&`,
		"azure/servicebus.TestRecovery_FollowsAMovedAlias",
	},
	{
		"S14", "a session whose renewals fail is not accepted again", "azure/servicebus/reaccept.go",
		`s.unconfirmed.Store(safesdk.LinkFailed(err))`, `s.unconfirmed.Store(false)`,
		"azure/servicebus.TestSession_OutlivesItsManagementLink",
	},
	{
		"S14", "a link that closes during a send counts as a rejection", "azure/servicebus/safesdk/recovery.go",
		`return in.closeErr == nil`, `return true`,
		"azure/servicebus.TestSend_TellsADetachFromARejection",
	},
	{
		"S14", "throttling counts as a failure", "azure/servicebus/safesdk/recovery.go",
		`return !Busy(err)`, `return true`,
		"azure/servicebus.TestRecovery_KeepsLinksThatRespond",
	},
	{
		"P4", "the message's id is in the key", "core/projector/projector.go",
		`		decision, err := p.record(`, `		e.Key += d.MessageID
		decision, err := p.record(`,
		"core/projector.TestHandle_IgnoresMessageID",
	},
	{
		"P5", "a signature dated in the future is accepted", "core/projector/signature.go",
		`at.Before(now.Add(-window)) || at.After(now.Add(window))`, `at.Before(now.Add(-window))`,
		"core/projector.TestWebhook_RequiresValidSignature",
	},
	{
		"P5", "an unknown source can authenticate", "core/projector/signature.go",
		`return match && known`, `return match`,
		"core/projector.TestWebhook_RequiresValidSignature",
	},
	{
		"P6", "a conflict is reported as success", "core/projector/webhook.go",
		`case d.Class == receipt.Conflict:`, `case d.Class == "":`,
		"core/projector.TestWebhook_ReusedRequestIDIsConflict",
	},
}
