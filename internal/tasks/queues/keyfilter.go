package queues

import (
	"context"
	"slices"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/decode/decoder"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks/deadletter"
)

// maxFilteredKeys limits a keyFilter, whose work grows with the number of keys times that of the dead letters.
const maxFilteredKeys = 20

// keyFilter rules out the dead letters of other keys without reading their claims. A dead letter names its claim, but
// only that claim has the key. So the filter computes the ids that the keys' claims may have, and the key of each message.
type keyFilter struct {
	keys       []string // business keys or claim ids
	ids        map[string]bool
	consumer   string
	registered Registered
}

// newKeyFilter returns nil, which rules out nothing, if it cannot read the recorded message types.
func (o *Source) newKeyFilter(ctx context.Context, registered Registered, keys ...string) *keyFilter {
	if o.Records == nil || len(keys) > maxFilteredKeys {
		return nil
	}
	scopes, err := o.Records.Scopes(ctx)
	if err != nil {
		return nil
	}
	f := &keyFilter{keys: keys, ids: map[string]bool{}, consumer: o.ConsumerName(), registered: registered}
	for _, key := range keys {
		f.ids[key] = true
		for _, c := range candidates(registry.Setup{Consumer: f.consumer, Types: o.Types()}, scopes, key, startedTypes(scopes, f.consumer)) {
			f.ids[decoder.ClaimID(c.Consumer, c.Type, c.Key)] = true
		}
	}
	delete(f.ids, "")
	return f
}

func (f *keyFilter) mayMatch(ctx context.Context, d delivery.Dead) bool {
	if f == nil {
		return true
	}
	named := namedClaim(d)
	if f.ids[named] || f.hasKey(deadletter.Message{Dead: d}.Key()) {
		return true
	}
	derived := f.registered.derive(ctx, d, f.consumer)
	if derived.taskType == "" || derived.key == "" && named == "" { // only its claim can tell
		return true
	}
	present := decoder.ClaimID(f.consumer, derived.messageType, derived.key) // derived.id is empty for a timer or a replay
	return f.hasKey(derived.key) || slices.ContainsFunc(slices.Concat([]string{present}, derived.reachable(), derived.earlier), func(id string) bool { return f.ids[id] }) ||
		slices.ContainsFunc(f.keys, func(key string) bool { return named == decoder.ClaimID(f.consumer, derived.messageType, key) })
}

// hasKey reports whether a dead letter's key is one of the filter's.
func (f *keyFilter) hasKey(key string) bool { return matchesAny(f.keys, key) }

func matchesAny(keys []string, key string) bool {
	return slices.ContainsFunc(keys, func(wanted string) bool { return wanted != "" && deadletter.Filter{Key: wanted}.MatchesKey(key) })
}
