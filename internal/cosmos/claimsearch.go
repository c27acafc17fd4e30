package cosmos

import (
	"context"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/go-json-experiment/json"
)

const queryCreatedBy = "SELECT c.id, c.origin.messageId FROM c WHERE ARRAY_CONTAINS(@ids, c.origin.messageId)"

// searchedIDs limits the message ids of one query, and so its size.
const searchedIDs = 1000

// CreatedBy returns, by message id, the ids of the claims that messages of an existing
// queue created. Claims are not indexed, so it scans the container: give ctx a deadline.
func (s *ClaimStore) CreatedBy(ctx context.Context, messageIDs []string) (map[string][]string, error) {
	found := map[string][]string{}
	for ids := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(messageIDs))), searchedIDs) {
		options := &azcosmos.QueryOptions{QueryParameters: []azcosmos.QueryParameter{{Name: "@ids", Value: ids}}}
		for more := true; more; more = options.ContinuationToken != nil {
			err := s.d.onItems(ctx, &operation{name: "search claims by message id"}, containerClaims, func(ctx context.Context, items *azcosmos.ContainerClient) error {
				page, err := items.NewQueryItemsPager(queryCreatedBy, azcosmos.NewPartitionKey(), options).NextPage(ctx)
				if err != nil {
					return err
				}
				for _, item := range page.Items {
					var row struct {
						ID        string `json:"id"`
						MessageID string `json:"messageId"`
					}
					if err := json.Unmarshal(item, &row); err != nil {
						return err
					}
					found[row.MessageID] = append(found[row.MessageID], row.ID)
				}
				options.ContinuationToken = page.ContinuationToken
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
	}
	return found, nil
}
