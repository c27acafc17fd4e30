package queues

import (
	"context"
	"maps"
	"slices"
	"time"

	"oneeffect/internal/core/claim"
)

// surveyRounds limits the searches of one survey.
const surveyRounds = 3

// Survey has the claims of one claim.Part.
type Survey struct {
	Claims []claim.Stored
	Now    time.Time // by the clock of Cosmos DB

	crowded []string // the types whose claims have filled a search
	cut     bool     // claims of any type may be missing
}

// Incomplete reports whether claims may be missing.
func (s Survey) Incomplete() bool { return s.cut || len(s.crowded) > 0 }

// Lacks reports whether claims of the type may be missing.
func (s Survey) Lacks(taskType string) bool { return s.cut || slices.Contains(s.crowded, taskType) }

// Survey reads about limit claims of a part. If it has more, Survey searches again without the most frequent type, so
// that one type does not hide the others.
func (o *Source) Survey(ctx context.Context, f claim.PartFilter, limit int) (s Survey, _ error) {
	f.Consumer = o.ConsumerName()
	seen := map[string]bool{}
	for {
		found, err := o.Records.Part(ctx, f, limit)
		byType := map[string]int{}
		for _, c := range found.Claims {
			if byType[c.Claim.TaskType]++; !seen[c.Claim.ID] {
				s.Claims, seen[c.Claim.ID] = append(s.Claims, c), true
			}
		}
		s.Now, s.crowded, s.cut = found.Now, f.Except, err != nil || !found.Unsearched.IsZero()
		// With fewer claims, the search has reached its limit of request units, and another would too.
		if !s.cut || err != nil || len(found.Claims) < limit || len(f.Except)+1 == surveyRounds {
			return s, err
		}
		f.Except = append(f.Except, slices.MaxFunc(slices.Sorted(maps.Keys(byType)), func(a, b string) int { return byType[a] - byType[b] }))
	}
}
