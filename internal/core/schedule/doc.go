// Package schedule starts one task for each time of a cron expression.
//
// There is no leader. Every worker with the handler reads one item, which holds the expression and how far it has come:
//
//	read the item ─▶ name the due time in it ─▶ start its task ─▶ record the start
//	                 (one worker succeeds)      (another finishes these two after a minute)
//
// The task's key derives from the time, so repeating its start is harmless.
//
//	T1  A task starts only for a time that the item names, and only a conditional write names one. The
//	    item never moves back, so a recorded time never starts again, even if its claim has expired.
//	T2  No time is named before the clock of Cosmos DB has reached it, or while another is unrecorded.
//	T3  A time is not named while the type is paused. It waits for the previous task to end, for at most
//	    MaxOverlapWait.
//	T4  Under MissedAll, times are named in order. Under MissedLatest, only the last that has passed is.
//	    No time starts more than MaxLate late. Every other time that passes is counted as skipped.
//	T5  All workers of the item's consumer follow the item's expression. The live one that started last
//	    replaces it with its own. None of its times runs that passed before it started, or while it yielded.
//	    An expression with the same times is no change. The stored cron is one that release 0.8.0 parses.
//	T6  Another consumer takes the item only if no live worker of the item's consumer has the schedule.
//	T7  A new schedule starts no time while its worker lacks another of the consumer, until an operator accepts it.
//	    Neither does one that has missed a time, if such another came in its place and has reached that time. A
//	    schedule does not count if it is new and held, is replaced, or has had no worker for 30 days while others ran.
//	T8  If the old and the new expression have one time a day, week or month, a change gives that period one run. A new
//	    time is skipped if its period has had a run. If it has passed and the old one has not run, the old one runs.
//	T9  A start under another key than that of its payload's time is rejected if that time's task may have had an
//	    effect, or still may, unless the caller asks for it again. That includes its task under another name.
//	T10 A schedule that replaces another continues after that one's last time. The other's item is marked first, and
//	    names no time until it is accepted in turn. No schedule is replaced while a live worker has it.
package schedule
