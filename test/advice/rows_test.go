package advice_test

import (
	"time"

	"oneeffect"
	. "oneeffect/internal/tasks/advice"
)

const completed, cancelled, failed = "COMPLETED", "CANCELLED", "FAILED"

var (
	onQueue        = []source{queue}
	onSubscription = []source{subscription}
	onOrchestrator = []source{orchestrator}
	onBoth         = []source{queue, orchestrator}
)

const (
	wrongID   = `taskctl resolve 7 --step charge --result-ref wrong --value {"id":"wrong"} --reason mistake`
	replayOne = "taskctl dead-letters replay --sequence 1 --reason fixed"
	repairIt  = "taskctl dead-letters replay 7 --payload @FILE --reason fixed"
	discardIt = "taskctl dead-letters discard 7 --reason mistake"
	cancelIt  = "taskctl cancel 7 --reason withdrawn"
)

var rows = []row{
	// A task that has not failed.
	{"awaits a signal", onBoth, story{deploy("charge @approval ship"), placed, follow(AwaitsSignal, Signal)}, completed, "charge ship"},
	{"wake-up lost", onQueue, story{
		deploy("charge @approval ship"), placed, interrupt("taskctl signal 7 approval VALUE", sends), pass(2 * time.Minute), follow(NotWoken, Wake),
	}, completed, "charge ship"},
	{"paused", onBoth, story{deploy("charge ~nap ship"), placed, pause("order"), pass(2 * time.Minute), follow(Paused, Resume)}, completed, "charge ship"},
	{"breaker open", onBoth, story{
		deploy("charge"), step("charge", rejects), placed, step("charge", isBusy), otherPlaced, follow(CauseFixed, Replay, fixed), follow(BreakerOpen, Wait),
	}, completed, "charge"},
	{"tenant held back", onQueue, story{
		with(oneeffect.WithTenant(func(o order) string { return o.To }, 1)), deploy("charge"), step("charge", unauthorised), placed, pass(2 * time.Minute),
		follow(TenantsHeld, Wait, fixed),
	}, completed, "charge"},
	{"behind a backlog", onQueue, story{
		deploy("charge"), step("charge", isBusy), placed, workerStops, overdue, follow(Deferred, Wait, fixed, workerRuns),
	}, completed, "charge"},
	{"previous code restored", onBoth, story{
		deploy("charge ~nap ship"), placed, deploy("charge check ~nap ship"), pass(time.Minute), follow(NoHandler, Deploy, deploy("charge ~nap ship")),
	}, completed, "charge ship"},
	{"change guarded afterwards", onQueue, story{
		deploy("charge check ~nap ship"), placed, deploy("charge ~nap ship"), pass(time.Minute), follow(NoHandler, Deploy, deploy("charge ?check ~nap ship")),
	}, completed, "charge check ship"},
	{"timer lost", onQueue, story{deploy("charge ~nap ship"), placed, loseTimer("order"), overdue, follow(Overdue, Resend)}, completed, "charge ship"},
	{"timer lost after a repair", onQueue, story{
		deploy("charge ~nap ship"), orderTo("nowhere"), run(repairIt), loseTimer("order"), overdue, follow(Overdue, ResendRepaired),
	}, completed, "charge:office ship:office"},
	{"timer lost and discarded", onQueue, story{
		deploy("charge ~nap ship"), placed, loseTimer("order"), overdue, run("taskctl dead-letters discard --key 7 --reason mistake"), follow(Discarded, Resend),
	}, completed, "charge ship"},
	{"retrying, done by hand", onQueue, story{
		deploy("charge"), step("charge", isBusy), placed, follow(NotWanted, Cancel), byHand("charge"),
	}, cancelled, "charge"},
	{"not received, done by hand", onQueue, story{
		deploy("charge"), workerStops, placed, follow(FinishByHand, MarkDone), byHand("charge"), workerRuns,
	}, cancelled, "charge"},
	{"a null key part, resent", onQueue, story{
		nullPart(true), deploy("charge"), orderTo("old"), nullPart(false), workerRuns, orderTo("old"), lookAtLetter("2"), follow(IsResend, Discard),
	}, completed, "charge:old"},
	{"a null key part, another order", onQueue, story{
		nullPart(true), deploy("charge"), orderTo("old"), nullPart(false), workerRuns, orderTo("other"), lookAtLetter("2"), follow(NoResend, Repair),
	}, completed, "charge:old charge:office"},
	{"a null key part, another order and -key", onQueue, story{
		nullPart(true), deploy("charge"), orderTo("old"), nullPart(false), workerRuns, orderTo("other"), lookAtLetter("2"),
		keyedBy(`if .body.to == "old" then .body.order else .body.to end`, false), follow(NoResendAndChanged, Replay, workerRuns),
	}, completed, "charge:old charge:other"},
	{"not received, not wanted", onQueue, story{deploy("charge"), workerStops, placed, follow(NotReceived, Cancel), workerRuns}, cancelled, ""},
	{"expired without a claim, done by hand", onQueue, story{
		deploy("charge"), workerStops, placed, expires, workerRuns, lookAtLetter("2"),
		follow(FinishByHand, MarkDone), byHand("charge"), follow(NothingLeft, Discard), placed,
	}, cancelled, "charge"},
	{"expired without a claim, not wanted", onQueue, story{
		deploy("charge"), workerStops, placed, expires, workerRuns, lookAtLetter("2"), follow(MustNotRun, Cancel), placed,
	}, cancelled, ""},
	{"cancelled half-way", onBoth, story{
		deploy("charge -refund @approval ship"), placed, run(cancelIt), follow(NotUndone, Undo, byHand("refund")),
	}, cancelled, "charge refund"},

	// A call that was rejected.
	{"rejected", onBoth, story{deploy("charge !ship"), step("ship", rejects), placed, follow(CauseFixed, Replay, fixed)}, completed, "charge ship"},
	{"rejection stored", onBoth, story{deploy("charge ship"), step("ship", storesRejection), placed, follow(CauseFixed, Replay, fixed)}, completed, "charge ship"},
	{"wrong payload", onBoth, story{deploy("charge ship"), orderTo("nowhere"), follow(PayloadWrong, Repair)}, completed, "charge:office ship:office"},
	{"rejected step done by hand", onBoth, story{
		deploy("charge reserve ship"), step("reserve", rejects), placed, follow(StepDone, Resolve, byHand("reserve")),
	}, completed, "charge reserve ship"},
	{"rejected, undone by hand", onQueue, story{
		deploy("charge ship"), step("ship", rejects), placed, follow(UndoneByHand, Cancel, byHand("refund")),
	}, cancelled, "charge refund"},
	{"rejected, given up", onOrchestrator, story{deploy("charge"), step("charge", rejects), placed, follow(GivenUp, Discard)}, failed, ""},
	{"step after a rejection", onQueue, story{
		deploy("charge |notify ship"), step("charge", rejects), placed, fixed, never(CauseFixed, Replay), follow(NotWanted, Cancel), byHand("charge", "ship"),
	}, cancelled, "notify charge ship"},
	{"step after a rejection, given up", onOrchestrator, story{
		deploy("charge |notify ship"), step("charge", rejects), placed, never(CauseFixed, Replay), follow(GivenUp, Discard),
	}, failed, "notify"},
	{"deadline passed", onBoth, story{
		with(oneeffect.WithDeadline(time.Minute)), deploy("charge"), step("charge", isBusy), placed, pass(3 * time.Minute), follow(CauseFixed, Replay, fixed),
	}, completed, "charge"},
	{"no retry queue", onSubscription, story{
		deploy("charge"), step("charge", rejects), placed, follow(CannotSend, Reconfigure, retryQueue, workerRuns), follow(CauseFixed, Replay, fixed),
	}, completed, "charge"},

	// A call whose outcome is unknown.
	{"response lost", onBoth, story{
		deploy("reserve !charge ship"), step("charge", losesResponse), placed, follow(InDoubt, Check), follow(EffectFound, Resolve),
	}, completed, "reserve charge ship"},
	{"request lost", onBoth, story{
		deploy("reserve !charge ship"), step("charge", losesRequest), placed, follow(InDoubt, Check), follow(EffectMissing, Assert, fixed),
	}, completed, "reserve charge ship"},
	{"response lost, lookup down", onBoth, story{
		withLookup("charge"), deploy("!charge"), step("charge", losesResponse), step("lookup", losesRequest), placed, pass(3 * time.Minute), skip(replayDelay), follow(HasLookup, LookUp, fixed),
	}, completed, "charge"},
	{"request lost, lookup down", onBoth, story{
		withLookup("charge"), deploy("!charge"), step("charge", losesRequest), step("lookup", losesRequest), placed, pass(3 * time.Minute), skip(replayDelay), follow(HasLookup, LookUp, fixed),
	}, completed, "charge"},
	{"error stored", onBoth, story{
		deploy("charge"), step("charge", storesError), placed, follow(InDoubt, Check), follow(EffectMissing, Assert, fixed),
	}, completed, "charge"},
	{"out of tries", onBoth, story{
		with(oneeffect.WithAttempts(1)), deploy("charge ship"), step("charge", losesResponse), placed, follow(CauseFixed, Replay, fixed),
	}, completed, "charge ship"},
	{"inherited and applied", onQueue, story{
		placed, byHand("charge"), deadLetteredElsewhere, deploy("charge"), lookAtLetter("1"),
		follow(Inherited, Check), follow(EffectFound, MarkDone), follow(NothingLeft, Discard),
	}, cancelled, "charge"},
	{"inherited and not applied", onQueue, story{
		placed, deadLetteredElsewhere, deploy("charge"), lookAtLetter("1"), follow(Inherited, Check), follow(EffectMissing, Assert),
	}, completed, "charge"},

	// The handler's code, and the results of its steps.
	{"no handler", onQueue, story{deploy("", "pack"), placed, lookAtLetter("1"), follow(WorkerChanged, Replay, deploy("charge"))}, completed, "charge"},
	{"function failed", onBoth, story{deploy("charge ."), placed, follow(WorkerChanged, Replay, deploy("charge ~nap ship"))}, completed, "charge ship"},
	{"function failed long ago", onQueue, story{
		deploy("."), placed, skip(22 * 24 * time.Hour), never(EffectMissing, Assert), follow(InDoubt, Check), follow(MissingAndChanged, Assert, deploy("charge ~nap ship")),
	}, completed, "charge ship"},
	{"function broke a rule", onBoth, story{deploy("charge ~nap charge"), placed, pass(time.Minute), follow(WorkerChanged, Replay, deploy("charge ~nap ship"))}, completed, "charge ship"},
	{"handler changed", onBoth, story{
		deploy("charge ~nap ship"), step("ship", rejects), placed, pass(time.Minute), deploy("check ~nap ship"), fixed, follow(CauseFixed, Replay),
		follow(HandlerRestored, Replay, deploy("charge ~nap ship")),
	}, completed, "charge ship"},
	{"host renamed", onBoth, story{
		with(oneeffect.WithAttempts(1)), deploy("charge"), step("charge", losesResponse), placed, deploy("charge>renamed"),
		run("taskctl dead-letters replay --all --reason fixed"), follow(OnlyRenamed, Replay),
	}, completed, "charge"},
	{"host renamed, in bulk", onBoth, story{
		with(oneeffect.WithAttempts(1)), deploy("=check charge"), step("charge", losesResponse), placed, deploy("=check charge>renamed"),
		run("taskctl dead-letters replay --all --reason fixed"), run("taskctl dead-letters replay --all --same-downstream --reason renamed"),
	}, completed, "check charge"},
	{"host moved", onBoth, story{
		with(oneeffect.WithAttempts(1)), deploy("charge"), step("charge", losesResponse), placed, deploy("charge>other"),
		run("taskctl dead-letters replay --all --reason fixed"), follow(HandlerRestored, Replay, deploy("charge")),
	}, completed, "charge"},
	{"handler changed, done by hand", onBoth, story{
		deploy("charge ~nap ship"), step("ship", rejects), placed, pass(time.Minute), deploy("check ~nap ship"), fixed, follow(CauseFixed, Replay),
		follow(AllDone, Resolve, byHand("ship")),
	}, completed, "charge ship"},
	{"result too large", onBoth, story{deploy("charge -refund ship"), step("charge", garbles), placed, follow(ValueMissing, Resolve)}, completed, "charge ship"},
	{"value does not fit", onBoth, story{
		deploy("!charge -refund ship"), step("charge", losesResponse), placed,
		run(`taskctl resolve 7 --result-ref real --value {"id":7} --force --reason mistake`), follow(ValueWrong, Resolve),
	}, completed, "charge ship"},

	// Compensations.
	{"compensated", onBoth, story{deploy("charge -refund ship"), step("ship", rejects), placed, follow(NothingLeft, Discard)}, failed, "charge refund"},
	{"compensation rejected", onBoth, story{
		deploy("charge -refund ."), step("refund", rejects), placed, follow(CauseFixed, Replay, fixed), follow(NothingLeft, Discard),
	}, failed, "charge refund"},
	{"compensation abandoned", onQueue, story{deploy("charge -refund ."), step("refund", isBusy), placed, follow(Abandoned, Cancel)}, cancelled, "charge"},
	{"compensation missing", onQueue, story{
		deploy("charge -refund reserve ."), placed, follow(UndoneByHand, Cancel, byHand("release")),
	}, cancelled, "charge reserve refund release"},
	{"compensation of an exclusive child", onQueue, story{
		event(exclusiveChildren), deploy("*items -refund .", "pack"), placed, follow(UndoneByHand, Cancel, byHand("unpack")),
	}, cancelled, "pack unpack"},
	{"compensation of a resolved step", onBoth, story{
		deploy("!charge -refund ."), step("charge", losesResponse), placed, follow(InDoubt, Check), follow(EffectFound, Resolve), follow(UndoChecked, Discard),
	}, failed, "charge refund"},
	{"compensation of a wrong id", onBoth, story{
		deploy("reserve -release !charge -refund ."), step("charge", losesResponse), placed, run(wrongID),
		follow(StepUndone, Resolve, byHand("refund")), follow(NothingLeft, Discard),
	}, failed, "reserve charge refund release"},

	// The messages of a failed task.
	{"replay queued", onQueue, story{
		deploy("charge"), step("charge", rejects), placed, workerStops, follow(CauseFixed, Replay, fixed), follow(RunQueued, Wait, workerRuns),
	}, completed, "charge"},
	{"replay returned", onQueue, story{
		deploy("charge"), step("charge", rejects), placed, workerStops, follow(CauseFixed, Replay, fixed), deadLetteredElsewhere,
		follow(Returned, Show), follow(CauseFixed, Replay, workerRuns),
	}, completed, "charge"},
	{"repair lost", onQueue, story{
		deploy("charge"), orderTo("nowhere"), interrupt(repairIt, sends), overdue, follow(RepairLost, Repair),
	}, completed, "charge:office"},
	{"resubmitted by another tool", onQueue, story{
		deploy("charge"), step("charge", rejects), placed, workerStops, letterResubmitted, follow(MayBeQueued, Wait, workerRuns), follow(CauseFixed, Replay, fixed),
	}, completed, "charge"},
	{"dead letter lost", onQueue, story{
		deploy("charge ship"), step("ship", rejects), placed, letterLost, follow(LetterLost, Resend), follow(CauseFixed, Replay, fixed),
	}, completed, "charge ship"},
	{"dead letters unread", onQueue, story{
		deploy("charge"), step("charge", rejects), placed, peeksFail, follow(LettersUnread, List, peeksWork), follow(CauseFixed, Replay, fixed),
	}, completed, "charge"},
	{"discarded", onQueue, story{
		deploy("charge ship"), step("ship", rejects), placed, run(discardIt), follow(LetterDiscarded, Resend), follow(CauseFixed, Replay, fixed),
	}, completed, "charge ship"},
	{"dead letter of an earlier run", onQueue, story{
		deploy("charge ship"), step("charge", rejects), placed, fixed, step("ship", rejects),
		interrupt(replayOne, removals), pass(time.Minute),
		lookAtLetter("1"), follow(Outdated, Show), follow(CauseFixed, Replay, fixed), lookAtLetter("1"), follow(NothingLeft, Discard),
	}, completed, "charge ship"},
	{"last run's dead letter lost", onQueue, story{
		deploy("!charge"), step("charge", rejects), placed, step("charge", losesResponse),
		interrupt(replayOne, removals), pass(time.Minute), letterLost,
		follow(LetterLost, Replay), follow(InDoubt, Check), follow(EffectFound, Resolve),
	}, completed, "charge"},

	// A message with the order's key and another payload.
	{"corrected twice", onQueue, story{
		deploy("charge"), orderTo("nowhere"), orderTo("depot"), orderTo("office"),
		follow(Conflicts, List), follow(Conflict, Show), follow(Corrects, Replay), follow(Replaced, Discard),
	}, completed, "charge:office"},
	{"no correction", onQueue, story{
		deploy("charge"), step("charge", rejects), placed, orderTo("office"), follow(NoCorrection, Discard), follow(CauseFixed, Replay, fixed),
	}, completed, "charge"},
	{"corrected too late", onQueue, story{
		deploy("charge ship"), step("ship", rejects), placed, orderTo("office"),
		follow(KeepsPayload, ReadOn), follow(CannotCorrect, Discard), follow(CauseFixed, Replay, fixed),
	}, completed, "charge ship"},

	// A task that was started, so that no producer has its message.
	{"start lost", onQueue, story{deploy("charge"), workerStops, started, messageLost, workerRuns, overdue, follow(Overdue, Restart)}, completed, "charge"},
	{"start's timer lost after a repair", onQueue, story{
		deploy("charge ~nap ship"), startTo("nowhere"), run(repairIt), loseTimer("order"), overdue, follow(Overdue, Restart),
	}, completed, "charge:office ship:office"},
	{"start rejected", []source{queue, subscription}, story{
		retryQueue, deploy("charge !ship"), step("ship", rejects), started, follow(CauseFixed, Replay, fixed),
	}, completed, "charge ship"},
	{"start with a wrong payload", onQueue, story{deploy("charge"), startTo("nowhere"), follow(PayloadWrong, Repair)}, completed, "charge:office"},
	{"start's dead letter discarded", onQueue, story{
		deploy("charge ship"), step("ship", rejects), started, run(discardIt), follow(LetterDiscarded, Restart), follow(CauseFixed, Replay, fixed),
	}, completed, "charge ship"},
	{"start's dead letter lost", onQueue, story{
		deploy("charge ship"), step("ship", rejects), started, letterLost, follow(LetterLost, Restart, overdue), follow(CauseFixed, Replay, fixed),
	}, completed, "charge ship"},
	{"start without a handler", onQueue, story{
		deploy("charge"), workerStops, started, pass(2 * time.Minute), deploy("", "pack"), pass(2 * time.Minute), follow(WorkerChanged, Replay, deploy("charge")),
	}, completed, "charge"},
	{"start expired", onQueue, story{deploy("charge"), workerStops, started, expires, workerRuns, follow(CauseFixed, Replay)}, completed, "charge"},
	{"start expired and repaired", onQueue, story{deploy("charge"), workerStops, started, expires, workerRuns, run(repairIt)}, completed, "charge:office"},
	{"start out of deliveries", onQueue, story{deploy("charge"), workerStops, started, deliveriesRunOut, workerRuns, follow(CauseFixed, Replay)}, completed, "charge"},
	{"start discarded before it ran", onQueue, story{
		deploy("charge"), workerStops, started, deliveriesRunOut, workerRuns, run(discardIt), follow(Discarded, Restart),
	}, completed, "charge"},
	{"start done by hand", onQueue, story{
		deploy("charge"), workerStops, started, deliveriesRunOut, workerRuns, follow(NotWanted, Cancel), byHand("charge"), started,
	}, cancelled, "charge"},
	{"start interrupted and dead-lettered", onQueue, story{
		deploy("charge"), workerStops, startInterrupted, deliveriesRunOut, workerRuns, lookAtLetter("1"), follow(InDoubt, Check), follow(EffectMissing, Assert),
	}, completed, "charge"},

	// An exclusive key. The order has it, and the other order waits.
	{"holder's response lost", onQueue, story{
		exclusive(), deploy("reserve !charge ship"), step("charge", losesResponse), placed, fixed, otherWaits, refused(discardIt, "cancel"),
		follow(AwaitsKey, Show), follow(KeepsKey, ReadOn), follow(InDoubt, Check), follow(EffectFound, Resolve), otherCompletes,
	}, completed, "reserve charge ship"},
	{"holder in doubt, given up", onQueue, story{
		exclusive(), deploy("reserve !charge"), step("charge", losesRequest), placed, fixed, otherWaits,
		follow(AwaitsKey, Show), follow(KeyInDoubt, Cancel, skip(replayDelay), byHand("release")), never(KeyLingers, Wait), otherCompletes,
	}, cancelled, "reserve release"},
	{"holder in doubt, cancelled too early", onQueue, story{
		exclusive(), deploy("reserve !charge"), step("charge", losesRequest), placed, fixed, otherWaits,
		follow(AwaitsKey, Show), follow(KeyInDoubt, Cancel, byHand("release")), follow(KeyLingers, Wait, skip(replayDelay)), otherCompletes,
	}, cancelled, "reserve release"},
	{"waiter behind a cancelled holder", onQueue, story{
		exclusive(), deploy("reserve !charge"), step("charge", losesRequest), placed, fixed, otherWaits, run("taskctl cancel 7 --reason withdrawn"),
		never(AwaitsKey, Show), follow(KeyFreesSoon, Wait, skip(replayDelay)), otherCompletes,
	}, cancelled, "reserve"},
	{"waiter failed behind a cancelled holder", onQueue, story{
		exclusive(oneeffect.WithDeadline(time.Minute)), deploy("reserve !charge"), step("charge", losesRequest), placed, fixed, otherWaits, pass(time.Minute),
		run("taskctl cancel 7 --reason withdrawn"), never(KeyStillHeld, Show), follow(ReplayWaits, Wait, skip(replayDelay)), follow(CauseFixed, Replay), otherCompletes,
	}, cancelled, "reserve"},
	{"holder with a missing compensation", onQueue, story{
		exclusive(), deploy("charge -refund reserve ."), placed, deploy("charge -refund reserve"), otherWaits,
		follow(AwaitsKey, Show), never(NothingLeft, Discard), follow(KeyGivenUp, Cancel, byHand("release")), otherCompletes,
	}, cancelled, "charge reserve refund release"},
	{"waiter's deadline passed", onQueue, story{
		exclusive(oneeffect.WithDeadline(time.Minute)), deploy("charge ship"), step("ship", rejects), placed, fixed, otherWaits, pass(time.Minute),
		follow(KeyStillHeld, Show), follow(CauseFixed, Replay), lookAtTask(otherKey), never(KeyStillHeld, Show), follow(CauseFixed, Replay), otherCompletes,
	}, completed, "charge ship"},
	{"holder's timer dead-lettered", onQueue, story{
		exclusive(), deploy("charge ~nap ship"), placed, workerStops, pass(2 * time.Minute), deadLetteredElsewhere, workerRuns, otherWaits, refused(discardIt, "cancel"),
		follow(AwaitsKey, Show), follow(KeepsKey, ReadOn), follow(CauseFixed, Replay), otherCompletes,
	}, completed, "charge ship"},
	{"holder's handler removed", onQueue, story{
		exclusive(), deploy("charge ~nap ship"), placed, deploy("", "pack"), pass(5 * time.Minute), refused(discardIt, "cancel"),
		follow(KeepsKey, ReadOn), follow(KeyGivenUp, Cancel),
	}, cancelled, "charge"},
	{"holder's timer lost", onQueue, story{
		exclusive(), deploy("charge ~nap ship"), placed, loseTimer("order"), overdue, otherWaits, refused("taskctl dead-letters discard --key 7 --reason mistake", "cancel"),
		follow(AwaitsKey, Show), follow(KeepsKey, ReadOn), follow(Overdue, Resend), otherCompletes,
	}, completed, "charge ship"},
	{"empty key", onQueue, story{exclusive(), deploy("charge"), orderTo(""), never(CauseFixed, Replay), follow(PayloadWrong, Repair)}, completed, "charge:office"},
	{"stale read, started again", onQueue, story{
		exclusive(), deploy("=read !charge"), step("charge", rejects), placed, never(WorkerChanged, Replay), follow(StartsOver, Replay), follow(StartsOver, Replay, fixed),
	}, completed, "read read read charge"},
	{"stale read, compensated", onQueue, story{
		exclusive(), deploy("=read charge -refund ship"), step("ship", rejects), placed, fixed, never(StartsOver, Replay),
		refused("taskctl dead-letters replay 7 --new-key --reason fixed", "new message"), follow(NothingLeft, Discard),
	}, failed, "read charge refund"},
	{"stale read, sent again", onQueue, story{
		exclusive(), deploy("=read charge"), step("charge", rejects), placed, never(CauseFixed, Replay), follow(StaleRead, Cancel, fixed), otherPlaced, otherCompletes,
	}, cancelled, "read"},
	{"stale read, repaired", onQueue, story{
		exclusive(), deploy("=read charge"), step("charge", rejects), placed, follow(PayloadWrong, Repair, fixed),
	}, completed, "read read:office charge:office"},
	{"stale read, done by hand", onQueue, story{
		exclusive(), deploy("=read charge ship"), step("charge", rejects), placed, follow(AllDone, Resolve, byHand("charge", "ship")),
	}, completed, "read charge ship"},
	{"stale read after a signal", onQueue, story{
		signalledAndStale, never(StartsOver, Replay), follow(ForgetsSignals, Replay, fixed), follow(AwaitsSignal, Signal),
	}, completed, "read read charge"},

	// A signal that a failed task has not read.
	{"signalled after its failure, replayed", onBoth, story{
		signalledLate, follow(HasUnreadSignals, ReadOn), follow(CauseFixed, Replay, fixed),
	}, completed, "remind"},
	{"signalled after its failure, repaired", onBoth, story{
		signalledLate, follow(PayloadWrong, Repair, fixed), follow(AwaitsSignal, Signal),
	}, completed, "remind:office"},
	{"signalled after its failure, given up", onQueue, story{
		signalledLate, follow(HasUnreadSignals, ReadOn), follow(NotWanted, Cancel), never(HasUnreadSignals, ReadOn),
	}, cancelled, ""},

	// Children.
	{"parent of a half changed account cancelled", onQueue, story{
		childHalfDone, follow(NoLongerWanted, Cancel, byHand("release")),
	}, cancelled, "reserve release"},
	{"task of a fan-out failed", onOrchestrator, story{
		deploy("charge"), step("charge", rejects), placedInFanOut, follow(ChildFailed, Show), follow(CauseFixed, Replay, fixed),
	}, completed, "charge"},
	{"child's response lost", onQueue, story{
		deploy("charge *items ship", "!pack"), step("pack", losesResponse), placed, follow(ChildStuck, Show), follow(InDoubt, Check), follow(EffectFound, Resolve),
	}, completed, "charge pack ship"},
	{"child in doubt, given up", onQueue, story{
		deploy("charge -refund *items", "!pack"), step("pack", losesRequest), placed, follow(ChildStuck, Show), follow(InDoubt, Check), follow(DoubtGivenUp, Cancel),
		pass(5 * time.Minute), lookAtOrder(), follow(NothingLeft, Discard),
	}, failed, "charge refund"},
	{"retrying child, done by hand", onQueue, story{
		deploy("*items ship", "pack"), step("pack", isBusy), placed, lookAtTask(childID), follow(BeforeByHand, Pause), follow(ByHand, Resolve, byHand("pack")),
	}, completed, "pack ship"},
	{"retrying child, given up", onQueue, story{
		deploy("charge -refund *items", "pack"), step("pack", isBusy), placed, lookAtTask(childID), follow(ChildGivenUp, Cancel),
		lookAtOrder(), follow(NothingLeft, Discard),
	}, failed, "charge refund"},
	{"child is running", onQueue, story{
		deploy("*items ship", "pack"), step("pack", isSlow), placed, pause("item"), lookAtTask(childID), follow(ChildHeld, Wait),
	}, completed, "pack ship"},
	{"child rejected", onQueue, story{
		deploy("charge *items ship", "pack"), step("pack", rejects), placed, lookAtTask(childID), follow(ChildReturns, Show), follow(CauseFixed, Replay, fixed),
		lookAtTask(childID), follow(ChildReplaced, Show),
	}, completed, "charge pack ship"},
	{"rejected child, done by hand", onQueue, story{
		deploy("charge *items ship", "pack"), step("pack", rejects), placed, fixed, lookAtTask(childID), follow(RejectedByHand, Resolve, byHand("pack")),
		lookAtOrder(), follow(CauseFixed, Replay),
	}, completed, "charge pack ship"},
	{"rejected child, given up", onQueue, story{
		deploy("charge *items ship", "pack"), step("pack", rejects), placed, fixed, lookAtTask(childID), follow(RejectedGivenUp, Cancel),
		lookAtOrder(), never(CauseFixed, Replay), follow(NotWanted, Cancel),
	}, cancelled, "charge"},
	{"child's timer lost", onQueue, story{
		deploy("*items ship", "~nap pack"), placed, loseTimer("item"), pause("order"), overdue, lookAtTask(childID), follow(Overdue, AwaitParent, resume("order")),
	}, completed, "pack ship"},
	{"repaired child's timer lost", onQueue, story{
		deploy("*items ship"), placed, deploy("*items ship", "~nap pack"), run("taskctl dead-letters replay --sequence 2 --payload @FILE --reason fixed"), loseTimer("item"), overdue,
		lookAtTask(childID), follow(Overdue, CancelRepaired, run(cancelIt)),
	}, cancelled, ""},
	{"child waits for its own", onQueue, story{
		deploy("*items ship", "*parts", "@approval pack"), placed, pause("item"), lookAtTask(childID), follow(OnlyByParent, Show), lookAtOrder(), follow(NoLongerWanted, Cancel),
	}, cancelled, ""},
	{"child's dead letter lost", onQueue, story{
		deploy("*items ship", "pack !label"), step("label", rejects), placed, letterLost, overdue, lookAtTask(childID),
		follow(LetterLost, DiscardOverdue), follow(LetterDiscarded, AwaitParent), follow(CauseFixed, Replay, fixed),
	}, completed, "pack label ship"},
	{"cancel interrupted", onQueue, story{
		deploy("*items ship", "~nap pack"), placed, interrupt(cancelIt, childWrites), follow(ChildrenRun, Cancel),
	}, cancelled, ""},
	{"cancel interrupted, child failed", onQueue, story{
		deploy("*items ship", "pack ."), placed, interrupt(cancelIt, childWrites), lookAtTask(childID), never(WorkerChanged, Replay), follow(NoMoreRuns, Cancel),
	}, cancelled, "pack"},
	{"child's claim restored", onQueue, story{
		deploy("*items ship", "~nap pack"), placed, childClaimLost, pass(20 * time.Second), follow(ChildRestored, Replay, childClaimRestored),
	}, completed, "pack ship"},
	{"child's claim lost", onQueue, story{
		deploy("*items ship", "@approval pack"), placed, childClaimLost, pass(20 * time.Second), follow(ChildLost, Cancel),
	}, cancelled, ""},
	{"parent too old", onQueue, story{
		deploy("*items ship", "~nap pack"), placed, pause("order"), pass(2 * time.Minute), childClaimLost, resume("order"), pass(time.Minute),
		skip(22 * 24 * time.Hour), follow(ParentTooOld, Assert, childClaimRestored),
	}, completed, "pack ship"},
}
