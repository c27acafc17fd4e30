package queues

import (
	"context"
	"errors"
	"slices"

	"oneeffect/internal/core/concurrency"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/message"
)

// A start is on the path of a user's request. So it reads only the ids that a task of its own handler may have, and
// sends all reads at once. Unlike a signal (see collectTasks), it does not depend on their order.

// surveyForStart is the part of survey that reads Cosmos DB, for a start.
func (l *locator) surveyForStart(ctx context.Context) error {
	// The ids depend on the scopes, which rarely change. So those of the last read choose the ids of the first round.
	guessed := l.otherAddresses(l.Records.LastScopes())
	err := l.readClaims(ctx, guessed,
		func() (err error) { l.present, err = l.manager().StoredOnPrimary(ctx, l.presentID); return err },
		func() (err error) { l.entries, err = l.Claims.KeyEntries(ctx, l.ConsumerName(), l.to.Key); return err },
		func() (err error) { l.scopes, err = l.Records.Scopes(ctx); return err },
	)
	if err != nil {
		return err
	}
	var found []Found
	if l.presentStarted() {
		found = []Found{{Type: l.messageType, Key: l.to.Key, Claim: l.present}}
	}
	if l.presentStarted() && l.setup.TypeFrom == "" { // no other task matches
		l.tasks = found
		return nil
	}
	if l.lacksMessageType() {
		recorded, unusedHandlers := l.knownTypes(l.scopes)
		if err := l.checkUntypedAmong(append(recorded, unusedHandlers...)); err != nil {
			return err
		}
	}
	missed := slices.DeleteFunc(l.otherAddresses(l.scopes), func(f Found) bool {
		return slices.ContainsFunc(guessed, func(g Found) bool { return g.Type == f.Type && g.Key == f.Key })
	})
	err = l.readClaims(ctx, missed)
	if err != nil {
		return err
	}
	found = slices.DeleteFunc(slices.Concat(found, guessed, missed), func(f Found) bool { return f.Claim == nil })
	found, err = appendIndexed(ctx, surveyedRecords{l.Records, l}, found, l.ConsumerName(), l.to.Key)
	if err != nil {
		return err
	}
	return l.identify(ctx, found)
}

// otherAddresses returns the message types and keys under which the task may have a claim, except that of l.presentID.
func (l *locator) otherAddresses(scopes []registry.Scope) []Found {
	own := registry.Setup{Consumer: l.ConsumerName(), Types: []string{l.handler}}
	all := candidates(own, scopes, l.to.Key, append(l.handlersOf(l.messageType), l.to.MessageType))
	return slices.DeleteFunc(all, func(f Found) bool { return f.Type == l.messageType && f.Key == l.to.Key })
}

// readClaims sets the Claim of each address that has one, and runs the other reads at the same time. registry.MaxScopes
// limits the number of addresses.
func (l *locator) readClaims(ctx context.Context, addresses []Found, reads ...func() error) error {
	for i, f := range addresses {
		reads = append(reads, func() error {
			stored, err := l.Records.Claim(ctx, decoder.ClaimID(f.Consumer, f.Type, f.Key))
			if errors.Is(err, message.ErrNotFound) {
				return nil
			}
			addresses[i].Claim = &stored
			return err
		})
	}
	return concurrency.All(reads...)
}
