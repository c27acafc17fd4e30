package queues

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"oneeffect/internal/core/delivery"
	"oneeffect/internal/fleet/registry"
	"oneeffect/internal/tasks"
	"oneeffect/internal/tasks/deadletter"
)

// The most children with one name, and dead letters with one key, that Lookup returns.
const maxNamedChildren, maxKeyLetters = 10, 50

// Matches is everything that a source has under a key or claim id.
type Matches struct {
	Key     string // that of the task, if it was found by its id or an idempotency key
	Records []Match
	Letters []tasks.Letter
	Err     error // why the other fields are incomplete

	MoreLetters        bool // further dead letters may have the key
	UnsearchedLetters  bool // see tasks.ErrManyLetters
	UnsearchedChildren bool // the search for the children whose name is the key has reached its limit
	NextChild          int  // where the next page of those children starts; 0 on the last page
}

// Match is a receipt, or a claim with its task.
type Match struct {
	Found
	Task    tasks.Task     // read with tasks.ForAdvice
	Message *delivery.Dead // that of a workflow which waits for a signal, if it can be read
}

// Lookup searches the source for a key, a claim id or the name of children. Unless allLetters is set, it searches only
// the oldest dead letters.
func (o *Source) Lookup(ctx context.Context, key string, fromChild int, allLetters bool) (m Matches) {
	records, findErr := o.FindKey(ctx, key)
	if len(records) == 0 && findErr == nil {
		records, findErr = o.withID(ctx, key)
	}
	children, complete, childErr := FindChildren(ctx, o.Records, []registry.Setup{o.setup()}, key)
	m.UnsearchedChildren, fromChild = childErr == nil && !complete, min(max(fromChild, 0), len(children))
	if next := fromChild + maxNamedChildren; next < len(children) {
		children, m.NextChild = children[:next], next
	}
	records = append(records, children[fromChild:]...)
	if m.Key = key; len(records) == 1 && records[0].Claim != nil && strings.Contains(strings.ToLower(key), records[0].Claim.Claim.ID) {
		m.Key = cmp.Or(records[0].Key, key) // an erased task has no key
	}
	keys := []string{m.Key}
	for _, child := range children[fromChild:] {
		if !child.Claim.Claim.Finished() {
			keys = append(keys, child.Key)
		}
	}
	letters, err := o.withKeys(ctx, keys, allLetters)
	for _, letter := range letters {
		m.Letters = append(m.Letters, LetterOf(letter))
	}
	m.Records, m.MoreLetters = o.describeAll(ctx, records, letters, err), len(letters) >= maxKeyLetters
	if m.UnsearchedLetters = errors.Is(err, tasks.ErrManyLetters); m.UnsearchedLetters {
		err = nil
	}
	m.Err = cmp.Or(o.Err, findErr, childErr, err)
	return m
}

// describeAll describes each claim with its share of the dead letters, whose search has ended with lettersErr.
func (o *Source) describeAll(ctx context.Context, records []Found, letters []deadletter.Message, lettersErr error) (all []Match) {
	var conditions tasks.Conditions
	if slices.ContainsFunc(records, func(f Found) bool { return f.Claim != nil && !f.Claim.Claim.Stopped() }) {
		conditions = o.Conditions(ctx)
	}
	for _, found := range records {
		m := Match{Found: found}
		if found.Claim != nil {
			c := &found.Claim.Claim
			own := slices.DeleteFunc(slices.Clone(letters), func(m deadletter.Message) bool { return m.Claim == nil || m.ClaimID != c.ID })
			m.Task = tasks.OfClaim(*found.Claim, conditions.Now)
			m.Task.Family, m.Task.Conditions, m.Task.Letters = o.Family(ctx, c), conditions, tasks.Letters{All: own, Read: lettersErr == nil, Err: lettersErr}
			if stored, err := o.StoredMessage(ctx, c); err == nil {
				m.Message = &stored
			}
		}
		all = append(all, m)
	}
	return all
}
