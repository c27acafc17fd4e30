package queues

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"oneeffect/internal/core/claim"
	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/core/receipt"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

const (
	findConcurrency = 16
	maxReceipts     = 200
)

// FindStore gives Find read access to Cosmos DB.
type FindStore interface {
	Scopes(ctx context.Context) ([]registry.Scope, error)
	// Claim returns message.ErrNotFound if no claim has the id.
	Claim(ctx context.Context, id string) (claim.Stored, error)
	KeyEntries(ctx context.Context, consumer, key string) ([]claim.BusinessKeyEntry, error)
	ReceiptFinder
}

// Found is the claim or the receipt of a message.
type Found struct {
	Consumer  string
	Type, Key string // the message's type and key

	Claim *claim.Stored

	Receipt           *receipt.Receipt
	Container, Entity string // where the receipt is stored
}

// Find returns the claims and receipts that standalone workers have stored under a message key, however old they are.
// It scans no container, but computes the possible ids. An id also depends on the message type, so Find tries
// messageTypes, the handlers' names, and the types and key prefixes that workers and starts have recorded
// (registry.Scope). If that finds no task, or the workers have -type-from, it also reads the key index, which lists
// workflows by key (see claim.BusinessKeyEntry). After an error, Find still returns what the other reads found.
//
// Find also returns the task that FindRelative finds, under that task's own key.
func Find(ctx context.Context, store FindStore, setups []registry.Setup, key string, messageTypes ...string) ([]Found, error) {
	found, err := findByKey(ctx, store, setups, key, messageTypes...)
	relative, relativeErr := FindRelative(ctx, store.Claim, key)
	if relative != nil && slices.ContainsFunc(setups, func(s registry.Setup) bool { return s.Consumer == relative.Claim.Origin.Consumer }) {
		origin := relative.Claim.Origin
		found = append(found, Found{Consumer: origin.Consumer, Type: origin.Type, Key: cmp.Or(origin.Key, key), Claim: relative})
	}
	return found, cmp.Or(err, relativeErr)
}

func findByKey(ctx context.Context, store FindStore, setups []registry.Setup, key string, messageTypes ...string) ([]Found, error) {
	recorded, err := store.Scopes(ctx)
	if err != nil {
		return nil, err
	}
	var claims []Found
	consumers := map[string]bool{}            // for each consumer that has handlers, whether it uses -type-from
	receipts := map[string]map[string]Found{} // by container and receipt key
	for _, setup := range setups {
		if !setup.Standalone() {
			continue
		}
		hasHandlers := len(setup.Types) > 0 || len(setup.Projections) == 0
		if hasHandlers {
			consumers[setup.Consumer] = consumers[setup.Consumer] || setup.TypeFrom != ""
		}
		for _, candidate := range candidates(setup, recorded, key, append(startedTypes(recorded, setup.Consumer), messageTypes...)) {
			if hasHandlers && !slices.Contains(claims, candidate) {
				claims = append(claims, candidate)
			}
			for _, p := range setup.Projections {
				if receipts[p.Container] == nil {
					receipts[p.Container] = map[string]Found{}
				}
				receipts[p.Container][receiptKey(setup, candidate)] = candidate
			}
		}
	}
	errs := make([]error, len(claims))
	_ = concurrency.ForEach(len(claims), findConcurrency, func(i int) error { // errors are collected in errs
		c := &claims[i]
		switch stored, err := store.Claim(ctx, decoder.ClaimID(c.Consumer, c.Type, c.Key)); {
		case err == nil:
			c.Claim = &stored
		case !errors.Is(err, message.ErrNotFound):
			errs[i] = err
		}
		return nil
	})
	found := slices.DeleteFunc(claims, func(f Found) bool { return f.Claim == nil })
	for _, consumer := range slices.Sorted(maps.Keys(consumers)) {
		started := slices.ContainsFunc(found, func(f Found) bool { return f.Consumer == consumer && !f.Claim.Claim.AwaitsMessage() })
		if !started || consumers[consumer] {
			found, err = appendIndexed(ctx, store, found, consumer, key)
			errs = append(errs, err)
		}
	}
	for _, container := range slices.Sorted(maps.Keys(receipts)) {
		more, err := findReceipts(ctx, store, container, receipts[container])
		found, errs = append(found, more...), append(errs, err)
	}
	return found, cmp.Or(errs...)
}

// appendIndexed appends the claims of the workflows that are indexed under key (see claim.BusinessKeyEntry), except those that
// are already in the slice.
func appendIndexed(ctx context.Context, store FindStore, found []Found, consumer, key string) ([]Found, error) {
	entries, err := store.KeyEntries(ctx, consumer, key)
	for _, e := range entries {
		if slices.ContainsFunc(found, func(f Found) bool { return f.Claim.Claim.ID == e.ClaimID }) {
			continue
		}
		switch stored, err := store.Claim(ctx, e.ClaimID); {
		case err == nil:
			found = append(found, Found{Consumer: consumer, Type: stored.Claim.Origin.Type, Key: key, Claim: &stored})
		case !errors.Is(err, message.ErrNotFound):
			return found, err
		}
	}
	return found, err
}

// candidates returns each combination of message type and key under which a worker may have stored the message. It
// tries the key both alone and after the prefixes that workers have recorded, such as a CloudEvent's source.
func candidates(setup registry.Setup, recorded []registry.Scope, key string, messageTypes []string) (list []Found) {
	guessed := slices.Concat([]string{""}, messageTypes, setup.Types)
	for _, p := range setup.Projections {
		guessed = append(guessed, p.Type)
	}
	add := func(messageType, key string) {
		if f := (Found{Consumer: setup.Consumer, Type: messageType, Key: key}); !slices.Contains(list, f) {
			list = append(list, f)
		}
	}
	for _, messageType := range guessed {
		add(messageType, key)
	}
	for _, s := range recorded {
		if s.Consumer == setup.Consumer {
			add(s.Type, key)
			add(s.Type, s.KeyPrefix+key)
		}
	}
	return list
}

func receiptKey(setup registry.Setup, f Found) string {
	if setup.Service == registry.ServiceProjector {
		return f.Key // the projector service does not add the event's type to the key
	}
	return decoder.ScopedKey(f.Type, f.Key)
}

// findReceipts returns the receipts of the keys in byKey. An operator may have repaired a rejected event, which can
// change its key. findReceipts then also returns the receipt of the repaired event.
func findReceipts(ctx context.Context, store FindStore, container string, byKey map[string]Found) (found []Found, err error) {
	all, matches := newReceipts(), map[place]Found{}
	for key, f := range maps.Clone(byKey) {
		spare := receipt.SpareKey(key)
		byKey[spare], all.queried[key], all.queried[spare] = f, false, false
	}
	err = all.read(ctx, store, container, func() {
		for at, r := range all.found {
			f, wanted := byKey[at.key]
			if !wanted {
				continue
			}
			matches[at] = f
			if r.ReplacedBy == nil {
				continue
			}
			original := cmp.Or(r.RepairOf, &receipt.Ref{Entity: at.entity, Key: at.key, Digest: r.Digest})
			if c := receipt.Follow(*original, all.lookup); c.Receipt != nil && !c.Contested && byKey[c.End.Key] == (Found{}) {
				matches[place{c.End.Entity, c.End.Key}] = f
			}
		}
	})
	for _, at := range slices.SortedFunc(maps.Keys(matches), func(a, b place) int { return cmp.Or(cmp.Compare(a.entity, b.entity), cmp.Compare(a.key, b.key)) }) {
		f := matches[at]
		f.Receipt, f.Container, f.Entity = all.found[at], container, at.entity
		found = append(found, f)
	}
	return found, err
}
