package outgoing

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"

	"oneeffect/internal/message"
)

// CheckPartitionKey rejects a key that the SDK sends as invalid JSON.
func CheckPartitionKey(key string) error {
	if !utf8.ValidString(key) || strings.ContainsFunc(key, message.BreaksPartitionKey) {
		return fmt.Errorf("the SDK sends the partition key %+q as invalid JSON: use UTF-8 without control characters or characters above U+FFFF, "+
			"for example by applying url.PathEscape to the key and the items' field", key)
	}
	return nil
}

// inPartition returns a context that sets an escaped partition key header, if the SDK would send key as invalid
// JSON. Outbox entries can exist under such keys, because release 0.3.0 stored them if the server accepted the
// key.
func inPartition(ctx context.Context, key string) context.Context {
	if CheckPartitionKey(key) == nil {
		return ctx
	}
	var escaped []byte
	for _, unit := range utf16.Encode([]rune(key)) {
		escaped = fmt.Appendf(escaped, `\u%04x`, unit)
	}
	return policy.WithHTTPHeader(ctx, http.Header{"X-Ms-Documentdb-Partitionkey": {`["` + string(escaped) + `"]`}})
}
