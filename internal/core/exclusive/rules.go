package exclusive

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"oneeffect/internal/core/claim"
)

// Hash returns the form in which a key is stored. Stored claims depend on this function: never change its result.
func Hash(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:16])
}

// Free reports whether a key is free, given the claim that its item names (X3). key is a Hash, and holder is nil if
// that claim does not exist.
func Free(key string, holder *claim.Stored) bool {
	if holder == nil || holder.Claim.Exclusion.Key != key {
		return true
	}
	switch c := &holder.Claim; c.Status {
	case claim.StatusCompleted:
		return true
	case claim.StatusFailed:
		return !c.HalfDone()
	case claim.StatusCancelled:
		return c.CancelDelay(holder.Age) <= 0
	default:
		return false
	}
}

// KeepsKey reports whether the task keeps its key until it completes or is cancelled. It is also true of an unfinished
// task that has not yet tried to take the key. c may be nil.
func KeepsKey(c *claim.Claim) bool {
	return BlocksKey(c) || c != nil && c.Status == claim.StatusInProgress && c.Exclusion.Key != "" && !LacksKey(c)
}

// BlocksKey reports whether the task has failed and keeps its key, so that other tasks with the key wait until an
// operator ends it. c may be nil.
func BlocksKey(c *claim.Claim) bool {
	return c != nil && c.Exclusion.Key != "" && c.Exclusion.Wait.Holder == "" && c.HalfDone()
}

// LacksKey reports whether the task waits for its key, or has failed during that wait. c may be nil.
func LacksKey(c *claim.Claim) bool { return c != nil && !c.Stopped() && c.Exclusion.Wait.Holder != "" }

// Lingers is claim.Claim.CancelDelay for any claim. It returns zero unless the task is cancelled, and had its key then.
func Lingers(stored *claim.Stored) time.Duration {
	if c := &stored.Claim; c.Status != claim.StatusCancelled || c.Exclusion.Key == "" || c.Exclusion.Wait.Holder != "" {
		return 0
	}
	return stored.Claim.CancelDelay(stored.Age)
}
