// Package deadletter decides what an operator can safely do with a dead letter, and does
// it in bulk. The HTTP API and every taskctl command use it.
//
//	Pages ─▶ find the record ─▶ Verdict ─▶ Filter ─▶ Bulk: plan ─▶ apply ─▶ Queue.Remove
//
// A dead letter is only a hint. Its verdict comes from a stored record:
//
//	Task     is a dead letter of the task queue. Its records are an execution and a claim.
//	Message  is a dead letter of an existing queue. Its record is a claim, or none if a
//	         projection rejected it.
//
// Each kind checks its own preconditions, and judgeClaim decides the rest for both. Either
// results in a [Decision], from which the verdict, the refusal of a replay and the advice are
// read. Start with decision.go.
//
// An action is applied before its dead letter is removed, so an interruption can leave a dead
// letter behind but cannot lose one.
//
// An ID names one dead letter even if its queue is recreated. The API runs one Bulk per
// request, and its clients use Follow to send all the requests of a larger action.
//
//	O4  Viewing a dead letter changes nothing. Its verdict predicts the result of a
//	    replay. A Message without a verdict is not replayed.
//	O6  A bulk replay of tasks runs only the executions whose verdict is "safe". It also runs
//	    those with the verdict "handler changed", if the filter selects them explicitly.
//	O10 An inherited dead letter is replayed only with an assertion, and never repaired. That is one
//	    without a claim, unless a worker dead-lettered it, no consumer received it, or it is for a
//	    projection. An assertion about a selection covers no other dead letter.
//	O11 The console, and taskctl at a terminal, discard a task whose effect is partial or unknown, or erase
//	    a cancelled one with such an effect, only after a separate confirmation.
//	O12 A dead letter that could continue a task is not discarded while that task keeps an exclusive key.
//	O13 A start-over or repair of a task that has received a signal requires ForgetSignals. Even then, a
//	    replay of a selection skips that task, unless the selection is by its key.
//	O15 A refused message whose key has, or may have, another task never has the effect none, and is not replayed in
//	    a selection. It is not replayed at all if that task has its payload, or its type with another id.
//	O16 The replay of an ordered task that has kept neither its key nor its place requires OutOfOrder, and no resolve
//	    lets such a task continue.
package deadletter
