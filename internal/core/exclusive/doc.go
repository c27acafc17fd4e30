// Package exclusive lets one task at a time act for a key, such as an account.
//
// There is no second lease. One item per key names the claim that took the key last, and that claim's state decides
// whether the key is free. So a crash frees nothing, and no write is needed to free a key:
//
//	acquire the claim ─▶ read the item ─▶ read its holder's claim ─▶ write the item ─▶ run
//	                                       └─ the key is not free: release the claim, and wait
//
// Turn has that sequence for one delivery, and the worker calls it as one of its gates. Keys reads and writes the items.
// Package claim only stores a task's key and its wait, in the claim's own conditional writes.
//
// A failed holder can come back through a replay, just as another task finds its key free. Both then write the item
// with the ETag that they have read, and only one succeeds.
//
//	X1  Of two tasks with one key, at most one may act. A task acts only in an attempt that has written
//	    the key's item, conditionally, after it acquired the claim.
//	X2  A task replaces another in the item only if that one's claim, read from the primary replica after
//	    the item, frees the key. For an ordered task, any replica may show that it has completed.
//	X3  An unfinished task keeps its key, with or without a lease. So does a failed one whose effect is
//	    partial or unknown. A cancelled one keeps it for the replay delay, if a call, an operation or a child
//	    may still act. Any other claim frees the key, as does one that is missing or has another key.
//	X4  An attempt deletes the item only after its own write has freed the key, and only the version that
//	    it has written.
//	X5  A claim keeps its key until a repair or an expiry, even under a worker without the option. A claim that
//	    has run without a key only settles its pending step before it takes one.
//	X6  A task that finds its key with another has made no call with an unknown outcome. It spends no try.
//	    It fails once it has waited for the handler's deadline behind one holder, or in all for the longer
//	    of that deadline and a day. A replay starts a new wait.
//	X7  A task that has freed its key never continues with the result of an earlier read-only step, or
//	    with the payload of an earlier Continue.
//	    An operator's repair starts it again with an empty journal, even if the payload is unchanged.
//	X8  A child takes no key if an ancestor has one, because the two could wait for each other.
//	X9  Before a worker dead-letters an expired message, it clears the claim's key, if no worker holds the
//	    claim, its effect is none and it has finished no step. The task then starts like a new one.
//	X10 An erase never blocks a key that is free.
//
// # Order
//
// The item of an ordered key also has a line. An original is a message as its producer, a start or a replay out of order has sent it. Workers
// receive originals in any order, so each peeks at the earlier ones that it has not received, and enters them too:
//
//	survey the source ─▶ acquire the claim ─▶ enter the line ─▶ check its front ─▶ write the item ─▶ run
//
// Source is a worker's view of one entity, and Entry one place in a line. This rests on an assumption that Microsoft does not
// document: a peek is as current as a receive.
//
//	O1  X1 to X3 decide exclusion. The line decides only who is next, so its loss costs order, never a second effect.
//	O2  Before an original takes a key or enters a line, its worker has accounted for every lower sequence number: it has
//	    received that message, has peeked at it, or a peek has passed it.
//	O3  The write that enters an original, or gives it the key, also enters every earlier one with that key.
//	O4  An original is replaced by a scheduled copy only after its task has a claim, and is the holder or in the line.
//	O5  A task takes the key only if the holder frees it and every earlier entry is gone.
//	O6  An entry is gone if its claim has completed or is cancelled. Unless the claim keeps its place, it is also gone
//	    once a peek no longer shows its message, and the primary replica, read afterwards, has no claim that does.
//	O7  A task's earliest entry counts, whichever of its messages arrives.
//	O8  A peek that fails, is empty, or skips the worker's own locked message proves nothing. That message stays locked.
//	    A short page is not the end.
//	O9  The peeks of all workers together spend at most half of the namespace's credits.
//	O10 A waiter's limit is that of X6. A waiter that fails leaves the line, and later tasks run.
//	O11 A dead letter that returns runs only if its task has kept its key or its place, or an operator has replayed it out
//	    of order.
//	O12 No original is left at or below a source's floor. A view starts again if its entity has been recreated.
//	O13 Before a replay out of order reopens a claim that frees its key, it enters the line. In that write, the item
//	    ceases to name that task as the holder, and loses its earlier entries, even if their messages are still there.
package exclusive
