package cosmos

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/message"
)

// keyEntryMargin makes an entry of the key index (see claim.BusinessKeyEntry) last a day longer than requested. Further
// deliveries within that day find that the entry still lasts long enough, and do not rewrite it.
const keyEntryMargin = 24 * time.Hour

type storedKeyEntry struct {
	claim.BusinessKeyEntry
	Until time.Time `json:"until"`
}

func keyIndexItem(consumer, key string) string {
	return fmt.Sprintf("~key:%x", sha256.Sum256(fmt.Appendf(nil, "%d:%s%s", len(consumer), consumer, key)))
}

// IndexBusinessKey records which claim belongs to a business key, so that signals can find the claim. The entry lasts
// for at least the given time. If a key has more than maxListEntries entries, those that expire first are
// removed.
func (s *ClaimStore) IndexBusinessKey(ctx context.Context, consumer, key string, entry claim.BusinessKeyEntry, retention time.Duration) error {
	index := &listItem[storedKeyEntry]{d: s.d, id: keyIndexItem(consumer, key)}
	_, err := index.modify(ctx, func(list *storedList[storedKeyEntry]) (changed bool) {
		until := list.at.Add(retention)
		if slices.ContainsFunc(list.entries, func(e storedKeyEntry) bool { return e.BusinessKeyEntry == entry && e.Until.After(until) }) {
			return false
		}
		entries := slices.DeleteFunc(list.entries, func(e storedKeyEntry) bool { return e.BusinessKeyEntry == entry || e.Until.Before(list.at) })
		entries = append(entries, storedKeyEntry{entry, until.Add(keyEntryMargin)})
		slices.SortFunc(entries, func(a, b storedKeyEntry) int { return b.Until.Compare(a.Until) })
		list.entries, list.retention = entries[:min(len(entries), maxListEntries)], entries[0].Until.Sub(list.at)
		return true
	})
	return err
}

// KeyEntries returns the claims that IndexBusinessKey has recorded for a business key. It reads the primary replica.
func (s *ClaimStore) KeyEntries(ctx context.Context, consumer, key string) ([]claim.BusinessKeyEntry, error) {
	document, err := readFromPrimary[listDocument[claim.BusinessKeyEntry]](ctx, s.d, &operation{name: "read key index", id: keyIndexItem(consumer, key)})
	return document.Entries, ignore(message.ErrNotFound, err)
}

// KeyEntries returns the claims that IndexBusinessKey has recorded for a business key. Unlike ClaimStore.KeyEntries, it needs
// only read permission, but may read from a lagging replica.
func (f Finder) KeyEntries(ctx context.Context, consumer, key string) ([]claim.BusinessKeyEntry, error) {
	index := &listItem[claim.BusinessKeyEntry]{d: f.d, id: keyIndexItem(consumer, key)}
	list, err := index.read(ctx)
	return list.entries, err
}
