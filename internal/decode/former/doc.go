// Package former finds the claim that a message already has under an id which today's settings would not derive.
//
// Two things give a message such an id. Setting -type-from changes its type. And release 0.2.0 read some keys and
// bodies differently. The decoder lists what each of them would have derived, and [Claims] is the hook through which
// the worker continues a claim that exists under one of those ids (worker/W8). Most messages have no former id.
//
// What other packages do for such claims is in their files former*.go. A reader of the pattern can skip all of them.
//
// An unfinished run keeps the payload as 0.2.0 read it, and a replay gets the corrected payload. If 0.2.0 ignored or
// garbled the key, its claim or receipt applies only to a message with the same payload.
package former
