// Package paging starts every Cosmos DB query, and limits the size of its continuation tokens.
package paging

import (
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

// maxTokenKB limits a continuation token, which the request for the next page carries in a header. Without a limit, a
// token can exceed 12 KB. Cosmos DB then rejects that request's headers as too long if the caller's Entra ID token is
// long too, as that of a person in many groups is. A shorter token saves less of the index work for the next page.
const maxTokenKB = 4

// Query returns the pages of a query. It does not change options, which may be nil. The limit is not a policy of the
// client, because the outbox runs on its user's client.
func Query(items *azcosmos.ContainerClient, query string, key azcosmos.PartitionKey, options *azcosmos.QueryOptions) *runtime.Pager[azcosmos.QueryItemsResponse] {
	var limited azcosmos.QueryOptions
	if options != nil {
		limited = *options
	}
	limited.ResponseContinuationTokenLimitInKB = maxTokenKB
	return items.NewQueryItemsPager(query, key, &limited)
}
