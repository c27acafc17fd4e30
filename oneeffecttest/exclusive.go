package oneeffecttest

import (
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azservicebus"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/delivery"
	"oneeffect/internal/core/exclusive"
)

const (
	// exclusivePrefix starts the id of an exclusive key's item.
	exclusivePrefix = "~exclusive:"
	// maxLooks is how many equal reads get faults if tasks contend for a key. A waiter makes several a second.
	maxLooks = 2
)

// awaitsKey reports whether a task has nothing to do until the holder of its exclusive key ends, or its wait does.
func awaitsKey(c claim.Claim, claims []claim.Claim) bool {
	return c.Excluded() && slices.ContainsFunc(claims, func(holder claim.Claim) bool {
		return holder.Exclusion.Key == c.Exclusion.Key && (exclusive.BlocksKey(&holder) || inProgress(holder) && holder.Exclusion.Wait.Holder == "")
	})
}

// keyPolls returns the sequence numbers of the messages whose tasks await their keys. A test need not wait for those.
func keyPolls(messages []*azservicebus.ReceivedMessage, claims []claim.Claim) map[int64]bool {
	ids := map[string]bool{}
	for _, c := range claims {
		if awaitsKey(c, claims) {
			ids[c.Origin.MessageID] = true
		}
	}
	bodies := map[string]bool{} // also identifies a duplicate that has another MessageId
	for _, m := range messages {
		if id, ok := m.ApplicationProperties[delivery.PropertyOriginalID].(string); ok && ids[id] {
			bodies[text(m.Subject)+" "+string(m.Body)] = true
		}
	}
	polls := map[int64]bool{}
	for _, m := range messages {
		if isRetry(m) && bodies[text(m.Subject)+" "+string(m.Body)] {
			polls[*m.SequenceNumber] = true
		}
	}
	return polls
}

// contended reports whether two tasks have the same exclusive key.
func contended(claims []claim.Claim) bool {
	_, _, found := lastPair(claims, func(a, b claim.Claim) bool { return a.Exclusion.Key != "" && a.Exclusion.Key == b.Exclusion.Key })
	return found
}

// failedBehindFailure reports whether a task has failed in its wait for a key that a failed task kept. That one may have
// been replayed since.
func failedBehindFailure(c claim.Claim, claims []claim.Claim) bool {
	holder := findClaim(claims, c.Exclusion.Wait.Holder)
	return c.Failure != nil && (exclusive.BlocksKey(&holder) || holder.Run > 1)
}
