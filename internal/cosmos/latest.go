package cosmos

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"oneeffect/internal/message"
)

// latestKey is the context key of a session token that covers every partition.
type latestKey struct{}

func latestToken(ctx context.Context) *string {
	token, _ := ctx.Value(latestKey{}).(string)
	return optional(token)
}

// probesPerPartition finds a partition of a quarter of the average size in all but one case in a million.
const probesPerPartition = 56

// Latest returns a context whose listings show every write that any process has committed so far.
// Only a primary replica has a token for that, and a request reaches one only by a partition key. So
// it reads missing items under arbitrary keys until every physical partition has responded.
func (s *ExecutionStore) Latest(ctx context.Context) (context.Context, error) {
	partitions, err := s.followSplits(ctx, []feedPosition{{Range: azcosmos.FeedRange{MaxExclusive: "FF"}}})
	if err != nil {
		return ctx, err
	}
	tokens := map[string]string{} // by partition
	for n := 0; len(tokens) < len(partitions) && n < probesPerPartition*len(partitions); n++ {
		r := &executionRead{store: s, id: "~probe:" + strconv.Itoa(n)}
		if err := r.confirmAtPrimary(ctx); err != nil && !errors.Is(err, message.ErrNotFound) {
			return ctx, err
		}
		partition, _, ok := strings.Cut(r.session, ":")
		if !ok {
			break // the account has no session tokens
		}
		tokens[partition] = r.session
	}
	return context.WithValue(ctx, latestKey{}, strings.Join(slices.Sorted(maps.Values(tokens)), ",")), nil
}
