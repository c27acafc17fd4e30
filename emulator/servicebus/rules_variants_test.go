package servicebus_test

import (
	"testing"

	"oneeffect/emulator/broken"
)

// guarded is a broker guarantee, the control switch that disables it, and a test that must then fail.
type guarded struct{ Says, Off, Test string }

// rules lists every guarantee that has a switch. If a guarantee has several tests, each must fail on its own.
//
// Some tested behaviour has no switch, because no single line could disable it: redelivery order within a
// session (its messages are in one heap); credit, drain and reply encodings (package amqp has no switches); and
// the filter and action languages (they are data).
var rules = []guarded{
	{"a message past its time to live is not delivered", "ttl", "TestTTL_ExpiredMessageIsNotDelivered"},
	{"the entity's time to live is a ceiling", "ttl-ceiling", "TestTTL_CappedByEntity"},
	{"locked messages do not expire", "locked-unexpired", "TestTTL_LockedMessageDoesNotExpire"},
	{"deferred messages do not expire", "deferred-unexpired", "TestDefer_IgnoresTTL"},
	{"dead letters do not expire", "dead-letter-unexpired", "TestTTL_DeadLettersDoNotExpire"},
	{"expired messages become dead letters", "dead-letter-expired", "TestTTL_ExpiredMessageIsDeadLettered"},
	{"the broker's dead letters carry reason and description", "dead-letter-reason", "TestDeadLetter_BrokerSetsReasonAndDescription"},
	{"a message is delivered MaxDeliveryCount times", "max-delivery", "TestDeadLetter_AtMaxDeliveryCount"},
	{"failed deliveries are counted", "delivery-count", "TestDeadLetter_AtMaxDeliveryCount"},
	{"the first delivery has count 0 on the wire", "count-from-zero", "TestDeliveryCount_HeaderStartsAtZero"},
	{"abandoning counts", "abandon-counted", "TestAbandon_CountsDeliveryAndSetsProperties"},
	{"releasing does not count", "release-uncounted", "TestDeliveryCount_UnchangedByRelease"},
	{"nothing counts in a dead letter queue", "dead-letter-uncounted", "TestDeliveryCount_UnchangedInDeadLetterQueue"},
	{"a dead letter keeps its count", "dead-letter-count", "TestDeliveryCount_RetainedOnDeadLetter"},
	{"what comes back stands at its old place", "old-place", "TestReceive_RedeliveryPreservesOrder"},
	{"properties larger than the limit make a dead letter", "header-limit", "TestDeadLetter_OnHeaderSizeExceeded"},
	{"abandoning sets properties", "modified-properties", "TestAbandon_CountsDeliveryAndSetsProperties"},
	{"receivers are served in turn", "receivers-in-turn", "TestReceive_LongestWaitingReceiverIsServedFirst"},
	{"receive and delete removes", "receive-and-delete", "TestReceiveAndDelete_RemovesOnDelivery"},

	{"a lock expires and its message is redelivered", "lock-expiry", "TestLock_ExpiryRedeliversAndCounts"},
	{"the expiry of a lock counts", "lock-expiry-counted", "TestLock_ExpiryRedeliversAndCounts"},
	{"renewing extends a lock", "lock-renewal", "TestLock_RenewExtends"},
	{"a stale settlement is refused", "lock-lost", "TestLock_RejectsStaleSettlement"},
	{"locks survive their link", "locks-survive", "TestLock_SurvivesLinkClose"},
	{"locks survive their connection", "locks-survive", "TestLock_SurvivesConnectionClose"},
	{"dead-lettering is answered accepted", "dead-letter-accepted", "TestDeadLetter_AcknowledgedAsAccepted"},
	{"a deferred message is received by its number only", "deferral", "TestDefer_ReceivesOnlyBySequenceNumber"},
	{"a deferred message carries its lock's token", "deferred-lock-token", "TestDefer_DeliveryHasLockToken"},

	{"duplicates are accepted and dropped", "duplicate-detection", "TestDuplicateDetection_AcceptsAndDropsDuplicates"},
	{"a topic drops duplicates before it fans out", "duplicate-detection", "TestDuplicateDetection_PrecedesTopicFanOut"},
	{"scheduled messages are looked at for duplicates", "scheduled-duplicates", "TestDuplicateDetection_CoversScheduledMessages"},
	{"a scheduled message is invisible until its time", "schedule", "TestSchedule_NotDeliveredUntilDue"},
	{"an activated message has the state Active", "activation-state", "TestSchedule_ActivationAssignsNewSequenceNumber"},
	{"an activated message has a new sequence number", "activation-number", "TestSchedule_ActivationAssignsNewSequenceNumber"},
	{"a cancelled message never comes", "cancel-scheduled", "TestSchedule_CancelledMessageIsNotDelivered"},

	{"a session is locked by one", "session-lock", "TestSession_RejectsSecondReceiver"},
	{"a session is free when its receiver has gone", "session-freed", "TestSession_RejectsSecondReceiver"},
	{"sessions take turns", "session-turns", "TestSession_AcceptNextRotates"},
	{"a session's receiver gets no other session's messages", "session-messages", "TestSession_ReceivesOnlyItsOwnMessages"},
	{"a session is not granted to who gave up", "session-withdrawal", "TestSession_NotGrantedAfterClientGivesUp"},
	{"the end of a session's receiver counts nothing", "session-close-uncounted", "TestSession_OnlyLockExpiryCountsDelivery"},
	{"the expiry of a session's lock counts", "session-lock-expiry-counted", "TestSession_OnlyLockExpiryCountsDelivery"},
	{"the lock of a session expires", "lock-expiry", "TestSession_RejectsSettlementAfterLockLoss"},
	{"renewing extends the lock of a session", "lock-renewal", "TestSession_RenewExtendsLock"},
	{"an empty session state is none", "empty-session-state", "TestSession_EmptyStateClearsState"},

	{"a subscription gets what its rules match", "subscription-rules", "TestRule_SubscriptionsReceiveOnlyMatches"},
	{"the action of a rule changes its copy", "rule-actions", "TestRule_ActionChangesOnlyItsCopy"},
	{"a topic fans out", "topic-fan-out", "TestTopic_FansOutToSubscriptions"},
	{"a queue forwards", "auto-forward", "TestForward_SetsEnqueuedSequenceNumber"},
	{"a forwarded message remembers its first number", "enqueued-number", "TestForward_SetsEnqueuedSequenceNumber"},
	{"a message is forwarded four times at most", "hop-limit", "TestForward_LimitedToFourHops"},
	{"dead letters are forwarded", "dead-letter-forward", "TestForward_DeadLettersRetainReason"},

	{"a batch is enqueued whole or not at all", "batch-atomic", "TestSession_MissingIDRejectsWholeBatch"},
	{"the envelope of a batch is no message", "batch-envelope", "TestBatch_ArrivesAsSeparateMessages"},
	{"what is too large is refused", "size-limit", "TestSend_RejectsOversizedMessage"},
	{"a sender learns the largest message", "max-message-size", "TestAttach_AnnouncesMaxMessageSize"},
	{"a full entity refuses", "entity-size", "TestSend_RejectedWhileEntityIsFull"},
	{"an idle queue is deleted", "auto-delete", "TestAutoDelete_IdleQueue"},
	{"an idle topic and an idle subscription are deleted", "auto-delete", "TestAutoDelete_IdleTopicAndSubscription"},
	{"a disabled entity refuses", "entity-status", "TestStatus_DisabledRejectsSendAndReceive"},
	{"annotations that the broker does not know are kept", "foreign-annotations", "TestMessage_HasExactSectionsAndAnnotations"},
	{"a message without an id gets one", "message-id", "TestSend_GeneratesMissingMessageID"},
	{"annotations of the broker are stripped from what is sent", "stripped-annotations", "TestSend_StripsBrokerAnnotations"},
	{"an active message carries no more than it should", "exact-annotations", "TestMessage_HasExactSectionsAndAnnotations"},
	{"peeking shows no locks", "peek-unlocked", "TestPeek_DoesNotLock"},
	{"a peek returns as many messages as it requests", "peek-full", "TestPeek_IsFullAndCurrent"},
	{"a peek shows a message at once", "peek-current", "TestPeek_IsFullAndCurrent"},
	{"the delivery tag is the lock token as a Guid", "delivery-tag", "TestLock_DeliveryTagIsTokenAsGuid"},

	{"$cbs is free again when its session ends", "cbs-freed", "TestCBS_OneConnectionAuthorizesManyEntities"},
	{"$cbs is free again, without the SDK", "cbs-freed", "TestCBS_OneSenderUntilSessionEnds"},
	{"a token for what does not exist is answered 404", "put-token-not-found", "TestAttach_UnknownEntityIsNotFound"},
	{"a token is checked", "auth", "TestAuth_AcceptsOnlyValidSAS"},
	{"a link needs a claim", "claims", "TestAuth_EnforcesKeyRights"},
	{"a change of an entity detaches its links", "change-detaches", "TestUpdate_DetachesLinks"},
	{"a link ends with its token", "token-expiry", "TestAuth_TokenExpiryDetachesLink"},
	{"a connection without a token is closed", "token-expiry", "TestAuth_ClosesConnectionWithoutToken"},
	{"an idle link is detached", "idle-link", "TestIdleTimeout_DetachesLink"},
	{"a connection without links is closed", "idle-connection", "TestIdleTimeout_ClosesConnectionWithoutLinks"},
}

func TestSwitches_MutantsAreCaught(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: make test runs it")
	}
	broken.EveryVariantIsCaught(t, "servicebus", rules)
}

func TestSwitches_EachHasATest(t *testing.T) {
	broken.EverySwitchHasATest(t, "servicebus", rules)
}
